//! A test that keeps its files in a fixed place finds those of its previous run.

use std::path::Path;

use tidings::Sources;
use tidings_tokio::Node;

use crate::{ORDERS, folder, open, private_bed, sleep_ms};

/// Reads three orders with a position in `file`, and stops at the first error. Returns the verdict.
async fn run_with_position(file: &Path) -> Result<(), String> {
    let bed = private_bed(0);
    let desk = open(&bed, bed.invite("desk")).await;
    let read = desk.read(ORDERS, Sources::Invited).resume(file);
    let mut orders = read.await.unwrap();
    let reading = tokio::spawn(async move {
        while let Ok(Some(_)) = orders.next_fact().await {
            orders.commit().unwrap();
        }
    });
    let pump = open(&bed, bed.invite("pump")).await;
    for litres in 0..3 {
        pump.send(ORDERS, &litres).await.unwrap();
    }
    let verdict = bed.check().await;
    reading.abort();
    reading.await.ok();
    verdict.map_err(|error| error.to_string())
}

#[tokio::test(start_paused = true)]
async fn a_failed_check_names_a_position_file_from_an_earlier_bed() {
    let folder = folder();
    let file = folder.path().join("positions");
    run_with_position(&file).await.unwrap();
    let error = run_with_position(&file).await.unwrap_err();
    assert!(error.contains(&format!("{file:?}")), "{error}");
    assert!(error.contains("temporary folder"), "{error}");
}

/// Runs a reader and an outbox twice on one bed. Nothing is published, so the check fails.
async fn failure_after_a_restart(folder: &Path) -> String {
    let bed = private_bed(0);
    let host = bed.invite("desk");
    for _ in 0..2 {
        let builder = bed.node_with_outbox(host, folder.join("outbox")).unwrap();
        let desk = Node::open(builder).await.unwrap();
        let read = desk.read(ORDERS, Sources::Invited);
        let _orders = read.resume(folder.join("positions")).await.unwrap();
        sleep_ms(2_000).await;
        bed.crash(host);
    }
    bed.check().await.unwrap_err().to_string()
}

#[tokio::test(start_paused = true)]
async fn only_files_that_are_older_than_the_bed_count_as_leftovers() {
    let folder = folder();
    std::fs::create_dir(folder.path().join("outbox")).unwrap();
    let first = failure_after_a_restart(folder.path()).await;
    let second = failure_after_a_restart(folder.path()).await;
    for name in ["outbox", "positions"] {
        let path = format!("{:?}", folder.path().join(name));
        assert!(!first.contains(&path), "{first}");
        assert_eq!(second.matches(&path).count(), 1, "{second}");
    }
}
