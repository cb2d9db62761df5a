//! Publishes each line of standard input, and fails unless a station has accepted all of them.

use tidings_mio::Node;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let target = std::env::args().nth(1).ok_or("name a station or a file")?;
    let node = Node::open(target)?;
    for line in std::io::stdin().lines() {
        node.submit("demo/acme/news", &line?)?;
    }
    Ok(node.finish()?)
}
