//! Core NATS and JetStream through async-nats.

use std::collections::VecDeque;

use async_nats::jetstream::consumer::push::{Ordered, OrderedConfig};
use async_nats::jetstream::context::PublishAckFuture;
use async_nats::jetstream::{self, stream};
use async_nats::{Client, ConnectOptions, Subject};
use futures_util::StreamExt;

use super::{Publisher, REALM, Subscriber, filter, topics};
use crate::Result;
use crate::job::{CERTIFICATE, Job};
use crate::load::System;
use crate::message::Ledger;

const SUBJECT: &str = "bench.load.data";

/// The default subscription queue drops messages at full speed.
async fn connect(job: &Job) -> Result<Client> {
    let mut options = ConnectOptions::new().subscription_capacity(1 << 24);
    if job.system.has_certificate() {
        options = options.add_root_certificates(job.folder.join(CERTIFICATE));
    }
    Ok(options.connect(&job.address).await?)
}

impl Publisher for Client {
    async fn connect(job: &Job) -> Result<Self> {
        connect(job).await
    }

    async fn send(&mut self, payload: String) -> Result<()> {
        Ok(self
            .publish(Subject::from_static(SUBJECT), payload.into())
            .await?)
    }

    async fn finish(&mut self) -> Result<()> {
        Ok(self.flush().await?)
    }
}

impl Subscriber for async_nats::Subscriber {
    async fn connect(job: &Job) -> Result<Self> {
        let client = connect(job).await?;
        let subscriber = client.subscribe(SUBJECT).await?;
        // The answer "no responders" shows that the server has read the subscription.
        client.request(client.new_inbox(), "".into()).await.ok();
        Ok(subscriber)
    }

    async fn receive(&mut self, ledger: &mut Ledger) -> Result<()> {
        ledger.record(&self.next().await.ok_or("the subscription ended")?.payload)
    }
}

pub(crate) struct StreamSender {
    context: jetstream::Context,
    pending: VecDeque<PublishAckFuture>,
    subjects: VecDeque<Subject>,
    window: usize,
}

impl Publisher for StreamSender {
    async fn connect(job: &Job) -> Result<Self> {
        let context = jetstream::new(connect(job).await?);
        // The first request subscribes to replies, which belongs to the cost of connecting.
        context.get_stream(REALM).await?;
        Ok(Self {
            context,
            pending: VecDeque::new(),
            subjects: topics(SUBJECT, '.', job.load)
                .into_iter()
                .map(Subject::from)
                .collect(),
            window: job.load.window,
        })
    }

    async fn send(&mut self, payload: String) -> Result<()> {
        self.settle(self.window - 1).await?;
        let sent = self
            .context
            .publish(self.subjects[0].clone(), payload.into());
        self.subjects.rotate_left(1);
        self.pending.push_back(sent.await?);
        Ok(())
    }

    async fn finish(&mut self) -> Result<()> {
        self.settle(0).await
    }
}

impl StreamSender {
    /// Waits for all but the newest `keep` acknowledgements.
    async fn settle(&mut self, keep: usize) -> Result<()> {
        for pending in self
            .pending
            .drain(..self.pending.len().saturating_sub(keep))
        {
            pending.await?;
        }
        Ok(())
    }
}

/// An ordered consumer, which sends no acknowledgements.
pub(crate) struct StreamReceiver(Ordered);

impl Subscriber for StreamReceiver {
    async fn connect(job: &Job) -> Result<Self> {
        let client = connect(job).await?;
        let consumer = OrderedConfig {
            deliver_subject: client.new_inbox(),
            ..Default::default()
        };
        let config = stream::Config {
            name: REALM.to_owned(),
            subjects: vec![filter(SUBJECT, '.', job.load)],
            storage: match job.system {
                System::Jetstream => stream::StorageType::Memory,
                _ => stream::StorageType::File,
            },
            ..Default::default()
        };
        let stream = jetstream::new(client).get_or_create_stream(config).await?;
        Ok(Self(
            stream.create_consumer(consumer).await?.messages().await?,
        ))
    }

    async fn receive(&mut self, ledger: &mut Ledger) -> Result<()> {
        ledger.record(&self.0.next().await.ok_or("the consumer ended")??.payload)
    }
}
