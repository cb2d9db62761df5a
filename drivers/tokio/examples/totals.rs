//! Adds up sealed orders exactly once, and answers the call `total`.

use std::time::Duration;
use tidings_tokio::{Node, RealmId, Sources, Start};

#[derive(serde::Deserialize)]
struct Order {
    cents: i64,
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let db = rusqlite::Connection::open("totals.db")?;
    db.execute_batch(
        "CREATE TABLE IF NOT EXISTS totals (id INTEGER PRIMARY KEY, cents, position);
         INSERT OR IGNORE INTO totals VALUES (1, 0, NULL)",
    )?;
    let (mut cents, position): (i64, Option<Vec<u8>>) =
        db.query_row("SELECT cents, position FROM totals", [], |row| {
            row.try_into()
        })?;

    let node = Node::open(std::env::args().nth(1).ok_or("name a node.toml")?).await?;
    let orders = node.read("demo/acme/orders", Sources::Invited);
    let orders = orders.since(Start::Oldest).resume_from(position.as_deref());
    let mut orders = orders.await?;
    let (realm, within) = (RealmId::of_name("demo"), Duration::from_secs(60));
    let calls = node.serve(realm, "total", within).await?;
    eprintln!("serving as {}", node.id());
    loop {
        tokio::select! {
            fact = orders.next_fact() => {
                let Some(fact) = fact? else { return Ok(()) };
                cents += fact.decode::<Order>()?.cents;
                let row = (cents, orders.position()?);
                db.execute("UPDATE totals SET cents = ?1, position = ?2", row)?;
            }
            // A caller that gets no reply asks again.
            Some(call) = calls.next() => call.reply(cents.to_string()).unwrap_or(()),
        }
    }
}
