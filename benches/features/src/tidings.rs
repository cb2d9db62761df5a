//! Plays each role with tidings-tokio.

use std::time::Duration;

use serde::Serialize;
use serde_bytes::{ByteBuf, Bytes};
use tidings_tokio::files::NodeConfig;
use tidings_tokio::tidings::call::Call;
use tidings_tokio::{Node, NodeId, Publish, Reader, RealmId, Sources, Start};

use crate::payload::{Order, bytes, check_bytes, check_job};
use crate::{Job, Result, call_all, report};

const TOPIC: &str = "bench/load/data";
const PATIENCE: Duration = Duration::from_secs(300);

pub(crate) async fn run(job: &Job) -> Result {
    let mut config = NodeConfig::load(&job.address)?;
    config.outbox = (job.role == "outbox").then(|| job.outbox.clone().into());
    if job.role == "open" {
        report("ready").await?;
        for number in 0..job.count {
            let node = Node::open(&job.address).await?;
            node.send(TOPIC, Bytes::new(&bytes(job, number))).await?;
            node.close().await?;
        }
        return report("done").await;
    }
    let (node, realm) = (Node::open(config).await?, RealmId::of_name("bench"));
    if job.role == "read" {
        let reader = node.read(TOPIC, Sources::Invited).await?;
        report("ready").await?;
        return read(job, reader).await;
    }
    if job.role == "work" {
        let mut reader = node.read(TOPIC, Sources::Invited).worker().await?;
        let mut is_done = vec![false; job.count as usize];
        report("ready").await?;
        for _ in 0..job.count {
            let fact = reader.next_fact().await?.ok_or("the reader has ended")?;
            check_job(job, &mut is_done, fact.decode()?)?;
        }
        return report("done").await;
    }
    if job.role == "serve" {
        let service = node.serve(realm, "echo", PATIENCE).await?;
        report(&format!("ready {}", node.id())).await?;
        for _ in 0..job.count {
            let request = service.next().await.ok_or("the service has ended")?;
            let body = request.body().to_vec();
            request.reply(body)?;
        }
        return report("done").await;
    }
    report("ready").await?;
    match job.role.as_str() {
        "replay" => {
            let reader = node.read(TOPIC, Sources::Invited).since(Start::Oldest);
            return read(job, reader.await?).await;
        }
        "view" => {
            let view = node.latest("bench/load/*", Sources::Invited).await?;
            for number in 0..job.count {
                let fact = view.get(&format!("bench/load/{number}"));
                check_bytes(job, number, fact.ok_or("a value is missing")?.decode()?)?;
            }
            return report("done").await;
        }
        "assign" => {
            let mut outcomes = Vec::new();
            for number in 0..job.count {
                let request = Publish::new(realm, TOPIC, Bytes::new(&bytes(job, number)))?;
                outcomes.push(node.enqueue(request.one()).await?);
            }
            for outcome in outcomes {
                outcome.await.accepted()?;
            }
        }
        "call" => {
            let (node, service) = (&node, NodeId::from_hex(&job.service)?);
            call_all(job, |body| async move {
                Ok(node.call(&Call::new(realm, service, "echo", body)).await?)
            })
            .await?;
        }
        _ => publish_all(job, &node).await?,
    }
    report("done").await
}

async fn publish_all(job: &Job, node: &Node) -> Result {
    let mut order = Order::new(job);
    for number in 0..job.count {
        order.number = number;
        match job.nested {
            true => publish(job, node, number, &order).await?,
            false => publish(job, node, number, &ByteBuf::from(bytes(job, number))).await?,
        }
    }
    node.flush().await?;
    if job.role == "outbox" {
        node.drain(PATIENCE).await?;
    }
    Ok(())
}

async fn publish(job: &Job, node: &Node, number: u32, value: &impl Serialize) -> Result {
    match job.role.as_str() {
        "send" => drop(node.send(TOPIC, value).await?),
        "set" => node.submit(&format!("bench/load/{number}"), value).await?,
        _ => node.submit(TOPIC, value).await?,
    }
    Ok(())
}

async fn read(job: &Job, mut reader: Reader) -> Result {
    for number in 0..job.count {
        let fact = reader.next_fact().await?.ok_or("the reader has ended")?;
        match job.nested {
            true => fact.decode::<Order>()?.check(job, number)?,
            false => check_bytes(job, number, fact.decode()?)?,
        }
    }
    report("done").await
}
