//! MQTT clients at QoS 1, with persistent sessions.

use std::collections::VecDeque;
use std::net::SocketAddr;

use rumqttc::{AsyncClient, Event, EventLoop, MqttOptions, Packet, QoS};
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;

use super::brokers::SUBSCRIBED;
use super::{RETRY, print};
use crate::Result;
use crate::load::WINDOW;

const TOPIC: &str = "demo/lines";

fn client(name: &str, server: SocketAddr, queue: usize) -> (AsyncClient, EventLoop) {
    let mut options = MqttOptions::new(name, server.ip().to_string(), server.port());
    options.set_clean_session(false).set_manual_acks(true);
    options.set_inflight(WINDOW as u16);
    AsyncClient::new(options, queue)
}

/// Resends each line until the server acknowledges it.
pub(super) async fn publish(server: SocketAddr, mut lines: mpsc::Receiver<String>) -> Result<()> {
    let (client, mut events) = client("publisher", server, WINDOW);
    let (counter, mut acknowledged) = watch::channel(0);
    tokio::spawn(async move {
        // The library would discard these if the server had lost the session.
        let mut unacknowledged = VecDeque::new();
        loop {
            match events.poll().await {
                Ok(Event::Incoming(Packet::ConnAck(_))) => {
                    events.pending.append(&mut unacknowledged)
                }
                Ok(Event::Incoming(Packet::PubAck(_))) => counter.send_modify(|count| *count += 1),
                Ok(_) => {}
                Err(_) => {
                    unacknowledged.append(&mut events.pending);
                    sleep(RETRY).await;
                }
            }
        }
    });
    let mut sent = 0;
    while let Some(line) = lines.recv().await {
        client.publish(TOPIC, QoS::AtLeastOnce, false, line).await?;
        sent += 1;
    }
    acknowledged.wait_for(|count| *count >= sent).await?;
    Ok(())
}

/// Acknowledges each line after printing it.
pub(super) async fn subscribe(server: SocketAddr) -> Result<()> {
    // This loop also sends the acknowledgements, so their queue must never fill.
    let (client, mut events) = client("subscriber", server, 1 << 20);
    loop {
        match events.poll().await {
            Ok(Event::Incoming(Packet::ConnAck(ack))) if !ack.session_present => {
                client.try_subscribe(TOPIC, QoS::AtLeastOnce)?;
            }
            Ok(Event::Incoming(Packet::SubAck(_))) => eprintln!("{SUBSCRIBED}"),
            Ok(Event::Incoming(Packet::Publish(message))) => {
                print(&message.payload);
                client.try_ack(&message)?;
            }
            Ok(_) => {}
            Err(_) => sleep(RETRY).await,
        }
    }
}
