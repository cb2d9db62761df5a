//! Uses tidings with the oldest version of each dependency that the libraries allow.

mod shared;

use shared::{Network, Result, TOPIC};

#[tokio::main]
async fn main() -> Result {
    let mut network = Network::start().await?;
    for number in 1..=100 {
        network.store(number).await?;
    }
    for number in 1..=100 {
        assert_eq!(network.receive().await?, number);
    }
    println!("100 facts have passed through the outbox");

    let address = network.station.address();
    tokio::task::spawn_blocking(move || send_with_mio(address, 101)).await??;
    assert_eq!(network.receive().await?, 101);
    println!("the mio driver has sent a fact");

    shared::check_vectors()
}

fn send_with_mio(station: String, number: i64) -> Result {
    let node = tidings_mio::Node::open(station)?;
    node.send(TOPIC, &number)?;
    Ok(node.finish()?)
}
