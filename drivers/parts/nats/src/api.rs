//! Sends requests to the JetStream API and publishes to streams, with timeouts and with retries
//! after transient faults.

use std::sync::Arc;
use std::time::Duration;

use async_nats::header::NATS_EXPECTED_STREAM;
use async_nats::jetstream::context::RequestErrorKind;
use async_nats::jetstream::publish::PublishAck;
use async_nats::jetstream::response::Response;
use async_nats::{HeaderMap, StatusCode};
use bytes::Bytes;
use futures_util::future::select_ok;
use futures_util::{FutureExt, StreamExt};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::{Instant, sleep, timeout};

use crate::fault::{Attempt, Fault};
use crate::link::Link;

/// The time that JetStream has for an answer.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a step of a backup or an upload waits out transient faults, such as an election.
pub(crate) const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
/// The interval at which an unanswered request is repeated, if that does no harm.
const REPEAT_INTERVAL: Duration = Duration::from_millis(250);
/// The repeats fill the time of the first request.
const REPEATS: u32 = 7;
/// How long a station waits for a further stream to answer on one subject.
const CENSUS_TIMEOUT: Duration = Duration::from_millis(500);

#[derive(Clone, Debug)]
pub(crate) struct Api {
    pub(crate) link: Arc<Link>,
}

impl Api {
    /// Whether other JetStream systems may share the subjects.
    pub(crate) fn has_domain(&self) -> bool {
        self.link.domain.is_some() || self.link.client().server_info().domain.is_some()
    }

    pub(crate) async fn request<T: DeserializeOwned>(
        &self,
        subject: String,
        body: &Value,
    ) -> Attempt<T> {
        let request = async {
            match self.link.session().jetstream.request(subject, body).await {
                Ok(response) => into_result(response),
                Err(error) if error.kind() == RequestErrorKind::NoResponders => Err(self.absent()),
                Err(error) => Err(Fault::transient(error)),
            }
        };
        self.link.within(REQUEST_TIMEOUT, request).await
    }

    /// Requests a deletion, and ignores the result.
    pub(crate) async fn delete(&self, subject: String) {
        let empty = Value::Object(serde_json::Map::new());
        self.request::<Value>(subject, &empty).await.ok();
    }

    fn absent(&self) -> Fault {
        let server = self.link.client().server_info();
        let text = "JetStream does not answer; check that JetStream is enabled for this user, and that its disk is not full";
        match &self.link.domain {
            Some(domain) => Fault::transient(format_args!(
                "JetStream does not answer in the domain {domain}; check that name and the leaf node's connection"
            )),
            None if server.jetstream || server.cluster.is_some() => Fault::transient(text),
            None => Fault::permanent(text),
        }
    }

    /// Appends a message to the stream of `subject`.
    pub(crate) async fn publish(&self, subject: String, bytes: Bytes) -> Attempt<()> {
        let (link, len) = (&self.link, bytes.len());
        let request = async {
            let reply = link.client().request(subject, bytes).await;
            let response = serde_json::from_slice(&reply.map_err(Fault::transient)?.payload);
            into_result::<PublishAck>(response.map_err(Fault::transient)?).map(drop)
        };
        let request = link.within(REQUEST_TIMEOUT, request);
        link.payload.learn_from(len, request).await
    }

    /// Appends messages in order to a stream that ends with the number `last`, and that nobody else
    /// writes to.
    pub(crate) async fn publish_all(
        &self,
        subject: &str,
        last: u64,
        messages: &[Bytes],
    ) -> Attempt<()> {
        let (link, mut rest, mut last) = (&self.link, messages, last);
        // The servers of a cluster take a moment to learn the subject of a new stream.
        if let (0, [first, later @ ..]) = (last, messages) {
            retry(|| self.publish_window(subject, 0, std::slice::from_ref(first))).await?;
            (rest, last) = (later, 1);
        }
        let longest = rest.iter().map(Bytes::len).max().unwrap_or(0);
        let sent = self.publish_window(subject, last, rest);
        let sent = link.payload.learn_from(longest, sent).await;
        sent.map_err(|fault| match longest > link.payload.get() {
            true => Fault::permanent(format_args!(
                "a message has {longest} bytes; raise max_payload"
            )),
            false => fault,
        })
    }

    async fn publish_window(&self, subject: &str, last: u64, messages: &[Bytes]) -> Attempt<()> {
        let client = self.link.client();
        let inbox = client.new_inbox();
        let window = async {
            let mut replies = client
                .subscribe(inbox.clone())
                .await
                .map_err(Fault::transient)?;
            for bytes in messages {
                let sent =
                    client.publish_with_reply(subject.to_owned(), inbox.clone(), bytes.clone());
                sent.await.map_err(Fault::transient)?;
            }
            for expected in (last + 1..).take(messages.len()) {
                let reply = replies.next().await;
                let reply = reply.filter(|reply| reply.status != Some(StatusCode::NO_RESPONDERS));
                let reply = reply.ok_or_else(|| Fault::transient("it does not answer"))?;
                let response = serde_json::from_slice(&reply.payload).map_err(Fault::transient)?;
                if into_result::<PublishAck>(response)?.sequence != expected {
                    return Err(Fault::permanent("a message is out of order; try again"));
                }
            }
            Ok(())
        };
        self.link.within(RETRY_TIMEOUT, window).await
    }

    /// The names of all streams that store `subject`, in any domain that is connected.
    ///
    /// Each of them refuses a message that is meant for another stream, so nothing is stored.
    pub(crate) async fn streams_on(&self, subject: String) -> Attempt<Vec<String>> {
        let client = self.link.client();
        let (inbox, mut headers) = (client.new_inbox(), HeaderMap::new());
        headers.insert(NATS_EXPECTED_STREAM, "no stream");
        let census = async {
            let replies = client.subscribe(inbox.clone()).await;
            let mut replies = replies.map_err(Fault::transient)?;
            let sent = client.publish_with_reply_and_headers(subject, inbox, headers, Bytes::new());
            sent.await.map_err(Fault::transient)?;
            let mut names = Vec::new();
            while let Ok(Some(reply)) = timeout(CENSUS_TIMEOUT, replies.next()).await
                && let Ok(reply) = serde_json::from_slice::<Value>(&reply.payload)
            {
                names.extend(reply["stream"].as_str().map(String::from));
            }
            Ok(names)
        };
        self.link.within(REQUEST_TIMEOUT, census).await
    }
}

/// Makes a request, and repeats it while it has no answer. A repeat counts only if it succeeds.
///
/// A cluster drops requests during an election, and may pass one to a server that has died. Waiting
/// for the timeout of such a request would prolong the outage.
pub(crate) async fn insist<T, F>(request: impl Fn() -> F) -> Attempt<T>
where
    F: Future<Output = Attempt<T>>,
{
    let repeats = (1..=REPEATS).map(|repeat| {
        let request = request();
        Box::pin(sleep(REPEAT_INTERVAL * repeat).then(|()| request))
    });
    tokio::select! {
        biased;
        first = request() => first,
        Ok((answer, _)) = select_ok(repeats) => Ok(answer),
    }
}

/// Repeats an operation after transient faults, for up to [`RETRY_TIMEOUT`].
pub(crate) async fn retry<T, F>(operation: impl Fn() -> F) -> Attempt<T>
where
    F: Future<Output = Attempt<T>>,
{
    let started = Instant::now();
    loop {
        match operation().await {
            Err(fault) if fault.is_transient() && started.elapsed() < RETRY_TIMEOUT => {}
            result => return result,
        }
        sleep(REPEAT_INTERVAL).await;
    }
}

fn into_result<T>(response: Response<T>) -> Attempt<T> {
    match response {
        Response::Ok(value) => Ok(value),
        Response::Err { error } => Err(error.into()),
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    /// Insists on a request that gets these answers in turn, each after its number of intervals.
    async fn insist_on(answers: &[(u32, Result<&str, &str>)]) -> Result<String, String> {
        let sent = Cell::new(0);
        let request = || async {
            let Some((delay, answer)) = answers.get(sent.replace(sent.get() + 1)) else {
                return std::future::pending().await;
            };
            sleep(REPEAT_INTERVAL * *delay).await;
            answer.map(String::from).map_err(Fault::transient)
        };
        insist(request).await.map_err(|fault| fault.to_string())
    }

    #[tokio::test]
    async fn a_repeat_ends_the_wait_for_a_dropped_request_only_if_it_succeeds() {
        let dropped = [(100, Err("timeout")), (0, Err("limit")), (0, Ok("third"))];
        assert_eq!(insist_on(&dropped).await, Ok("third".into()));
        let refused = [(2, Err("first")), (0, Err("limit"))];
        assert_eq!(insist_on(&refused).await, Err("first".into()));
    }
}
