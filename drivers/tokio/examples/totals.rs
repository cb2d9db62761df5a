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
    let load = "SELECT cents, position FROM totals";
    let (mut total, mut saved): (i64, Option<Vec<u8>>) =
        db.query_row(load, [], |row| row.try_into())?;

    let node = Node::open(std::env::args().nth(1).ok_or("name a node.toml")?).await?;
    let orders = node.read("demo/acme/orders", Sources::Invited);
    let orders = orders.since(Start::Oldest).resume_from(saved.as_deref());
    let mut orders = orders.await?;
    let (realm, within) = (RealmId::of_name("demo"), Duration::from_secs(60));
    let calls = node.serve(realm, "total", within).await?;
    eprintln!("serving as {}", node.id());
    loop {
        let (mut added, mut save_at) = (0, Instant::now() + Duration::from_secs(60));
        let end = loop {
            tokio::select! {
                next = orders.next_fact() => {
                    let Ok(Some(fact)) = next else { break Some(next) };
                    added += fact.decode::<Order>()?.cents;
                    save_at = save_at.min(Instant::now() + Duration::from_secs(1));
                }
                () = sleep_until(save_at) => break None,
                // A caller that gets no reply asks again.
                Some(call) = calls.next() => call.reply((total + added).to_string()).unwrap_or(()),
            }
        };
        let save = "UPDATE totals SET cents = cents + ?1, position = ?2 WHERE position IS ?3";
        let position = orders.position()?;
        if db.execute(save, (added, &position, &saved))? == 0 {
            return Err("another process has saved orders; start again".into());
        }
        (total, saved) = (total + added, Some(position));
        // After a loss, the next run continues from this position, and does not meet it again.
        if let Some(end) = end {
            return Ok(end.map(drop)?);
        }
    }
}
