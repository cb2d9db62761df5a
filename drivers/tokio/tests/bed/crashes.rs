//! What a crash leaves behind, and what a test can see of it.

use std::path::Path;

use tidings::testbed::CheckError;
use tidings::{Sources, Start};
use tidings_tokio::{Node, Reader};
use tokio::time::{Duration, Instant, timeout};

use crate::{ORDERS, folder, open, private_bed, sleep_ms};

async fn resume(node: &Node, folder: &Path) -> Reader {
    let read = node.read(ORDERS, Sources::Invited).since(Start::Oldest);
    read.resume(folder.join("position")).await.unwrap()
}

/// Returns `None` after a minute without a fact.
async fn next(reader: &mut Reader) -> Option<u32> {
    let fact = timeout(Duration::from_secs(60), reader.next_fact()).await;
    Some(fact.ok()?.unwrap()?.decode().unwrap())
}

async fn rest(reader: &mut Reader) -> Vec<u32> {
    let mut values = Vec::new();
    while let Some(value) = next(reader).await {
        values.push(value);
    }
    values
}

async fn send_three(pump: Node) {
    for value in 0..3 {
        pump.send(ORDERS, &value).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_dropped_reader_saves_its_commit_unless_its_node_has_crashed() {
    for (crashes, repeated) in [(false, &[1, 2][..]), (true, &[0, 1, 2])] {
        let (bed, folder) = (private_bed(0), folder());
        let desk = bed.invite("desk");
        let mut reader = resume(&open(&bed, desk).await, folder.path()).await;
        send_three(open(&bed, bed.invite("pump")).await).await;
        assert_eq!(next(&mut reader).await, Some(0));
        reader.commit().unwrap();
        if crashes {
            bed.crash(desk);
            // Neither its queue nor its timer goes on.
            assert_eq!(next(&mut reader).await, None);
        }
        drop(reader);
        let mut reader = resume(&open(&bed, desk).await, folder.path()).await;
        assert_eq!(rest(&mut reader).await, repeated);
        bed.check().await.unwrap();
    }
}

/// A desk crashes while it works on its first order. Returns the orders that it has completed.
async fn crash_at_work(commits_first: bool) -> Result<Vec<u32>, CheckError> {
    let (bed, folder) = (private_bed(0), folder());
    let desk = bed.invite("desk");
    let mut first_run = resume(&open(&bed, desk).await, folder.path()).await;
    send_three(open(&bed, bed.invite("pump")).await).await;
    next(&mut first_run).await.unwrap();
    if commits_first {
        first_run.commit().unwrap();
    }
    sleep_ms(2_000).await;
    // The crash unlocks the file, although the old reader still exists.
    let mut second_run = resume(&open(&bed, desk).await, folder.path()).await;
    let completed = rest(&mut second_run).await;
    bed.check().await.map(|()| completed)
}

#[tokio::test(start_paused = true)]
async fn only_the_results_of_a_program_show_that_it_commits_too_early() {
    assert_eq!(crash_at_work(false).await.unwrap(), [0, 1, 2]);
    assert_eq!(crash_at_work(true).await.unwrap(), [1, 2]);
}

#[tokio::test(start_paused = true)]
async fn a_crashed_node_sends_nothing_more() {
    let (bed, folder) = (private_bed(0), folder());
    let host = bed.invite("pump");
    let mut reader = resume(&open(&bed, bed.invite("desk")).await, folder.path()).await;
    let pump = open(&bed, host).await;
    pump.send(ORDERS, &0).await.unwrap();
    pump.submit(ORDERS, &1).await.unwrap();
    bed.with(|bed| bed.stop(host));
    pump.send(ORDERS, &2).await.unwrap_err();
    pump.finish().await.unwrap_err();
    assert_eq!(rest(&mut reader).await, [0]);
}

#[tokio::test(start_paused = true)]
async fn an_outbox_delivers_each_stored_fact_through_crashes_and_faults() {
    let (bed, folder) = (private_bed(3), folder());
    let (host, outbox) = (bed.invite("pump"), folder.path().join("outbox"));
    let mut reader = resume(&open(&bed, bed.invite("desk")).await, folder.path()).await;
    let start = async || Node::open(bed.node_with_outbox(host, &outbox)?).await;
    bed.with(|bed| bed.start_faults(3));
    let mut pump = start().await.unwrap();
    for value in 0..40 {
        pump.submit(ORDERS, &value).await.unwrap();
        sleep_ms([0, 1, 7_000][value % 3]).await;
        if value % 4 == 0 {
            pump = start().await.unwrap();
        }
    }
    bed.with(|bed| bed.stop_faults());
    pump.drain(Duration::from_secs(600)).await.unwrap();
    assert_eq!(rest(&mut reader).await, Vec::from_iter(0..40));
    bed.check().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn check_fails_if_a_program_stops_reading() {
    let (bed, folder) = (private_bed(0), folder());
    let _reader = resume(&open(&bed, bed.invite("desk")).await, folder.path()).await;
    send_three(open(&bed, bed.invite("pump")).await).await;
    let error = bed.check().await.unwrap_err().to_string();
    assert!(error.contains("on desk, a reader has items"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn an_outbox_flows_within_30_seconds_after_a_power_cut_of_the_realms_host() {
    for seconds in [300, 590, 630, 840, 1200] {
        let (bed, folder) = (private_bed(seconds), folder());
        let (sensor, outbox) = (bed.invite("pump"), folder.path().join("outbox"));
        let mut reader = resume(&open(&bed, bed.invite("desk")).await, folder.path()).await;
        let pump = Node::open(bed.node_with_outbox(sensor, &outbox).unwrap());
        let pump = pump.await.unwrap();
        pump.send(ORDERS, &0).await.unwrap();
        pump.drain(Duration::from_secs(30)).await.unwrap();
        // The station stores a reading, but its answer never arrives.
        bed.with(|bed| bed.delay(sensor, Duration::from_secs(1)));
        pump.send(ORDERS, &1).await.unwrap();
        let before = [next(&mut reader).await, next(&mut reader).await];
        assert_eq!(before, [Some(0), Some(1)]);
        let host = bed.with(|bed| [bed.station(0), bed.distributor()]);
        bed.with(|bed| {
            bed.cut(sensor);
            host.into_iter().for_each(|part| bed.stop(part));
        });
        for value in 2..12 {
            pump.send(ORDERS, &value).await.unwrap();
            sleep_ms(seconds * 100).await;
        }
        let waiting = tidings_common::node::outbox::status(&outbox)
            .unwrap()
            .topics;
        assert_eq!(waiting[0].waiting, 11);
        bed.with(|bed| {
            host.into_iter().for_each(|part| bed.restart(part));
            bed.restore(sensor);
        });
        let returned = Instant::now();
        pump.send(ORDERS, &12).await.unwrap();
        // A notice of a loss would make `next` panic.
        for value in 2..=12 {
            assert_eq!(next(&mut reader).await, Some(value), "after {seconds} s");
        }
        let took = returned.elapsed();
        assert!(
            took <= Duration::from_secs(30),
            "{took:?} after {seconds} s"
        );
        assert_eq!(next(&mut reader).await, None);
        bed.check().await.unwrap();
    }
}
