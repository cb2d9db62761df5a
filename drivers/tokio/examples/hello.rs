//! A station, a node and one fact, in one process.

use std::time::Duration;
use tidings::{Item, Sources};
use tidings_tokio::{Node, StationServer, generate_key};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let station = StationServer::builder(generate_key()?);
    let station = station.listen("127.0.0.1:0")?.start().await?;

    let node = Node::builder(generate_key()?).station(&station.address())?;
    let node = node.resend_for(Duration::from_secs(300)).start()?;
    let mut facts = node.subscribe_to("demo/hello", Sources::Open).await?;
    node.publish_to("demo/hello", "hello").await?;
    if let Some(Item::Fact(fact)) = facts.next().await {
        println!("{} says {:?}", fact.publisher(), fact.decode::<String>()?);
    }
    Ok(())
}
