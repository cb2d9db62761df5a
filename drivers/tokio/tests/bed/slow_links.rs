//! The calls that wait, while a node's keys queue behind a history on a slow link.

use tidings::{Sources, Start};
use tidings_tokio::Node;
use tidings_tokio::testbed::Bed;

use crate::{ORDERS, open, private_bed};

const PHOTOS: &str = "demo/acme/camera";
const COUNT: usize = 3;

fn photo() -> String {
    "x".repeat(1_000_000)
}

/// Publishes the photos, and opens a new member at 16 kbit/s.
async fn behind_photos(bed: &Bed) -> Node {
    let camera = open(bed, bed.invite("camera")).await;
    for _ in 0..COUNT {
        camera.send(PHOTOS, &photo()).await.unwrap();
    }
    let desk = bed.invite("desk");
    bed.with(|bed| bed.throttle(desk, 16_000));
    open(bed, desk).await
}

#[tokio::test(start_paused = true)]
async fn a_reader_gets_a_history_that_is_ahead_of_its_keys() {
    let bed = private_bed(0);
    let desk = behind_photos(&bed).await;
    let read = desk.read(PHOTOS, Sources::Invited).since(Start::Oldest);
    let mut reader = read.until_now().await.unwrap();
    for _ in 0..COUNT {
        let fact = reader.next_fact().await.unwrap().unwrap();
        assert!(fact.decode::<String>().unwrap() == photo());
    }
    assert!(reader.next_fact().await.unwrap().is_none());
}

#[tokio::test(start_paused = true)]
async fn send_waits_for_keys_that_queue_behind_a_history() {
    let bed = private_bed(0);
    let desk = behind_photos(&bed).await;
    let read = desk.read(PHOTOS, Sources::Invited).since(Start::Oldest);
    let _reader = read.await.unwrap();
    desk.send(ORDERS, &1).await.unwrap();
}
