//! Conformance cases that check how a client program signs, dates, numbers and resends its
//! publications. The cases play its station (server).
//!
//! A program may publish by itself or from its standard input, may wait for each answer, and may
//! exit once it has an outcome. So most cases demand one publication, and check any further ones.
//!
//! A slow program must not pass because the station stopped listening. The publication of the last
//! line shows that the program has handled its input, and a `pong` that it has read its answers.
//! A case does not apply to a program that stops short of the last line.
//!
//! A *numbering* is the series of `seq` numbers of one publisher, topic, epoch and route. `tbs` is
//! the signed part of a publication, which stays the same when the program resends it.

use std::time::{Duration, Instant};

use tidings::code::{OutcomeCode, PublishRefusal};
use tidings::wire::capability::RESEND;
use tidings::wire::{
    DEFAULT_MAX_FRAME, Frame, MIN_MAX_FRAME, Published, ResumeOutcome, Route, Subscribed,
};

use crate::connection::{Connection, Requests};
use crate::ledger::{self, Ledger, Sent};
use crate::rig::{LINE_START, Rig, position};
use crate::rules::{Blame, broken};
use crate::wait::{Case, Checked, NotApplicable, wait_for};

/// How long the station waits for further publications. tidings resends within half of it.
const LINGER: Duration = Duration::from_secs(1);
/// How long it waits for publications that a program sends without a pause.
const BURST: Duration = Duration::from_millis(200);
/// How long it waits for a program that need not reconnect.
const RETURN: Duration = Duration::from_secs(3);
/// The time between two lines whose dates are compared.
const PAUSE: Duration = Duration::from_secs(3);
/// Their dates differ by at least this much, even on a clock that counts whole seconds.
const MIN_ADVANCE_MS: i64 = 1_000;
/// A publisher may add this much to its first epoch, in µs.
const EPOCH_JITTER: u64 = 1_000_000;
/// More than any case offers. Further publications of a program do not prolong a wait for a line.
const MAX_LINES: usize = 300;
const NO_LINES: NotApplicable = NotApplicable("the program does not publish all its input");

pub const ALL: &[Case<Rig>] = &[
    ("publish", publish),
    ("resend", resend),
    ("new_epoch", new_epoch),
    ("dates", dates),
    ("many_lines", many_lines),
    ("small_frames", small_frames),
    ("answers", answers),
    ("lost_link", lost_link),
    ("passing_refusal", passing_refusal),
];

/// Every publication arrives whole, signed, dated and numbered without a hole.
fn publish(rig: &mut Rig) -> Checked {
    let mut station = Station::begin(rig)?;
    let first = station.expect(rig)?;
    station.connection.queue_routed(first.id);
    expect_no_repeat(&station.finish(rig)?)?;
    station.require_lines(rig)
}

/// A program that reads its clock only once passes every other case, until stations refuse its
/// publications as expired. The pause begins after one publication has arrived, and ends before the
/// next line is offered, so a slow program only widens the distance between their dates.
fn dates(rig: &mut Rig) -> Checked {
    let mut station = Station::begin(rig)?;
    let first = station.expect(rig)?;
    station.connection.queue_routed(first.id);
    station.gather(rig, PAUSE, Connection::queue_routed)?;
    rig.offer_lines();
    let (later, line) = (station.route_input(rig)?, rig.last_line());
    let Some(last) = later.iter().find(|it| ledger::contains(&it.tbs, &line)) else {
        return Err(NO_LINES.into());
    };
    let date = |sent: &Sent| ledger::open(&rig.facts, &sent.object).map(|it| it.published_at);
    let (advance, pause) = (date(last)?.since(date(&first)?), PAUSE.as_secs());
    match advance < MIN_ADVANCE_MS {
        true => Err(format!("`published_at` advanced by {advance} ms in over {pause} s").into()),
        false => Ok(()),
    }
}

/// The numbers and lengths cross the sizes at which a head of CBOR grows.
fn many_lines(rig: &mut Rig) -> Checked {
    let mut station = Station::begin(rig)?;
    for length in (1..=260).map(|line| line % 100 + 1) {
        rig.program.offer_line(&"x".repeat(length));
    }
    for line in ["é€😀", &"x".repeat(255), &"x".repeat(256)] {
        rig.program.offer_line(line);
    }
    let first = station.expect(rig)?;
    station.connection.queue_routed(first.id);
    rig.offer_lines();
    expect_no_repeat(&station.route_input(rig)?)?;
    match station.ledger.has_text(&rig.last_line()) {
        true => Ok(()),
        false => Err(NO_LINES.into()),
    }
}

/// The lines grow beyond the station's `max_frame`. The connection checks each frame's length.
/// A program may give up a line that does not fit, and may then exit.
fn small_frames(rig: &mut Rig) -> Checked {
    rig.offer_lines();
    let mut station = Station::on(rig.connect_with(RESEND, MIN_MAX_FRAME)?);
    station.ledger.allows_holes = true;
    for length in (60..300).step_by(2).chain([2_000]) {
        rig.program.offer_line(&"x".repeat(length));
    }
    rig.offer_lines();
    station.gather_until(
        rig,
        rig.timeout.limit,
        Connection::queue_routed,
        |_, sent| sent.is_some(),
    )?;
    station.route_input(rig)?;
    match station.ledger.has_text(LINE_START) {
        true => station.require_lines(rig),
        false => Err(NO_LINES.into()),
    }
}

/// A final answer neither ends the link, nor frees its number, nor is a reason to send again.
fn answers(rig: &mut Rig) -> Checked {
    for (scene, refusal) in [
        ("no_subscriber", None),
        ("the refusal too_large", Some(PublishRefusal::TooLarge)),
        (
            "the refusal not_the_publisher",
            Some(PublishRefusal::NotThePublisher),
        ),
    ] {
        rig.scene(scene, |rig| {
            let mut station = Station::begin(rig)?;
            // Answers may come in any order.
            for sent in station.expect_burst(rig)?.iter().rev() {
                station.answer(sent.id, refusal);
            }
            let later = station.finish(rig)?;
            // Without `resend`, WIRE.md section 9.2 lets a publisher repeat a refused publication.
            if refusal.is_none() || station.connection.supports(RESEND) {
                expect_no_repeat(&later)?;
            }
            station.require_lines(rig)
        })?;
    }
    Ok(())
}

/// A program that returns after a lost link gives no number to a second publication.
fn lost_link(rig: &mut Rig) -> Checked {
    let mut station = Station::begin(rig)?;
    let first = station.expect(rig)?;
    station.connection.queue_routed(first.id);
    station.rest_of_burst(rig)?;
    let nonce = station.connection.dialler_nonce;
    let resends = station.connection.supports(RESEND);
    let mut ledger = station.close();
    rig.offer_lines();
    if !rig.dials_within(if resends { rig.timeout.limit } else { RETURN }) {
        return Err(NotApplicable("the program does not reconnect").into());
    }
    let mut station = Station::begin(rig)?;
    if station.connection.dialler_nonce == nonce {
        return broken("nonce", "two links used the same handshake nonce");
    }
    ledger.allows_holes = !resends;
    station.ledger = ledger;
    station.finish(rig)?;
    station.require_lines(rig)
}

/// The link ends before any answer. A program that announces `resend` must send the same bytes,
/// before the lines that it gets meanwhile.
fn resend(rig: &mut Rig) -> Checked {
    let mut station = Station::begin(rig)?;
    let unanswered = station.expect_burst(rig)?;
    station.require_resend()?;
    let ledger = station.close();
    let mut station = Station {
        ledger,
        ..Station::begin(rig)?
    };
    station.expect_again(rig, &unanswered)
}

/// After a *passing* (temporary) refusal, a station also refuses the later publications of that
/// numbering, which is called a *fence*. A program that announces `resend` must wait for those
/// answers, and then send them all again in order (WIRE.md section 9.9).
fn passing_refusal(rig: &mut Rig) -> Checked {
    use PublishRefusal::{DedupFull, Draining, WindowFull};
    for refusal in [WindowFull, DedupFull, Draining] {
        rig.scene(&format!("the refusal {}", refusal.text()), |rig| {
            let mut station = Station::begin(rig)?;
            station.require_resend()?;
            let mut refused = station.expect_burst(rig)?;
            station.answer(refused[0].id, Some(refusal));
            if refusal == WindowFull
                && refused[1..]
                    .iter()
                    .any(|it| it.numbering == refused[0].numbering)
            {
                refused.extend(station.settle(rig, |_, _| {})?);
                refused.extend(station.gather(rig, LINGER, |_, _| {})?);
                if refused.iter().any(|sent| sent.is_repeat) {
                    return broken(
                        "fence",
                        "a publication came again while later ones had no answer",
                    );
                }
            }
            for sent in &refused[1..] {
                station.answer(sent.id, Some(refusal));
            }
            // The fence also refuses what was on its way.
            let mut next = station.expect(rig)?;
            let start = Instant::now();
            while !next.is_repeat && !rig.timeout.has_passed(start) {
                station.answer(next.id, Some(refusal));
                refused.push(next);
                next = station.expect(rig)?;
            }
            station.unread = Some(next);
            station.expect_again(rig, &refused)
        })?;
    }
    Ok(())
}

/// The program is killed and started again. It must not give a number to a second publication.
/// Of three quick runs, two begin within one second, which reveals too coarse a clock.
fn new_epoch(rig: &mut Rig) -> Checked {
    let first_of_run = |rig: &mut Rig| -> Checked<_> {
        let mut station = Station::begin(rig)?;
        Ok((
            station.expect(rig)?.object,
            station.connection.dialler_nonce,
        ))
    };
    let start = Instant::now();
    let mut earlier = first_of_run(rig)?;
    let mut epochs = Vec::from_iter(ledger::open(&rig.facts, &earlier.0)?.epoch);
    for _ in 0..2 {
        rig.restart_program()?;
        let later = first_of_run(rig)?;
        if later.1 == earlier.1 {
            return broken("nonce", "two runs used the same handshake nonce");
        }
        compare_runs(rig, &earlier.0, &later.0)?;
        epochs.extend(ledger::open(&rig.facts, &later.0)?.epoch);
        earlier = later;
    }
    let are_whole_seconds = epochs.iter().all(|epoch| epoch.is_multiple_of(1_000_000));
    if are_whole_seconds && start.elapsed() >= Duration::from_secs(1) {
        return Err(
            NotApplicable("the program starts too slowly to test its coarse epochs").into(),
        );
    }
    Ok(())
}

fn compare_runs(rig: &Rig, before: &[u8], after: &[u8]) -> Checked {
    let (before, after) = (
        ledger::open(&rig.facts, before)?,
        ledger::open(&rig.facts, after)?,
    );
    let Some((epoch, next_epoch)) = before.epoch.zip(after.epoch) else {
        return Err(NotApplicable("the program publishes without an epoch").into());
    };
    if after.publisher == before.publisher && next_epoch + EPOCH_JITTER < epoch {
        return Err(format!("the `epoch` fell from {epoch} to {next_epoch}").into());
    }
    // A program with an outbox continues its numbering, and may repeat a publication.
    let reused = (after.topic, next_epoch) == (before.topic, epoch)
        && after.seq <= before.seq
        && after.tbs != before.tbs;
    match reused {
        true => Err(format!(
            "two runs used `seq` {} in the `epoch` {epoch}, so subscribers lose a fact",
            after.seq
        )
        .into()),
        false => Ok(()),
    }
}

fn expect_no_repeat(sent: &[Sent]) -> Checked {
    match sent.iter().find(|sent| sent.is_repeat) {
        Some(sent) => broken("final_answers", format!("`seq` {} came again", sent.seq)),
        None => Ok(()),
    }
}

/// Waits for a publisher's first publication, and leaves it unanswered so that the program stays.
pub(crate) fn establish(rig: &mut Rig) -> Checked<Connection> {
    let mut station = Station::begin(rig)?;
    station.expect(rig).under("signing")?;
    let mut connection = station.connection;
    connection.requests = Requests::Ignore;
    match connection.settle() {
        Err(_) if connection.has_ended() && rig.program.succeeds_within(LINGER) => {
            Err(NotApplicable("the program does not wait for its answers").into())
        }
        settled => settled.under("pong").map(|()| connection),
    }
}

/// Answers the first publications, so that their deadline does not end the link.
pub(crate) fn answered_publisher(rig: &mut Rig) -> Checked<Connection> {
    rig.offer_lines();
    let mut station = Station::on(rig.connect(0)?);
    station.unread = Some(station.expect(rig).under("signing")?);
    station.route_input(rig)?;
    let mut connection = station.connection;
    connection.requests = Requests::Serve;
    match connection.has_ended() {
        true => Err(NotApplicable("the program does not keep its link").into()),
        false => Ok(connection),
    }
}

/// The scripted station's end of a publisher's link.
struct Station {
    connection: Connection,
    ledger: Ledger,
    /// A publication that `poll` returns once more.
    unread: Option<Sent>,
    awaits_pong: bool,
}

/// Answers the publication with this id, or leaves it unanswered.
type Answer = fn(&mut Connection, u64);

enum Request {
    Publish((u64, Route, Vec<u8>)),
    /// The request's id, and whether it has a position.
    Subscribe(u64, bool),
    Unsubscribe,
    Pong,
}

impl Station {
    fn begin(rig: &mut Rig) -> Checked<Self> {
        rig.offer_lines();
        rig.connect_with(RESEND, DEFAULT_MAX_FRAME).map(Self::on)
    }

    fn on(mut connection: Connection) -> Self {
        connection.requests = Requests::Return;
        Self {
            connection,
            ledger: Ledger::default(),
            unread: None,
            awaits_pong: false,
        }
    }

    fn close(self) -> Ledger {
        self.ledger
    }

    fn require_resend(&self) -> Checked {
        match self.connection.supports(RESEND) {
            true => Ok(()),
            false => Err(NotApplicable("the program does not announce resend").into()),
        }
    }

    /// Answers with the refusal, or else with `no_subscriber`.
    fn answer(&mut self, id: u64, reason: Option<PublishRefusal>) {
        use PublishRefusal::{TooLarge, WindowFull};
        self.connection.queue(&Frame::Published(Published {
            id,
            limit: matches!(reason, Some(TooLarge | WindowFull)).then_some(256),
            reason,
            outcome: reason.map_or(OutcomeCode::NoSubscriber, |_| OutcomeCode::Refused),
            subscribers: 0,
        }));
    }

    /// Accepts these publications again. Within a numbering they come in order, and before others.
    fn expect_again(&mut self, rig: &Rig, earlier: &[Sent]) -> Checked {
        let (mut owed, start) = (earlier.to_vec(), Instant::now());
        while !owed.is_empty() {
            let sent = self.expect(rig).context("before all had come again:")?;
            let oldest = owed.iter().position(|it| it.numbering == sent.numbering);
            let is_out_of_turn = oldest.is_some_and(|index| owed.remove(index).tbs != sent.tbs);
            if is_out_of_turn || rig.timeout.has_passed(start) {
                let expected = "expected the oldest unanswered publication again";
                return Err(format!("{expected}, but received `seq` {}", sent.seq).into());
            }
            self.connection.queue_routed(sent.id);
        }
        Ok(())
    }

    /// The first publication, and those that follow without an answer.
    fn expect_burst(&mut self, rig: &Rig) -> Checked<Vec<Sent>> {
        let mut burst = vec![self.expect(rig)?];
        burst.extend(self.rest_of_burst(rig)?);
        Ok(burst)
    }

    /// A program may wait for an answer before its next line, so a silence also ends the burst.
    fn rest_of_burst(&mut self, rig: &Rig) -> Checked<Vec<Sent>> {
        let mut rest = self.gather_lines(rig, LINGER, |_, _| {})?;
        rest.extend(self.gather(rig, BURST, |_, _| {})?);
        Ok(rest)
    }

    /// Accepts publications until the program has read the answers so far, and has published new
    /// lines after that.
    fn finish(&mut self, rig: &mut Rig) -> Checked<Vec<Sent>> {
        // A program may read its link only while it has something to publish.
        self.probe();
        rig.offer_lines();
        let mut all = self.settle(rig, Connection::queue_routed)?;
        rig.offer_lines();
        all.extend(self.route_input(rig)?);
        Ok(all)
    }

    /// Sends a `ping`, unless one is unanswered.
    fn probe(&mut self) {
        if !std::mem::replace(&mut self.awaits_pong, true) {
            self.connection.queue_ping(0);
            self.connection.flush();
        }
    }

    /// The publications that arrive until the program has answered a probe.
    fn settle(&mut self, rig: &Rig, answer: Answer) -> Checked<Vec<Sent>> {
        self.probe();
        let all = self.gather_until(rig, rig.timeout.limit, answer, |it, _| !it.awaits_pong)?;
        match self.awaits_pong && !self.connection.has_ended() {
            true => broken("pong", "the program did not answer a ping"),
            false => Ok(all),
        }
    }

    /// Accepts publications until some time after the last line, if the program publishes lines.
    fn route_input(&mut self, rig: &Rig) -> Checked<Vec<Sent>> {
        let (patience, answer) = (rig.timeout.limit, Connection::queue_routed);
        let mut all = Vec::new();
        if !self.ledger.has_text(LINE_START) {
            all = self.gather(rig, LINGER, answer)?;
        }
        if self.ledger.has_text(LINE_START) {
            all.extend(self.gather_lines(rig, patience, answer)?);
            all.extend(self.gather(rig, LINGER, answer)?);
        }
        Ok(all)
    }

    /// Whether the program publishes its lines, and has stayed without getting to the last one.
    fn owes_lines(&self, rig: &Rig) -> bool {
        self.ledger.has_text(LINE_START)
            && !self.ledger.has_text(&rig.last_line())
            && !self.connection.has_ended()
    }

    fn require_lines(&self, rig: &Rig) -> Checked {
        match self.owes_lines(rig) {
            true => Err(NO_LINES.into()),
            false => Ok(()),
        }
    }

    /// The publications up to that of the last line, or up to a silence as long as `patience`.
    fn gather_lines(
        &mut self,
        rig: &Rig,
        patience: Duration,
        answer: Answer,
    ) -> Checked<Vec<Sent>> {
        let (mut all, last) = (Vec::new(), rig.last_line());
        let mut is_owed = self.owes_lines(rig);
        while is_owed && all.len() < MAX_LINES {
            let next = self.gather_until(rig, patience, answer, |_, sent| sent.is_some())?;
            is_owed = next.iter().any(|sent| !ledger::contains(&sent.tbs, &last));
            all.extend(next);
        }
        Ok(all)
    }

    fn expect(&mut self, rig: &Rig) -> Checked<Sent> {
        wait_for("a whole publication", rig.timeout, || self.poll(rig))
    }

    /// The publications that arrive in this time, or until the program closes the link in order.
    fn gather(&mut self, rig: &Rig, time: Duration, answer: Answer) -> Checked<Vec<Sent>> {
        self.gather_until(rig, time, answer, |_, _| false)
    }

    /// Like [`Self::gather`], but ends early once `is_done`, which gets the latest publication.
    fn gather_until(
        &mut self,
        rig: &Rig,
        time: Duration,
        answer: Answer,
        is_done: fn(&Self, Option<&Sent>) -> bool,
    ) -> Checked<Vec<Sent>> {
        let (mut all, start) = (Vec::new(), Instant::now());
        wait_for(
            "valid publications",
            rig.timeout.saturating_add(time),
            || {
                while start.elapsed() < time && !is_done(self, all.last()) {
                    let sent = match self.poll(rig) {
                        Err(_) if self.connection.has_ended() => break,
                        Ok(None) => return Ok(None),
                        Ok(Some(sent)) => sent,
                        Err(error) => return Err(error),
                    };
                    answer(&mut self.connection, sent.id);
                    all.push(sent);
                }
                Ok(Some(()))
            },
        )?;
        Ok(all)
    }

    /// Returns the next publication. Accepts every subscription.
    fn poll(&mut self, rig: &Rig) -> Checked<Option<Sent>> {
        if self.unread.is_some() {
            return Ok(self.unread.take());
        }
        let request = self.connection.poll(|frame| match frame {
            Frame::Publish(it) => {
                Some(Request::Publish((it.id, it.route, it.publication.to_vec())))
            }
            Frame::Subscribe(to) => Some(Request::Subscribe(to.id, to.resume.is_some())),
            Frame::Unsubscribe(_) => Some(Request::Unsubscribe),
            Frame::Pong(nonce) if self.awaits_pong && *nonce == [0; 16] => Some(Request::Pong),
            _ => None,
        })?;
        match request {
            Some(Request::Publish(frame)) => {
                return self.ledger.check(rig, &self.connection, frame).map(Some);
            }
            Some(Request::Subscribe(id, resumes)) => {
                self.connection.queue(&Frame::Subscribed(Subscribed {
                    id,
                    resume: match resumes {
                        true => ResumeOutcome::Resumed { count: 0 },
                        false => ResumeOutcome::None,
                    },
                    position: position(1, 0),
                }));
            }
            Some(Request::Pong) => self.awaits_pong = false,
            Some(Request::Unsubscribe) | None => {}
        }
        Ok(None)
    }
}
