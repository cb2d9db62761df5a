//! MQTT 3.1.1 at QoS 1 through rumqttc.

use std::net::SocketAddr;

use rumqttc::{AsyncClient, Event, EventLoop, MqttOptions, Packet, QoS};
use tokio::sync::watch;

use super::{Publisher, Subscriber, TOPIC};
use crate::Result;
use crate::job::Job;
use crate::load::WINDOW;
use crate::message::{Ledger, now};

async fn connect(job: &Job) -> Result<(AsyncClient, EventLoop)> {
    let address: SocketAddr = job.address.parse()?;
    let id = now().as_nanos().to_string();
    let mut options = MqttOptions::new(id, address.ip().to_string(), address.port());
    options.set_inflight(WINDOW as u16);
    let (client, mut events) = AsyncClient::new(options, WINDOW);
    events
        .network_options
        .set_tcp_nodelay(job.load.rate.is_some());
    while !matches!(events.poll().await?, Event::Incoming(Packet::ConnAck(_))) {}
    Ok((client, events))
}

pub(crate) struct Sender {
    client: AsyncClient,
    sent: u64,
    acknowledged: watch::Receiver<u64>,
}

impl Publisher for Sender {
    async fn connect(job: &Job) -> Result<Self> {
        let (client, mut events) = connect(job).await?;
        let (counter, acknowledged) = watch::channel(0);
        tokio::spawn(async move {
            while let Ok(event) = events.poll().await {
                if let Event::Incoming(Packet::PubAck(_)) = event {
                    counter.send_modify(|count| *count += 1);
                }
            }
        });
        Ok(Self {
            client,
            sent: 0,
            acknowledged,
        })
    }

    async fn send(&mut self, payload: String) -> Result<()> {
        self.sent += 1;
        Ok(self
            .client
            .publish(TOPIC, QoS::AtLeastOnce, false, payload)
            .await?)
    }

    async fn finish(&mut self) -> Result<()> {
        self.acknowledged
            .wait_for(|count| *count == self.sent)
            .await?;
        Ok(())
    }
}

pub(crate) struct Receiver(EventLoop);

impl Subscriber for Receiver {
    async fn connect(job: &Job) -> Result<Self> {
        let (client, mut events) = connect(job).await?;
        client.subscribe(TOPIC, QoS::AtLeastOnce).await?;
        while !matches!(events.poll().await?, Event::Incoming(Packet::SubAck(_))) {}
        Ok(Self(events))
    }

    async fn receive(&mut self, ledger: &mut Ledger) -> Result<()> {
        loop {
            if let Event::Incoming(Packet::Publish(message)) = self.0.poll().await? {
                return ledger.record(&message.payload);
            }
        }
    }
}
