//! The publisher and subscriber processes. All systems share these loops.
//!
//! A worker connects and prints the id of the process to measure. A publisher then waits for a line
//! of input. Each worker prints [`Finished`] and stays alive, so that its costs can be read.

use std::time::Duration;

use futures_util::future::try_join_all;
use tokio::time::{Instant, sleep_until};

use crate::Result;
use crate::client::{Publisher, Subscriber, calls, mio, mqtt, nats, node, pipes};
use crate::job::{Finished, Job, Role};
use crate::load::{Load, System};
use crate::message::{Ledger, now, payload};

/// Runs a job as a task on tokio's default runtime.
pub(crate) fn run(job: Job) -> Result<()> {
    let runtime = tokio::runtime::Runtime::new()?;
    runtime.block_on(runtime.spawn(async move {
        match job.system {
            system if system.is_jetstream() => {
                work::<nats::StreamSender, nats::StreamReceiver>(&job).await
            }
            System::Nats => work::<async_nats::Client, async_nats::Subscriber>(&job).await,
            System::Mosquitto => work::<mqtt::Sender, mqtt::Receiver>(&job).await,
            System::Mio => work::<mio::Sender, tidings_mio::Subscription>(&job).await,
            System::Subscribe | System::Sealed => {
                work::<node::Sender, tidings_tokio::Subscription>(&job).await
            }
            System::Pipes => work::<pipes::Sender, pipes::Receiver>(&job).await,
            _ => work::<calls::Sender, calls::Receiver>(&job).await,
        }
    }))?
}

async fn work<P: Publisher, S: Subscriber>(job: &Job) -> Result<()> {
    match job.role {
        Role::Publisher => publish::<P>(job).await,
        Role::Subscriber => subscribe::<S>(job).await,
    }
}

async fn publish<P: Publisher>(job: &Job) -> Result<()> {
    let mut publishers = Vec::new();
    let mut each = job.clone();
    for number in 0..job.load.publishers as u64 {
        let mut publisher = P::connect(&each).await?;
        if number < job.load.warm_up() {
            publisher
                .send(payload(number, &"x".repeat(job.load.size)))
                .await?;
        }
        publishers.push(publisher);
        each.client += 1;
    }
    println!("{}", publishers[0].process());
    wait_for_parent().await?;
    // Publishers that await each message must do so side by side.
    let together = if job.load.window == 1 {
        1
    } else {
        publishers.len()
    };
    let start = Instant::now();
    let groups = publishers.chunks_mut(together).zip((0..).step_by(together));
    try_join_all(groups.map(|(group, first)| take_turns(group, first, job.load, start))).await?;
    report(Default::default()).await
}

/// Sends the messages of some publishers. `first` is the index of the first among all of the load.
async fn take_turns(
    group: &mut [impl Publisher],
    first: u64,
    load: Load,
    start: Instant,
) -> Result<()> {
    let filler = "x".repeat(load.size);
    for round in (first..load.count).step_by(load.publishers) {
        for (number, publisher) in (round..load.count).zip(&mut *group) {
            if let Some(rate) = load.rate {
                sleep_until(start + Duration::from_secs(number) / rate).await;
            }
            publisher
                .send(payload(load.warm_up() + number, &filler))
                .await?;
        }
    }
    for publisher in group {
        publisher.finish().await?;
    }
    Ok(())
}

async fn subscribe<S: Subscriber>(job: &Job) -> Result<()> {
    let mut subscriber = S::connect(job).await?;
    println!("{}", subscriber.process());
    let mut ledger = Ledger::new(job.load);
    for _ in 0..job.load.warm_up() + job.load.count {
        subscriber.receive(&mut ledger).await?;
    }
    report(ledger.latency()).await
}

async fn report(latency: [Duration; 2]) -> Result<()> {
    println!(
        "{}",
        serde_json::to_string(&Finished { at: now(), latency })?
    );
    wait_for_parent().await
}

async fn wait_for_parent() -> Result<()> {
    tokio::task::spawn_blocking(|| std::io::stdin().read_line(&mut String::new())).await??;
    Ok(())
}
