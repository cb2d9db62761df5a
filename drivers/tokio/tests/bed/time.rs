//! A node's calls follow the clocks that the bed gives it.

use tidings::SourceAnswer;
use tidings::{NodeId, RealmId, Source, Sources};
use tidings_tokio::testbed::{Bed, Setup, Testbed};
use tidings_tokio::{Node, Reply, Resolver};
use tokio::time::{Duration, Instant, timeout};

use crate::{ORDERS, open, private_bed, sleep_ms};

const MINUTE: Duration = Duration::from_secs(60);

#[tokio::test(start_paused = true)]
async fn a_wait_ends_at_its_limit_in_virtual_time() {
    let bed = private_bed(0);
    let (pump, began) = (bed.invite("pump"), Instant::now());
    bed.with(|bed| bed.cut(pump));
    Node::open(bed.node(pump)).await.unwrap_err();
    assert_eq!(began.elapsed().as_secs(), 300);
}

#[tokio::test(start_paused = true)]
async fn an_age_counts_from_the_date_of_the_nodes_own_bed() {
    let bed = private_bed(0);
    let node = open(&bed, bed.invite("pump")).await;
    for value in 0..3 {
        node.send(ORDERS, &value).await.unwrap();
        sleep_ms(600_000).await;
    }
    // This one begins half an hour behind, on the same thread.
    let _other = private_bed(0);
    let read = node.read(ORDERS, Sources::Invited).since(25 * MINUTE);
    let mut reader = read.until(15 * MINUTE).await.unwrap();
    let fact = reader.next_fact().await.unwrap().unwrap();
    assert_eq!(fact.decode::<u32>().unwrap(), 1);
    assert!(reader.next_fact().await.unwrap().is_none());
}

#[tokio::test(start_paused = true)]
async fn a_suspended_node_gets_nothing_until_it_wakes() {
    let bed = private_bed(0);
    let host = bed.invite("desk");
    let desk = open(&bed, host).await;
    let mut reader = desk.read(ORDERS, Sources::Invited).await.unwrap();
    bed.with(|bed| bed.suspend(host));
    let pump = open(&bed, bed.invite("pump")).await;
    pump.send(ORDERS, &1).await.unwrap();
    timeout(10 * MINUTE, reader.next_fact()).await.unwrap_err();
    bed.with(|bed| bed.wake(host));
    let fact = timeout(MINUTE, reader.next_fact()).await.unwrap();
    assert!(fact.unwrap().is_some());
}

#[tokio::test(start_paused = true)]
async fn a_resolver_runs_on_the_thread_of_the_test() {
    struct Spy(std::sync::mpsc::Sender<std::thread::ThreadId>);
    impl Resolver for Spy {
        fn source(&mut self, _: RealmId, _: Source, _: NodeId, _: Reply<SourceAnswer>) {
            self.0.send(std::thread::current().id()).ok();
        }
    }
    let (bed, (spy, threads)) = (Bed::new(Setup::open(), 0), std::sync::mpsc::channel());
    let builder = bed.node(bed.with(Testbed::add_node)).resolver(Spy(spy));
    let node = Node::open(builder).await.unwrap();
    let _reader = node.read(ORDERS, Sources::Members).await.unwrap();
    node.send(ORDERS, &1).await.unwrap();
    sleep_ms(1).await;
    assert_eq!(threads.try_recv(), Ok(std::thread::current().id()));
}

#[tokio::test]
#[should_panic(expected = "start_paused = true")]
async fn a_bed_refuses_a_clock_that_runs() {
    Bed::new(Setup::open(), 0);
}

#[tokio::test(start_paused = true)]
#[should_panic(expected = "call `tokio::time::sleep` instead")]
async fn only_tokio_may_move_the_time() {
    Bed::new(Setup::open(), 0).with(|bed| bed.run_for(MINUTE));
}
