//! Runs the test vectors in `hub.json`, which check publishing and subscribing inside one process.
//! Each has one topic, and checks what its subscribers receive and what publishers learn about the
//! acknowledgement of their messages.

use std::collections::BTreeMap;
use std::iter;

use serde_json::{Value, json};
use tidings::hub::{
    AckMode, Error, Event, Hub, Mode, NackReason, OnLag, Outcome, PublisherId, RecvError,
    SubscriberId, Topic, TopicOptions, Tracking,
};
use tidings::{Duration, Instant};

use crate::entry::{Fields, Result, ensure, millis, unknown};

pub(crate) fn run(entry: &Value) -> Result<Value> {
    let config = &entry["config"];
    let mut hub: Hub<u64> = Hub::default();
    let mut rig = Rig {
        topic: hub.create("vectors", options(config)?)?,
        subscribers: BTreeMap::new(),
        publishers: Vec::new(),
        now: Instant::ORIGIN,
    };
    for publisher in config.list("publishers")? {
        let timeout = Duration::from_millis(publisher.int("timeout_ms")?);
        let tracking = Tracking::new(config.size("max_in_flight")?, timeout);
        rig.publishers.push(rig.topic.open_publisher(tracking));
    }
    entry.each_step(|step| {
        let mut out = vec![rig.act(step)?];
        let mut settled: Vec<_> = iter::from_fn(|| rig.topic.poll_outcome()).collect();
        settled.sort_by_key(|(id, _)| *id);
        for (id, outcome) in settled {
            out.push(json!({ "settled": id, "as": outcome_name(outcome)? }));
        }
        while let Some(letter) = rig.topic.poll_dead_letter() {
            out.push(json!({ "dead": letter.message.payload, "group": letter.group }));
        }
        step.check("out", out)?;
        step.check("deadline_ms", rig.topic.poll_timeout().map(millis))
    })?;
    let status = rig.topic.status();
    let groups = || status.groups.iter();
    Ok(json!({
        "redelivered": groups().map(|group| group.redelivered).sum::<u64>(),
        "dead_letters": status.dead_letters,
        "late_answers": status.late_answers,
        "published": status.published,
        "in_flight": status.in_flight,
        "depth": groups().map(|group| group.depth).sum::<usize>(),
        "unacked": groups().map(|group| group.unacked).sum::<usize>(),
        "lag": status.lag,
    }))
}

/// Each message has its expected id as payload and as token.
struct Rig<'a> {
    topic: &'a mut Topic<u64>,
    subscribers: BTreeMap<String, SubscriberId>,
    publishers: Vec<PublisherId>,
    now: Instant,
}

impl Rig<'_> {
    fn act(&mut self, step: &Value) -> Result<Value> {
        let who = step
            .text("who")
            .ok()
            .and_then(|name| self.subscribers.get(name));
        let who = who.copied().ok_or("no such subscriber");
        let mut result = Ok(());
        match step.text("do")? {
            "subscribe" => {
                let name = step.text("who")?.to_owned();
                let added = match step.has("group") {
                    true => self.topic.join(step.text("group")?),
                    false => self.topic.subscribe(),
                };
                result = added.map(|id| _ = self.subscribers.insert(name, id));
            }
            "publish" => return self.publish(step.optional_int("publisher")?),
            "recv" => return self.recv(who?),
            "ack" => result = self.topic.ack(who?, step.int("id")?),
            "nack" => result = self.topic.nack(self.now, who?, step.int("id")?, ""),
            "reject" => result = self.topic.reject(who?, step.int("id")?, ""),
            "leave" => self.topic.unsubscribe(who?),
            "wait" => {
                self.now = self
                    .now
                    .saturating_add(Duration::from_millis(step.int("ms")?));
                self.topic.handle_timeout(self.now);
            }
            "close" => self.topic.close(),
            other => return unknown("step", other),
        }
        result.map_or_else(error_name, |()| Ok("ok".into()))
    }

    fn publish(&mut self, publisher: Option<usize>) -> Result<Value> {
        let next = self.topic.status().published + 1;
        let result = match publisher {
            Some(index) => {
                let by = *self.publishers.get(index).ok_or("no such publisher")?;
                self.topic
                    .publish_tracked(self.now, by, next as usize, next)
            }
            None => self.topic.publish(next),
        };
        match result {
            Ok(id) => Ok(json!({ "id": id })),
            Err(refused) => error_name(refused.reason),
        }
    }

    fn recv(&mut self, who: SubscriberId) -> Result<Value> {
        Ok(match self.topic.recv(who) {
            Ok(Event::Message(got)) => {
                ensure!(got.id == got.payload, "a message has another's payload");
                json!({ "message": got.id, "attempt": got.attempt, "tracked": got.tracked })
            }
            Ok(Event::Lagged { first, missed }) => json!({ "lagged": missed, "first": first }),
            Err(RecvError::Empty) => "empty".into(),
            Err(RecvError::Closed) => "closed".into(),
            other => return unknown("event", other),
        })
    }
}

fn options(config: &Value) -> Result<TopicOptions> {
    let mode = match config.text("mode")? {
        "balanced" => Mode::Balanced,
        "broadcast" => Mode::Broadcast,
        "mixed" => Mode::Mixed,
        other => return unknown("mode", other),
    };
    let mut options = TopicOptions::new(mode).capacity(config.size("capacity")?);
    options.on_lag = match config.text("on_lag")? {
        "drop_oldest" => OnLag::DropOldest,
        "disconnect" => OnLag::Disconnect,
        other => return unknown("lag policy", other),
    };
    options.ack_mode = match config.text("ack_mode") {
        Ok("first") => AckMode::First,
        Ok("all") => AckMode::All,
        _ => AckMode::AtLeast(config.size("ack_mode")?),
    };
    options.redelivery_delay = Duration::from_millis(config.int("delay_ms")?);
    options.max_attempts = config.int("max_attempts")?;
    options.max_unacked = config.size("max_unacked")?;
    Ok(options)
}

fn error_name(error: Error) -> Result<Value> {
    Ok(Value::from(match error {
        Error::Closed => "closed",
        Error::Full => "full",
        Error::MaxInFlight => "max_in_flight",
        Error::NotTracked => "not_tracked",
        Error::BalancedNotSupported | Error::BroadcastNotSupported => "not_supported",
        Error::TooManyGroups => "too_many_groups",
        other => return unknown("error", other),
    }))
}

fn outcome_name(outcome: Outcome) -> Result<&'static str> {
    Ok(match outcome {
        Outcome::Ack => "ack",
        Outcome::Nack(NackReason::NoSubscribers) => "no_subscribers",
        Outcome::Nack(NackReason::Left) => "left",
        Outcome::Nack(NackReason::Lagged) => "lagged",
        Outcome::Nack(NackReason::Failed(_)) => "failed",
        Outcome::Nack(NackReason::Rejected(_)) => "rejected",
        Outcome::TimedOut => "timed_out",
        Outcome::Closed => "closed",
        other => return unknown("outcome", other),
    })
}
