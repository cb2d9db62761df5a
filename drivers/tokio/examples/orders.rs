//! Packs and archives orders with the routes of `orders.yaml`, and continues after a crash.
//!
//! Arguments: the configuration, the station's address and the checkpoint file. Each order on
//! `shop/orders/*` is a number. The archive is any subscriber of `shop/archive`.

use std::time::Duration;

use tidings::{Delivery, Sources, Subscribe};
use tidings_tokio::hub::config::Config;
use tidings_tokio::hub::{Event, Hub, Routes, Subscription};
use tidings_tokio::{CheckpointFile, Node};

type Error = Box<dyn std::error::Error + Send + Sync>;

#[tokio::main]
async fn main() -> Result<(), Error> {
    let arguments: Vec<_> = std::env::args().skip(1).collect();
    let [config, station, path] = &arguments[..] else {
        return Err("usage: orders CONFIG STATION CHECKPOINT_FILE".into());
    };
    serve(config, station, path).await
}

pub(crate) async fn serve(config: &str, station: &str, path: &str) -> Result<(), Error> {
    let wiring = Config::from_file(config)?.apply(&Hub::new())?;
    for _ in 0..3 {
        tokio::spawn(pack(wiring.global["packer"].subscribe()?));
    }

    let node = Node::open(station).await?;
    let mut file = None;
    let mut routes = Routes::start(&wiring, &node, |_route, realm, filter| {
        let file = file.insert(CheckpointFile::open(path, realm, filter)?);
        Ok(file.resume(Subscribe::new(realm, filter, Sources::Open))?)
    })
    .await?;
    while routes.changed().await {
        let orders = &routes.status()["routes.orders"];
        if let (Some(file), Some(checkpoint)) = (&mut file, &orders.checkpoint) {
            file.save(checkpoint)?;
        }
    }
    let reason = routes.status()["routes.orders"].last_error.clone();
    Err(reason
        .unwrap_or_else(|| "the subscription ended".into())
        .into())
}

async fn pack(mut orders: Subscription<Delivery>) -> Result<(), Error> {
    while let Some(event) = orders.recv().await {
        match event {
            Event::Message(message) => match message.payload.decode::<u64>() {
                Ok(order) => {
                    tokio::time::sleep(Duration::from_millis(2)).await;
                    println!("packed {order}");
                    orders.ack(message.id)?;
                }
                Err(error) => orders.reject(message.id, &error.to_string())?,
            },
            Event::Notice(notice) => eprintln!("{notice}"),
            _ => {}
        }
    }
    Ok(())
}
