//! The publisher and subscriber processes. All systems share these loops.
//!
//! A worker connects and prints the id of the process to measure. A publisher then waits for a line
//! of input. Each worker prints [`Finished`] and stays alive, so that its costs can be read.

use std::time::Duration;

use crate::Result;
use crate::client::{Publisher, Subscriber, calls, mio, mqtt, nats, node, pipes};
use crate::job::{Finished, Job, Role};
use crate::load::System;
use crate::message::{Ledger, now, payload};

/// Runs a job as a task on tokio's default runtime.
pub(crate) fn run(job: Job) -> Result<()> {
    let runtime = tokio::runtime::Runtime::new()?;
    runtime.block_on(runtime.spawn(async move {
        match job.system {
            System::Jetstream | System::JetstreamFile => {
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
    for _ in 0..job.load.publishers {
        publishers.push(P::connect(job).await?);
    }
    println!("{}", publishers[0].process());
    wait_for_parent().await?;
    let filler = "x".repeat(job.load.size);
    let mut ticks = job
        .load
        .rate
        .map(|rate| tokio::time::interval(Duration::from_secs(1) / rate));
    for (number, turn) in (0..job.load.count).zip((0..publishers.len()).cycle()) {
        if let Some(ticks) = &mut ticks {
            ticks.tick().await;
        }
        publishers[turn].send(payload(number, &filler)).await?;
    }
    for publisher in &mut publishers {
        publisher.finish().await?;
    }
    report(Default::default()).await
}

async fn subscribe<S: Subscriber>(job: &Job) -> Result<()> {
    let mut subscriber = S::connect(job).await?;
    println!("{}", subscriber.process());
    let mut ledger = Ledger::new(job.load);
    for _ in 0..job.load.count {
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
