//! A station, a node and one fact, in one process and without a runtime.

use tidings_mio::{Node, Sources, StationServer, StationSettings, generate_key};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let settings = StationSettings::new(generate_key()?).listen("127.0.0.1:0")?;
    let station = StationServer::start(settings)?;

    let node = Node::open(station.address())?;
    let mut facts = node.read("demo/hello", Sources::Open).start()?;
    node.send("demo/hello", "hello")?;
    let fact = facts.next_fact()?.ok_or("the node has closed")?;
    println!("{} says {:?}", fact.publisher(), fact.decode::<String>()?);
    Ok(())
}
