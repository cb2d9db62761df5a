//! Carries anycast publications, and with them calls, as NATS requests to one station.

use std::time::Duration;

use async_nats::{Client, Message, RequestErrorKind, Subscriber};
use bytes::Bytes;
use futures_util::StreamExt;
use tidings::code::PublishRefusal;
use tidings_tokio::StationHandle;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use crate::link::Link;

/// NATS delivers a message to one member of a queue group, even across different filters.
pub(crate) const QUEUE_GROUP: &str = "stations";
/// Stays below the 5 s for which a publisher waits.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(4);
/// The pauses before further attempts, in ms. Each may reach another station.
const RETRY_PAUSES: [u64; 6] = [1, 4, 16, 64, 128, 256];
const ROUTED: &str = "routed";
const NO_SUBSCRIBER: &str = "no_subscriber";

/// Offers a publication until a station takes it. Without an answer, it is never sent again.
pub(crate) async fn forward(
    link: &Link,
    subject: String,
    bytes: Bytes,
) -> Option<Result<bool, PublishRefusal>> {
    let (client, len) = (&link.client, bytes.len());
    if len > link.payload.get() {
        return Some(Err(PublishRefusal::TooLarge));
    }
    let attempts = async {
        let mut pauses = RETRY_PAUSES.into_iter();
        loop {
            let answer = match client.request(subject.clone(), bytes.clone()).await {
                Ok(reply) => match str::from_utf8(&reply.payload).ok()? {
                    ROUTED => return Some(Ok(true)),
                    NO_SUBSCRIBER => Ok(false),
                    refusal => Err(PublishRefusal::from_text(refusal)?),
                },
                Err(error) => {
                    return (error.kind() == RequestErrorKind::NoResponders).then_some(Ok(false));
                }
            };
            match pauses.next() {
                Some(pause) => sleep(Duration::from_millis(pause)).await,
                None => return Some(answer),
            }
        }
    };
    let attempts = timeout(ANSWER_TIMEOUT, attempts);
    match link.payload.learn_from(len, attempts).await {
        Ok(answer) => answer,
        Err(_) => (len > link.payload.get()).then_some(Err(PublishRefusal::TooLarge)),
    }
}

/// Passes the requests for one filter to the station, until the sender of `stop` is dropped.
pub(crate) async fn serve(
    station: StationHandle,
    client: Client,
    mut requests: Subscriber,
    mut stop: oneshot::Receiver<()>,
) {
    while let Some(request) = tokio::select! {
        request = requests.next() => request,
        _ = &mut stop => None,
    } {
        answer(&station, &client, request).await;
    }
    // The senders of the remaining requests can try another station once they have an answer.
    if requests.drain().await.is_ok() {
        while let Some(request) = requests.next().await {
            answer(&station, &client, request).await;
        }
    }
}

async fn answer(station: &StationHandle, client: &Client, request: Message) {
    let Some(reply) = request.reply else { return };
    let text = match station.with(|station, now| station.accept_anycast(now, &request.payload)) {
        Ok(true) => ROUTED,
        Ok(false) => NO_SUBSCRIBER,
        Err(refusal) => refusal.text(),
    };
    if let Err(error) = client.publish(reply, text.into()).await {
        tracing::debug!(cause = error.to_string(), "cannot answer an anycast");
    }
    // The subscriber's link must get the chance to empty its short queue.
    tokio::task::yield_now().await;
}
