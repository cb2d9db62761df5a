//! `tidings pub`: publishes each record of the input and waits for the stations' answers, or stores
//! each in an *outbox*, a folder in which it waits until a station accepts it.
//!
//! A *record* is here one unit of the input, such as a line. `Sender` turns it into a publication,
//! and `InFlight` follows that until a station answers. An invalid record ends the run, unless
//! `--on-invalid` says otherwise. After an error or a signal, the run still logs the line at which
//! it stopped, and the *ledger*, its closing line of counts.

pub(super) mod args;
mod in_flight;
mod input;
pub(crate) mod json_stream;
mod ledger;
pub(crate) mod lines;
pub(crate) mod record;
mod stored;
mod storing;

use std::time::Duration;

use tidings::internal::called_at;
use tidings::{Now, Publish, RealmId, Refusal, topic};
use tidings_common::node::{Driver, clearing_in};
use tidings_tokio::{Node, NodeError};
use tokio::time::Instant;

use crate::files::keyfile;
use crate::startup::{node, sealing};
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::format::count;
use crate::terminal::signals::Shutdown;
use crate::terminal::stderr::log;
use crate::values::{payload, realm};
use args::{OnInvalid, PubArgs};
pub(crate) use in_flight::{InFlight, Unsent};
use input::{Input, Source};
pub(crate) use ledger::Ledger;
use ledger::add_one;
use record::{Content, Record};

/// How many invalid records are logged one by one. The ledger counts all of them.
const MAX_LOGGED_INVALID: u64 = 10;
/// How far `--rate` may catch up after a pause in the input or an outage.
const MAX_CATCH_UP: Duration = Duration::from_secs(1);

/// Runs `tidings pub`.
pub(crate) async fn run(args: PubArgs) -> Result<Exit, Failure> {
    check(&args)?;
    let realm = realm::select(args.node.realm.as_deref(), &args.topic)?;
    let mut sealing = sealing::choose(&args.seal, &args.node, realm, &args.topic)?;
    sealing.check_sealed(&args.unsealed, &args.topic)?;
    let outbox = args.outbox.as_ref().or(args.node.file.outbox.as_ref());
    let outbox = outbox.filter(|_| !args.one);
    sealing.config.outbox = outbox.cloned();
    sealing.config.tally = args.tally.or(args.node.file.tally).filter(|_| !args.one);
    let start = async {
        let source = Source::open(&args).await?;
        let (config, extras) = (sealing.config.clone(), sealing.extras.clone());
        let node = node::start_publisher(&args.node, config, extras)?;
        let begun = node.poll_client(|_, now| now);
        if outbox.is_some() {
            sealing.begin_join(&node)?;
            return Ok((source, node, begun));
        }
        sealing.join(&node, &args.node).await?;
        node::connected(&node, &args.node).await?;
        Ok::<_, Failure>((source, node, begun))
    };
    let Some((source, node, begun)) = Shutdown::cancels(start).await.transpose()? else {
        log(Ledger::new().line());
        return Ok(Exit::NoStation);
    };
    keyfile::log_identity(node.id(), sealing.config.has_key());
    if let Some(prefix) = &sealing.required {
        log(format_args!("sealed for group {prefix}"));
    } else if let Some(group) = &args.node.file.group {
        log(format_args!(
            "warning: not sealed, because {:?} is outside the group {group:?}. stations can read it",
            args.topic
        ));
    }

    let ledger = outbox.map_or_else(Ledger::new, |_| Ledger::of_outbox());
    let mut input = source.start(&args, node.clone(), begun);
    let mut sender = Sender {
        args: &args,
        realm,
        ledger: &ledger,
        in_flight: InFlight::new(&node, &args.node, &ledger).of_jobs(args.one),
        node: &node,
        has_outbox: outbox.is_some(),
        next_send: Instant::now(),
        current_line: None,
        following_line: None,
    };
    let result = tokio::select! {
        result = sender.publish_all(&mut input) => result,
        () = ledger.show_progress(&node) => Ok(()),
        () = Shutdown::requested() => Ok(()),
    };
    sender.in_flight.settle_all().await;
    ledger.records_read.set(input.close().await);
    sender.log_stop();
    let synced = match outbox {
        Some(folder) => storing::finish(&node, folder, &args.node).await,
        None => Ok(()),
    };
    if ledger.was_refused_for_time() {
        log(node::clock_advice(&node, &args.node));
    }
    node::close(&node).await;
    log(ledger.line());
    if let Some(group) = &args.node.file.group
        && ledger.was_refused_unsealed()
    {
        log(format_args!(
            "the station accepts only sealed publications on this topic. publish at or below the group {group:?}"
        ));
    }
    if ledger.no_subscriber.get() > 0 {
        log("some publications had no subscriber. to receive them, start tidings sub first");
    }
    if let Some(advice) = ledger.advice_for_jobs() {
        log(advice);
    }
    result.and(synced).map(|()| ledger.exit())
}

fn check(args: &PubArgs) -> Result<(), Failure> {
    let refuse = |why: &str| Failure::usage(format!("cannot publish to {:?}: {why}", args.topic));
    topic::check_topic(&args.topic).map_err(|fault| {
        refuse(&format!(
            "{fault}. a topic is 1 to 16 segments joined by /, without *"
        ))
    })?;
    if topic::is_system(&args.topic) {
        return Err(refuse(node::SYSTEM_TOPIC));
    }
    if args.ttl.is_some_and(|ttl| ttl > Duration::from_secs(3600)) {
        return Err(refuse("--ttl is over one hour. choose a shorter one"));
    }
    Ok(())
}

/// Turns records into publications.
struct Sender<'a> {
    args: &'a PubArgs,
    realm: RealmId,
    ledger: &'a Ledger,
    in_flight: InFlight<'a>,
    node: &'a Node,
    has_outbox: bool,
    /// The earliest time at which `--rate` allows the next publication.
    next_send: Instant,
    /// The line of the record that is being sent.
    current_line: Option<u64>,
    /// The line of the next record, if that has been read.
    following_line: Option<u64>,
}

impl Sender<'_> {
    async fn publish_all(&mut self, input: &mut Input) -> Result<(), Failure> {
        loop {
            let batch = tokio::select! {
                batch = input.next() => batch?,
                // Keeps the progress display current while the input is idle.
                true = self.in_flight.settle_next() => continue,
            };
            let Some(batch) = batch else { return Ok(()) };
            // With `--rate`, a record is due only when its turn comes.
            let given_at = batch.given_at.filter(|_| self.args.interval.is_none());
            let mut records = batch.records.into_iter().peekable();
            while let Some(Record { line, content }) = records.next() {
                self.current_line = line;
                self.following_line = records.peek().and_then(|it| it.line);
                // Signals and progress need a turn even if nothing blocks.
                tokio::task::consume_budget().await;
                self.publish(content, given_at).await?;
            }
            self.current_line = None;
        }
    }

    async fn publish(&mut self, content: Content, given_at: Option<Now>) -> Result<(), Failure> {
        let (realm, topic) = (self.realm, self.args.topic.as_str());
        let mut invalid = None;
        let mut request = match content {
            Content::Text(text) => Publish::raw(realm, topic, payload::text(&text)),
            Content::Bytes(bytes) => Publish::raw(realm, topic, payload::bytes(&bytes)),
            Content::Clearing => clearing_in(self.node, realm, topic),
            Content::Json(Ok(payload)) => Publish::raw(realm, topic, payload),
            Content::Json(Err(fault)) => {
                let why = format!("the wire cannot carry it ({fault})");
                return self.reject(&why, "simplify the value");
            }
            Content::Refused { why, next_step } => return self.reject(&why, next_step),
            Content::Invalid { why, bytes: None } => return self.reject(&why, "split it"),
            Content::Invalid {
                why,
                bytes: Some(bytes),
            } => {
                if self.args.on_invalid != OnInvalid::Bytes {
                    return self.reject(
                        &why,
                        "correct it, or use --on-invalid skip or --on-invalid bytes",
                    );
                }
                invalid = Some(why);
                Publish::raw(realm, topic, payload::bytes(&bytes))
            }
        };
        if self.args.one {
            request = request.one();
        }
        self.pace().await;
        if let Some(ttl) = self.args.ttl {
            let now = given_at.unwrap_or_else(|| self.node.poll_client(|_, now| now));
            request = called_at(request.ttl(ttl), now);
        }
        match self.send(request).await {
            Ok(()) => {
                if let Some(why) = invalid {
                    add_one(&self.ledger.sent_as_bytes);
                    self.log_invalid("sent as bytes", &why);
                }
                Ok(())
            }
            Err(Unsent::GaveUp(failure)) => Err(failure),
            Err(Unsent::Refused(error)) => self.handle_refusal(&error),
        }
    }

    async fn send(&mut self, request: Publish) -> Result<(), Unsent> {
        if !self.has_outbox {
            return self.in_flight.send(request, self.current_line).await;
        }
        // A single message has no input that could pause.
        let stored = storing::store(self.node, request, self.current_line.is_some()).await;
        stored.map_err(Unsent::Refused)?;
        add_one(&self.ledger.published);
        Ok(())
    }

    /// Says where to continue, if the run has ended within its input.
    fn log_stop(&self) {
        let first_unsent = match self.in_flight.has_taken_last {
            true => self.following_line,
            false => self.current_line,
        };
        match (first_unsent, self.current_line) {
            (Some(line), _) => log(format_args!(
                "stopped at line {line}: the input from there on was not sent"
            )),
            (None, Some(line)) => log(format_args!(
                "stopped after the record at line {line}: any further input was not sent"
            )),
            (None, None) => {}
        }
    }

    fn handle_refusal(&self, error: &NodeError) -> Result<(), Failure> {
        match (error, self.args.node.epoch_file()) {
            (NodeError::Refused(Refusal::Expired), _) => {
                if self.ledger.add_expired() == 1 {
                    log(format_args!("did not send {}: {error}", self.location()));
                }
                Ok(())
            }
            (NodeError::Refused(Refusal::TooLarge { limit }), _) => self.reject(
                &format!(
                    "it is too large, {} bytes are allowed",
                    count((*limit).into())
                ),
                "split it, or raise max_frame and publication_bytes in the configuration",
            ),
            (
                NodeError::Refused(Refusal::Group { .. } | Refusal::WrongClock)
                | NodeError::Unreachable(_),
                _,
            ) => Err(sealing::no_keys(error)),
            (NodeError::File(_) | NodeError::Refused(Refusal::EpochNotKept { .. }), Some(file))
                if !self.has_outbox =>
            {
                Err(self.failure(&format!(
                    "{} cannot be written. check its folder, or name another file with --epochs",
                    file.display()
                )))
            }
            _ => Err(self.failure(&error.to_string())),
        }
    }

    /// Waits until `--rate` allows the next publication.
    async fn pace(&mut self) {
        let Some(interval) = self.args.interval else {
            return;
        };
        if self.next_send > Instant::now() {
            tokio::time::sleep_until(self.next_send).await;
        }
        let forfeited = self.next_send.elapsed().saturating_sub(MAX_CATCH_UP);
        self.next_send += forfeited + interval;
    }

    /// Skips the current record if `--on-invalid skip` allows that, and fails otherwise.
    fn reject(&self, why: &str, next_step: &str) -> Result<(), Failure> {
        if self.args.on_invalid != OnInvalid::Skip {
            return Err(self.failure(&format!("{why}. {next_step}")));
        }
        add_one(&self.ledger.skipped);
        self.log_invalid("skipped", why);
        Ok(())
    }

    fn log_invalid(&self, action: &str, why: &str) {
        let total = self.ledger.skipped.get() + self.ledger.sent_as_bytes.get();
        if total <= MAX_LOGGED_INVALID {
            log(format_args!("{} {action}: {why}", self.location()));
        } else if total == MAX_LOGGED_INVALID + 1 {
            log("further invalid lines are only counted");
        }
    }

    fn failure(&self, why: &str) -> Failure {
        Failure::usage(format!("cannot publish {}: {why}", self.location()))
    }

    fn location(&self) -> String {
        match (self.current_line, &self.args.message) {
            (Some(line), _) => format!("line {line}"),
            (None, Some(_)) => "the message".to_owned(),
            (None, None) if self.args.clear => "the clearing".to_owned(),
            (None, None) => "the file".to_owned(),
        }
    }
}
