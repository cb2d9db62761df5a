//! Three workers share the facts of one subscription. One of them quits without acknowledging its
//! order, and another worker takes it over.

use std::time::Duration;

use tidings::{Delivery, RealmId, Sources, Subscribe};
use tidings_tokio::hub::{Event, Feed, Hub, Mode, Subscription, TopicOptions, Tracking};
use tidings_tokio::{Node, StationServer, generate_key};
use tokio::task::JoinSet;

type Error = Box<dyn std::error::Error + Send + Sync>;

const ORDERS: u64 = 6;

#[tokio::main]
async fn main() -> Result<(), Error> {
    let station = StationServer::builder(generate_key()?);
    let station = station.listen("127.0.0.1:0")?.start().await?;
    let node = Node::open(station.address()).await?;

    let orders = Hub::new().create("orders", TopicOptions::new(Mode::Balanced))?;
    let mut workers = JoinSet::new();
    for number in 1..=3 {
        workers.spawn(work(number, orders.join("packers")?));
    }

    let request = Subscribe::new(RealmId::of_name("shop"), "shop/orders", Sources::Open);
    let facts = node.subscribe_and_wait(request.committing(), Duration::from_secs(10));
    let mut feed = Feed::new(facts.await?, &orders, Tracking::default());
    for order in 1..=ORDERS {
        node.send("shop/orders", &order).await?;
    }

    while feed.passed() < ORDERS
        && let Some(checkpoint) = feed.next().await?
    {
        // A service stores the checkpoint, and passes it to `resume_from` after a restart.
        println!("checkpoint of {} bytes", checkpoint.len());
    }
    orders.close();
    workers.join_all().await.into_iter().collect()
}

async fn work(worker: u32, mut orders: Subscription<Delivery>) -> Result<(), Error> {
    while let Some(event) = orders.recv().await {
        let Event::Message(message) = event else {
            println!("worker {worker} sees {event:?}");
            continue;
        };
        let (order, attempt) = (message.payload.decode::<u64>()?, message.attempt);
        if (order, attempt) == (3, 1) {
            println!("worker {worker} quits with order {order}");
            break;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
        println!("worker {worker} packed order {order} (attempt {attempt})");
        orders.ack(message.id)?;
    }
    Ok(())
}
