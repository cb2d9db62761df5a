//! Plays each role with async-nats. Facts and calls have signatures if the job asks for them.

use std::collections::VecDeque;

use async_nats::jetstream::consumer::pull;
use async_nats::jetstream::consumer::push::{Ordered, OrderedConfig};
use async_nats::jetstream::{self, Context, kv, stream};
use async_nats::{Client, ConnectOptions, Subject};
use futures_util::StreamExt;

use crate::payload::{Order, bytes, check_bytes, check_job};
use crate::signing::Signing;
use crate::{Job, Result, call_all, report};

const SUBJECT: Subject = Subject::from_static("bench.data");
const QUEUE: Subject = Subject::from_static("bench.jobs");

pub(crate) async fn run(job: &Job) -> Result {
    if job.role == "open" {
        report("ready").await?;
        for number in 0..job.count {
            let context = jetstream::new(connect(job).await?);
            let sent = context.publish(SUBJECT, bytes(job, number).into());
            sent.await?.await?;
        }
        return report("done").await;
    }
    let client = connect(job).await?;
    let (context, signing) = (jetstream::new(client.clone()), Signing::new(job));
    if job.role == "read" {
        let messages = subscribe(&client, &context).await?;
        report("ready").await?;
        return read(job, messages).await;
    }
    if job.role == "work" {
        return work(job, &context).await;
    }
    if job.role == "serve" {
        let mut requests = client.subscribe("echo").await?;
        // The answer shows that the server has read the subscription.
        context.query_account().await?;
        report("ready").await?;
        for _ in 0..job.count {
            let request = requests.next().await.ok_or("the subscription has ended")?;
            let inbox = request.reply.ok_or("a request has no inbox")?;
            let body = signing.verify(&request.payload)?;
            let reply = match signing.is_on() {
                true => signing.sign(body.to_vec()).into(),
                false => request.payload,
            };
            client.publish(inbox, reply).await?;
        }
        return report("done").await;
    }
    report("ready").await?;
    match job.role.as_str() {
        "create" => create(&context).await?,
        "replay" => return read(job, subscribe(&client, &context).await?).await,
        "view" => return view(job, &context).await,
        "call" => {
            let (client, signing) = (&client, &signing);
            call_all(job, |body| async move {
                let reply = client.request("echo", signing.sign(body).into()).await?;
                Ok(reply.payload.slice_ref(signing.verify(&reply.payload)?))
            })
            .await?;
        }
        _ => publish_all(job, &context).await?,
    }
    report("done").await
}

async fn connect(job: &Job) -> Result<Client> {
    // The default queue of a subscription drops messages at full speed.
    let mut options = ConnectOptions::new().subscription_capacity(1 << 24);
    if let Some(file) = &job.certificate {
        options = options.add_root_certificates(file.into());
    }
    Ok(options.connect(&job.address).await?)
}

/// The streams and the bucket are in files, which is the default.
async fn create(context: &Context) -> Result {
    let stream = stream::Config {
        name: "bench".into(),
        subjects: vec![SUBJECT.to_string()],
        ..Default::default()
    };
    let bucket = kv::Config {
        bucket: "bench".into(),
        ..Default::default()
    };
    let queue = stream::Config {
        name: "jobs".into(),
        subjects: vec![QUEUE.to_string()],
        retention: stream::RetentionPolicy::WorkQueue,
        ..Default::default()
    };
    let workers = pull::Config {
        durable_name: Some("workers".into()),
        ..Default::default()
    };
    context.create_stream(stream).await?;
    let queue = context.create_stream(queue).await?;
    queue.create_consumer(workers).await?;
    context.create_key_value(bucket).await?;
    Ok(())
}

async fn publish_all(job: &Job, context: &Context) -> Result {
    let (mut order, mut pending) = (Order::new(job), VecDeque::new());
    let signing = Signing::new(job);
    for number in 0..job.count {
        order.number = number;
        let payload = signing.sign(match job.nested {
            true => serde_json::to_vec(&order)?,
            false => bytes(job, number),
        });
        let subject = match job.role.as_str() {
            "set" => format!("$KV.bench.{number}").into(),
            "assign" => QUEUE,
            _ => SUBJECT,
        };
        pending.push_back(context.publish(subject, payload.into()).await?);
        if pending.len() == job.at_once {
            pending.pop_front().ok_or("nothing is pending")?.await?;
        }
    }
    for answer in pending {
        answer.await?;
    }
    Ok(())
}

async fn subscribe(client: &Client, context: &Context) -> Result<Ordered> {
    let config = OrderedConfig {
        deliver_subject: client.new_inbox(),
        ..Default::default()
    };
    let consumer = context.create_consumer_on_stream(config, "bench").await?;
    Ok(consumer.messages().await?)
}

async fn read(job: &Job, mut messages: Ordered) -> Result {
    let signing = Signing::new(job);
    for number in 0..job.count {
        let message = messages.next().await.ok_or("the consumer has ended")??;
        let payload = signing.verify(&message.payload)?;
        match job.nested {
            true => serde_json::from_slice::<Order>(payload)?.check(job, number)?,
            false => check_bytes(job, number, payload)?,
        }
    }
    report("done").await
}

/// Fetches and acknowledges one job at a time.
async fn work(job: &Job, context: &Context) -> Result {
    let consumer = context.get_consumer_from_stream::<pull::Config, _, _>("workers", "jobs");
    let consumer = consumer.await?;
    let one_at_a_time = consumer.stream().max_messages_per_batch(1);
    let mut messages = one_at_a_time.messages().await?;
    let mut is_done = vec![false; job.count as usize];
    report("ready").await?;
    for _ in 0..job.count {
        let message = messages.next().await.ok_or("the consumer has ended")??;
        check_job(job, &mut is_done, &message.payload)?;
        message.ack().await?;
    }
    report("done").await
}

#[expect(clippy::disallowed_types, reason = "nothing iterates over the map")]
async fn view(job: &Job, context: &Context) -> Result {
    let bucket = context.get_key_value("bench").await?;
    let mut entries = bucket.watch_with_history(">").await?;
    let mut values = std::collections::HashMap::new();
    while values.len() < job.count as usize {
        let entry = entries.next().await.ok_or("the watch has ended")??;
        values.insert(entry.key, entry.value);
    }
    for number in 0..job.count {
        let value = values.get(&number.to_string());
        check_bytes(job, number, value.ok_or("a value is missing")?)?;
    }
    report("done").await
}
