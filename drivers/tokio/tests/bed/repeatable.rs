//! A seed decides all that happens on a bed, and nothing outside the bed does.

use tidings::call::Call;
use tidings::{RealmId, Sources};
use tidings_tokio::Node;
use tidings_tokio::testbed::{Bed, Setup};
use tokio::time::Duration;

use crate::{ORDERS, folder, in_virtual_time, open, private_bed, sleep_ms};

/// Uses each part of the driver that has a thread or draws entropy elsewhere. Returns the digest of
/// the bytes and their times.
async fn story(bed: Bed) -> u64 {
    let (folder, realm) = (folder(), RealmId::of_name("demo"));
    let pump = bed.node_with_outbox(bed.invite("pump"), folder.path().join("outbox"));
    let pump = Node::open(pump.unwrap()).await.unwrap();
    let desk = open(&bed, bed.invite("desk")).await;
    let read = desk.read(ORDERS, Sources::Invited);
    let mut orders = read.resume(folder.path().join("position")).await.unwrap();
    let service = desk
        .serve(realm, "echo", Duration::from_secs(5))
        .await
        .unwrap();
    tokio::spawn(async move {
        while let Ok(Some(_)) = orders.next_fact().await {
            orders.commit().unwrap();
        }
    });
    tokio::spawn(async move {
        while let Some(request) = service.next().await {
            request.reply("done").ok();
        }
    });
    bed.with(|bed| bed.start_faults(5));
    for round in 0..10 {
        for _ in 0..round {
            pump.submit(ORDERS, &round).await.unwrap();
        }
        pump.call(&Call::new(realm, desk.id(), "echo", vec![round]))
            .await
            .ok();
        sleep_ms(4_000).await;
    }
    bed.check().await.unwrap();
    bed.digest()
}

fn alone(seed: u64) -> u64 {
    in_virtual_time(async { story(private_bed(seed)).await })
}

#[test]
fn a_seed_gives_the_same_bytes_at_the_same_times() {
    let digest = alone(1);
    assert_eq!(alone(1), digest);
    assert_ne!(alone(2), digest);
}

#[test]
fn tests_in_one_process_do_not_affect_each_other() {
    let threads = [1, 2].map(|seed| std::thread::spawn(move || alone(seed)));
    let together = threads.map(|thread| thread.join().unwrap());
    assert_eq!(together, [1, 2].map(alone));
}

#[tokio::test(start_paused = true)]
async fn the_same_story_passes_with_tls() {
    story(Bed::new(Setup::private("demo/acme").tls(), 1)).await;
}
