//! JetStream clients, with a stream in files and a durable consumer.

use std::collections::VecDeque;
use std::net::SocketAddr;

use async_nats::jetstream::consumer::pull;
use async_nats::jetstream::{self, Context, stream};
use async_nats::{ConnectOptions, HeaderMap, header};
use futures_util::StreamExt;
use tokio::sync::mpsc::Receiver;
use tokio::time::sleep;

use super::brokers::SUBSCRIBED;
use super::{RETRY, print};
use crate::Result;
use crate::load::WINDOW;

const SUBJECT: &str = "demo.lines";

async fn connect(server: SocketAddr) -> Result<Context> {
    // The server announces its own address, which would bypass the relay.
    let options = ConnectOptions::new().ignore_discovered_servers();
    let client = options
        .retry_on_initial_connect()
        .connect(server.to_string());
    Ok(jetstream::new(client.await?))
}

/// Resends each line until the server acknowledges it.
pub(super) async fn publish(server: SocketAddr, mut lines: Receiver<String>) -> Result<()> {
    let context = connect(server).await?;
    let mut batch = Vec::new();
    while lines.recv_many(&mut batch, WINDOW).await > 0 {
        let mut unacknowledged = batch.drain(..).collect();
        while send(&context, &mut unacknowledged).await.is_err() {
            sleep(RETRY).await;
        }
    }
    Ok(())
}

/// Sends all lines, and removes the acknowledged ones. The server drops copies by their id.
async fn send(context: &Context, lines: &mut VecDeque<String>) -> Result<()> {
    let mut answers = Vec::new();
    for line in &*lines {
        let mut headers = HeaderMap::new();
        headers.insert(header::NATS_MESSAGE_ID, line.as_str());
        let sent = context.publish_with_headers(SUBJECT, headers, line.clone().into());
        answers.push(sent.await?);
    }
    for answer in answers {
        answer.await?;
        lines.pop_front();
    }
    Ok(())
}

/// Acknowledges each line after printing it.
pub(super) async fn subscribe(server: SocketAddr) -> Result<()> {
    let context = connect(server).await?;
    loop {
        if let Err(error) = consume(&context).await {
            eprintln!("{error}");
        }
        sleep(RETRY).await;
    }
}

async fn consume(context: &Context) -> Result<()> {
    let config = stream::Config {
        name: "demo".to_owned(),
        subjects: vec![SUBJECT.to_owned()],
        storage: stream::StorageType::File,
        ..Default::default()
    };
    let stream = context.get_or_create_stream(config).await?;
    let config = pull::Config {
        durable_name: Some("subscriber".to_owned()),
        ..Default::default()
    };
    let consumer = stream.get_or_create_consumer("subscriber", config).await?;
    let mut messages = consumer.messages().await?;
    eprintln!("{SUBSCRIBED}");
    while let Some(message) = messages.next().await {
        let message = message?;
        print(&message.payload);
        message.ack().await?;
    }
    Ok(())
}
