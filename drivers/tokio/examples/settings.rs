//! Prints the current settings, and then each change.

use tidings_tokio::tidings::latest::Change;
use tidings_tokio::{Node, Sources};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let node = Node::open(std::env::args().nth(1).ok_or("name a node.toml")?).await?;
    let filter = "demo/acme/settings/**";
    let settings = node.latest(filter, Sources::Invited).await?;
    while let Some(change) = settings.changed().await {
        match change {
            Change::Set(fact) => println!("{} is {}", fact.topic(), fact.decode::<&str>()?),
            Change::Removed(topic) => println!("{topic} is gone"),
            other => eprintln!("{other:?}"),
        }
    }
    Ok(())
}
