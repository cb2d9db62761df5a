//! Serves or calls the procedure `echo`. `release.py` compiles this with each version's crates.
//!
//! With a target's id, it reads numbers from its input, and makes that many calls at once for each.

use std::time::Duration;

use tidings_tokio::tidings::call::Call;
use tidings_tokio::{Node, NodeId, RealmId};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut arguments = std::env::args().skip(1);
    let node = Node::open(arguments.next().ok_or("name a node.toml")?).await?;
    let realm = RealmId::of_name("demo");
    let Some(target) = arguments.next() else {
        let service = node.serve(realm, "echo", Duration::from_secs(30)).await?;
        eprintln!("serving");
        while let Some(request) = service.next().await {
            let body = request.body().to_vec();
            println!("{}", str::from_utf8(&body)?);
            request.reply(body)?;
        }
        return Ok(());
    };
    let target = NodeId::from_hex(&target)?;
    for (round, line) in std::io::stdin().lines().enumerate() {
        let mut calls = tokio::task::JoinSet::new();
        for number in 0..line?.parse()? {
            let (node, body) = (node.clone(), format!("{round}.{number}"));
            calls.spawn(async move {
                let reply = node
                    .call(&Call::new(realm, target, "echo", body.clone()))
                    .await;
                assert_eq!(reply, Ok(body.into_bytes()));
            });
        }
        calls.join_all().await;
        println!("round {round} is done");
    }
    Ok(())
}
