use tidings_tokio::testbed::{Bed, Setup};
use tidings_tokio::{Node, Sources};
use tokio::time::{Duration, sleep};

#[tokio::test(start_paused = true)]
async fn orders_survive_faults() -> Result<(), Box<dyn std::error::Error>> {
    let bed = Bed::new(Setup::private("demo/acme"), 7);
    let pump = Node::open(bed.node(bed.invite("pump"))).await?;
    let desk = Node::open(bed.node(bed.invite("desk"))).await?;
    let mut orders = desk.read("demo/acme/orders", Sources::Invited).await?;
    tokio::spawn(async move { while let Ok(Some(_)) = orders.next_fact().await {} });
    bed.with(|bed| bed.start_faults(7));
    for litres in 0..60 {
        pump.submit("demo/acme/orders", &litres).await?;
        sleep(Duration::from_secs(10)).await;
    }
    pump.finish().await?;
    Ok(bed.check().await?)
}
