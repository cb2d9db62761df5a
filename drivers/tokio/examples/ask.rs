//! Asks the service `totals` for its total.

use tidings_tokio::tidings::call::Call;
use tidings_tokio::{Node, NodeId, RealmId};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let [_, file, service] = &Vec::from_iter(std::env::args())[..] else {
        return Err("usage: ask NODE_TOML NODEID".into());
    };
    let (node, service) = (Node::open(file).await?, NodeId::from_hex(service)?);
    let call = Call::new(RealmId::of_name("demo"), service, "total", "");
    println!("{}", String::from_utf8(node.call(&call).await?)?);
    Ok(())
}
