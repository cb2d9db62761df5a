//! Plays a scripted station to a subscriber, and checks the lines that the subscriber prints.

use std::ffi::{OsStr, OsString};
use std::io;
use std::net::{Ipv4Addr, TcpListener};
use std::time::Duration;

use serde_json::{Value, json};
use tidings::RunId;
use tidings::crypto::SecretKey;
use tidings::wire::{Event, Frame, Position, ResumeOutcome, Role, Subscribed, Via};
use tidings_common::would_block;

use super::connection::Connection;
use super::facts::{self, Facts, Flaw};
use super::program::Program;
use super::wait::{Case, Checked, wait_for};
use crate::files::keyfile;
use crate::terminal::exit::Failure;

const TOPIC: &str = "conformance/facts";
/// A case fails on one of these notices unless it expects it. All other notices are allowed.
const LOSS_NOTICES: [&str; 5] = ["conflict", "ended", "gap", "lagged", "skipped"];
/// The answers to this many pings take about 10 MB, which is more than socket buffers hold.
const MAX_PINGS: u128 = 200_000;
/// A subscriber that reads nothing for this long is taken to be blocked on its own output.
const STALL: Duration = Duration::from_secs(2);

pub(super) const ALL: &[Case<Rig>] = &[
    ("in_order", in_order),
    ("reordered", reordered),
    ("duplicates", duplicates),
    ("forgeries", forgeries),
    ("out_of_date", out_of_date),
    ("split_frames", split_frames),
    ("missing", missing),
    ("outage", outage),
    ("restart", restart),
    ("slow_reader", slow_reader),
];

fn in_order(rig: &mut Rig) -> Checked {
    let mut link = rig.begin()?;
    rig.send(&mut link, 2..=200)?;
    rig.expect_facts(&mut link, 2..=200)
}

fn reordered(rig: &mut Rig) -> Checked {
    let mut link = rig.begin()?;
    rig.send(&mut link, [3, 2, 6, 5, 4, 7])?;
    rig.expect_facts(&mut link, 2..=7)
}

fn duplicates(rig: &mut Rig) -> Checked {
    let mut link = rig.begin()?;
    rig.send(&mut link, [1, 2, 2, 4, 4, 3, 1, 4, 5])?;
    rig.expect_facts(&mut link, 2..=5)
}

/// A flawed publication is not delivered, and it does not suppress the genuine one.
fn forgeries(rig: &mut Rig) -> Checked {
    use Flaw::*;
    let mut link = rig.begin()?;
    for (seq, flaw) in (2..).zip([Altered, WrongKey, OtherTopic, OtherRealm]) {
        link.queue_event(&rig.facts.flawed(seq, flaw)?);
        rig.send(&mut link, [seq])?;
        rig.expect_facts(&mut link, [seq])?;
    }
    Ok(())
}

fn out_of_date(rig: &mut Rig) -> Checked {
    let mut link = rig.begin()?;
    link.queue_event(&rig.facts.flawed(2, Flaw::Expired)?);
    link.queue_event(&rig.facts.flawed(3, Flaw::NotYetValid)?);
    rig.expect(&mut link, &json!({ "notice": "dropped" }))
}

fn split_frames(rig: &mut Rig) -> Checked {
    let mut link = rig.begin()?;
    for (seq, size) in [(2, 1), (4, 7), (6, 333)] {
        rig.send(&mut link, [seq, seq + 1])?;
        link.connection.trickle(size)?;
        rig.expect_facts(&mut link, [seq, seq + 1])?;
    }
    Ok(())
}

/// The station stays silent, so only the subscriber's timer can release fact 3.
fn missing(rig: &mut Rig) -> Checked {
    let mut link = rig.begin()?;
    rig.send(&mut link, [3])?;
    rig.expect(
        &mut link,
        &json!({ "notice": "skipped", "first": 2, "last": 2 }),
    )?;
    rig.expect_facts(&mut link, [3])?;
    rig.send(&mut link, [2])?;
    rig.expect(&mut link, &json!({ "seq": 2, "late": true }))
}

/// The connection ends inside a frame. The subscriber resumes and loses nothing.
fn outage(rig: &mut Rig) -> Checked {
    let mut link = rig.begin()?;
    rig.send(&mut link, [2])?;
    link.connection.cut()?;
    let mut link = rig.accept(Some(position(1, 1)))?;
    link.confirm(ResumeOutcome::Resumed { count: 2 }, position(1, 3));
    link.offset = 1;
    rig.send(&mut link, 2..=4)?;
    rig.expect_facts(&mut link, 2..=4)
}

/// The station returns without its log, so the subscriber must report a gap.
fn restart(rig: &mut Rig) -> Checked {
    drop(rig.begin()?);
    let mut link = rig.accept(Some(position(1, 1)))?;
    link.confirm(ResumeOutcome::Expired { oldest: 1 }, position(2, 0));
    rig.expect(&mut link, &json!({ "notice": "gap" }))?;
    rig.send(&mut link, [1, 2])?;
    rig.expect_facts(&mut link, [2])
}

/// The station stops reading until the subscriber's writes are partial. No byte may be lost.
fn slow_reader(rig: &mut Rig) -> Checked {
    let mut link = rig.begin()?;
    let connection = &mut link.connection;
    let mut pings = 0;
    while pings < MAX_PINGS
        && wait_for("room", STALL, || Ok(connection.flush()?.then_some(()))).is_ok()
    {
        (pings..pings + 100).for_each(|number| connection.queue_ping(number));
        pings += 100;
    }
    // The subscriber may still be answering the pings in its receive buffer.
    std::thread::sleep(STALL);
    (0..pings).try_for_each(|number| connection.expect_pong(number))?;
    rig.send(&mut link, [2])?;
    rig.expect_facts(&mut link, [2])
}

fn position(run: u8, offset: u64) -> Position {
    let run = RunId::new([run; 8]);
    Position { run, offset }
}

/// A running subscriber, and the station's side of the test.
pub(super) struct Rig {
    program: Program,
    listener: TcpListener,
    key: SecretKey,
    facts: Facts,
    timeout: Duration,
}

impl Rig {
    pub(super) fn new(
        program: &OsStr,
        words: &[OsString],
        timeout: Duration,
    ) -> Result<Self, Failure> {
        let line = words.join(OsStr::new(" "));
        if !["{address}", "{port}"]
            .iter()
            .any(|name| line.to_string_lossy().contains(name))
        {
            return Err(Failure::usage(
                "the program would not find the scripted station. put {address} or {port} in its arguments",
            ));
        }
        let start = || -> io::Result<_> {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
            listener.set_nonblocking(true)?;
            Ok((
                Program::start(program, words, listener.local_addr()?)?,
                listener,
            ))
        };
        let (program, listener) = start().map_err(|error| {
            Failure::usage(format!(
                "cannot start {}: {error}. check its path",
                program.display()
            ))
        })?;
        Ok(Self {
            program,
            listener,
            key: keyfile::throwaway()?,
            facts: Facts::new(keyfile::throwaway()?, TOPIC.to_owned()),
            timeout,
        })
    }

    /// Accepts the first subscription and delivers fact 1.
    fn begin(&mut self) -> Checked<Subscription> {
        let mut link = self.accept(None)?;
        link.confirm(ResumeOutcome::None, position(1, 0));
        self.send(&mut link, [1])?;
        self.expect_facts(&mut link, [1])?;
        Ok(link)
    }

    /// Waits for a connection and its request to subscribe from `resume`.
    fn accept(&mut self, resume: Option<Position>) -> Checked<Subscription> {
        let stream = wait_for("a connection", self.timeout, || {
            match self.listener.accept() {
                Err(error) if would_block(&error) => self.program.check_running().map(|()| None),
                accepted => Ok(Some(accepted?.0)),
            }
        })?;
        let mut connection =
            Connection::open(stream, None, &self.key, Role::Station, 0, self.timeout)?;
        let wanted = (facts::realm(), TOPIC, resume);
        let expected = format!("a subscription to {TOPIC} with the position {resume:?}");
        let id = connection.expect(&expected, |frame| match frame {
            Frame::Subscribe(to) if (to.realm, to.filter, to.resume) == wanted => Some(to.id),
            _ => None,
        })?;
        Ok(Subscription {
            connection,
            id,
            offset: 0,
        })
    }

    fn send(&self, link: &mut Subscription, numbers: impl IntoIterator<Item = u64>) -> Checked {
        for seq in numbers {
            link.queue_event(&self.facts.genuine(seq)?);
        }
        Ok(())
    }

    fn expect_facts(
        &mut self,
        link: &mut Subscription,
        numbers: impl IntoIterator<Item = u64>,
    ) -> Checked {
        let fact = |seq| json!({ "seq": seq, "late": false, "payload": facts::text(seq) });
        numbers
            .into_iter()
            .try_for_each(|seq| self.expect(link, &fact(seq)))
    }

    /// Waits for a line that has all the fields of `wanted`.
    fn expect(&mut self, link: &mut Subscription, wanted: &Value) -> Checked {
        wait_for(&wanted.to_string(), self.timeout, || {
            let Some(line) = self.program.poll_line()? else {
                return link.connection.poll(|_| None);
            };
            let mut fields = wanted.as_object().into_iter().flatten();
            match line["notice"].as_str() {
                _ if fields.all(|(key, value)| line[key] == *value) => Ok(Some(())),
                Some(notice) if !LOSS_NOTICES.contains(&notice) => Ok(None),
                _ => Err(format!("the program printed {:.400}", line.to_string()).into()),
            }
        })
    }
}

/// The station's end of the subscription.
struct Subscription {
    connection: Connection,
    id: u64,
    /// The offset of the last event.
    offset: u64,
}

impl Subscription {
    fn confirm(&mut self, resume: ResumeOutcome, position: Position) {
        let id = self.id;
        self.connection.queue(&Frame::Subscribed(Subscribed {
            id,
            resume,
            position,
        }));
    }

    fn queue_event(&mut self, publication: &[u8]) {
        self.offset += 1;
        self.connection.queue(&Frame::Event(Event {
            id: self.id,
            via: Via::Direct,
            offset: self.offset,
            publication,
        }));
    }
}
