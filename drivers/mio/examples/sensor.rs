//! Stores each line of standard input in the outbox that a `node.toml` names.

use tidings_mio::Node;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let config = std::env::args().nth(1).ok_or("name a node.toml")?;
    let node = Node::open(config)?; // needs no station
    for reading in std::io::stdin().lines() {
        let reading = reading?;
        node.send("demo/acme/pump", &reading)?; // returns when it is on this disk
        println!("stored {reading}");
    }
    Ok(node.finish()?) // drains while that makes progress
}
