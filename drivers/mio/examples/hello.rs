//! A station, a node and one fact, in one process and without a runtime.

use std::time::Duration;
use tidings_mio::{
    Item, Node, NodeSettings, Sources, StationServer, StationSettings, generate_key,
};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let settings = StationSettings::new(generate_key()?).listen("127.0.0.1:0")?;
    let station = StationServer::start(settings)?;

    let settings = NodeSettings::new(generate_key()?).station(&station.address())?;
    let node = Node::start(settings.resend_for(Duration::from_secs(300)))?;
    let mut facts = node.subscribe_to("demo/hello", Sources::Open)?;
    node.publish_to("demo/hello", "hello")?;
    if let Some(Item::Fact(fact)) = facts.next(Duration::from_secs(5)) {
        println!("{} says {:?}", fact.publisher(), fact.decode::<String>()?);
    }
    Ok(())
}
