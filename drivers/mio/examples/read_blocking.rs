//! Prints the news, and continues where its last run ended.

use tidings_mio::{Node, Sources};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let target = std::env::args().nth(1).ok_or("name a station or a file")?;
    let node = Node::open(target)?;
    let news = node.read("demo/acme/news", Sources::Open);
    let mut news = news.resume("positions").start()?;
    eprintln!("reading as {}", node.id());
    while let Some(fact) = news.next_fact()? {
        println!("{}", fact.decode::<&str>()?);
        news.commit()?;
    }
    Ok(())
}
