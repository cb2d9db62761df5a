//! A station, a node and one fact, in one process.

use tidings_tokio::{Node, Sources, StationServer, generate_key};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let station = StationServer::builder(generate_key()?);
    let station = station.listen("127.0.0.1:0")?.start().await?;

    let node = Node::open(station.address()).await?;
    let mut facts = node.read("demo/hello", Sources::Open).await?;
    node.send("demo/hello", "hello").await?;
    let fact = facts.next_fact().await?.ok_or("the node has closed")?;
    println!("{} says {:?}", fact.publisher(), fact.decode::<String>()?);
    Ok(())
}
