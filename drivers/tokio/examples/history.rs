//! Prints the last hour of every topic, and says where something may be missing.

use std::time::Duration;
use tidings_tokio::{Item, Node, Sources};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let target = std::env::args().nth(1).ok_or("name a station or a file")?;
    let node = Node::open(target).await?;
    let hour = node.read("demo/**", Sources::Open);
    let mut hour = hour.since(Duration::from_secs(3600)).until_now().await?;
    while let Some(item) = hour.next().await? {
        match item {
            Item::Fact(fact) => println!("{} {}", fact.topic(), fact.seq()),
            Item::Notice(notice) if notice.is_loss() => eprintln!("{notice}"),
            _ => {}
        }
    }
    Ok(())
}
