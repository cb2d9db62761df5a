//! Adds up sealed orders exactly once, and answers the call `total`.

use tidings_tokio::{Node, RealmId, Sources, Start};
use tokio::time::{Duration, Instant, sleep_until};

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
    let mut save_at = Instant::now();
    loop {
        let save = "UPDATE totals SET cents = ?1, position = ?2";
        tokio::select! {
            next = orders.next_fact() => {
                let Ok(Some(fact)) = next else {
                    // The next run then continues after a loss, and does not meet it again.
                    db.execute(save, (cents, orders.position()?))?;
                    return Ok(next.map(drop)?);
                };
                cents += fact.decode::<Order>()?.cents;
                save_at = save_at.min(Instant::now() + Duration::from_secs(1));
            }
            () = sleep_until(save_at) => {
                db.execute(save, (cents, orders.position()?))?;
                save_at = Instant::now() + Duration::from_secs(60);
            }
            // A caller that gets no reply asks again.
            Some(call) = calls.next() => call.reply(cents.to_string()).unwrap_or(()),
        }
    }
}
