//! One node serves a procedure, and another calls it.

use std::time::Duration;

use tidings::RealmId;
use tidings::call::Call;
use tidings_tokio::{Node, StationServer, generate_key};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let station = StationServer::builder(generate_key()?);
    let station = station.listen("127.0.0.1:0")?.start().await?;
    let realm = RealmId::of_name("demo");

    let target = Node::open(station.address()).await?;
    let service = target.serve(realm, "shout", Duration::from_secs(5)).await?;
    tokio::spawn(async move {
        while let Some(request) = service.next().await {
            let answer = request.body().to_ascii_uppercase();
            if let Err(error) = request.reply(answer) {
                eprintln!("cannot reply: {error}");
            }
        }
    });

    let caller = Node::open(station.address()).await?;
    let call = Call::new(realm, target.id(), "shout", "hello");
    println!("{}", String::from_utf8(caller.call(&call).await?)?);
    Ok(())
}
