//! What an outbox's sender asks of its store while a station refuses it or is silent. The simulator
//! checks that the facts arrive.

mod progress;
mod slow_links;

use std::collections::BTreeMap;
use std::ops::Range;
use std::task::Waker;

use tidings::code::PublishRefusal::{DedupFull, NotAllowed, NotPermitted, TopicsFull};
use tidings::outbox::{Answer, Cause, Queue, Request, Row, Sender, Signature, Unsendable, admit};
use tidings::{Duration, Publish, StationConfig, WallMs};
use tidings_sim::{FrameKind, Net, Script, ScriptedStation};

use crate::common::{TOPIC, base_config, open, realm, secs, signer};

const OTHER_TOPIC: &str = "other";
/// The index of the second queue's first row. The first queue never reaches it.
const OTHER: u64 = 1 << 32;

/// A sender, and a store with two queues whose rows follow from their indices.
struct Outbox {
    net: Net,
    sender: Sender,
    rows: Range<u64>,
    other_rows: Range<u64>,
    rows_per_epoch: u64,
    /// The length of each payload in the first queue. With 0, a payload is the row's index.
    length: usize,
    /// How far the node's clock is ahead of the station's.
    ahead_ms: u64,
    stored_at: WallMs,
    ttl_ms: Option<u32>,
    set_aside: Vec<Unsendable>,
    /// A commit with more signatures fails.
    room: usize,
    signatures: BTreeMap<u64, Vec<Signature>>,
    silent_until: WallMs,
    cuts: u8,
    /// Whether another process holds the lock, and whether this one does.
    is_locked_out: bool,
    has_lock: bool,
    loads: Vec<Range<u64>>,
    causes: Vec<Cause>,
}

impl Outbox {
    fn new(rows: u64, script: Script) -> Self {
        let mut net = Net::new(1);
        let config = || StationConfig::new(signer(100)).allow_local(true);
        let station = ScriptedStation::new(config, net.now());
        net.scripted_station(station.unwrap());
        net.at_scripted(0).set_script(script);
        Self::in_net(rows, net)
    }

    /// Adds the outbox's client to a net with one station.
    fn in_net(rows: u64, mut net: Net) -> Self {
        let config = base_config(signer(1)).resend_for(secs(300));
        net.client(config, &[0]);
        Self {
            sender: Sender::new(net.now()),
            net,
            rows: 0..rows,
            other_rows: OTHER..OTHER,
            rows_per_epoch: rows,
            length: 0,
            ahead_ms: 0,
            stored_at: WallMs::new(0),
            ttl_ms: None,
            set_aside: Vec::new(),
            room: usize::MAX,
            signatures: BTreeMap::new(),
            silent_until: WallMs::new(0),
            cuts: 0,
            is_locked_out: false,
            has_lock: false,
            loads: Vec::new(),
            causes: Vec::new(),
        }
    }

    fn run_for(&mut self, seconds: u64) {
        for _ in 0..seconds * 4 {
            let mut now = self.net.now();
            now.wall = now.wall.saturating_add(self.ahead_ms);
            self.sender.drive(self.net.at(0), now, Waker::noop());
            while let Some(request) = self.sender.poll_request() {
                let answer = self.serve(request);
                self.sender.handle_answer(answer);
                self.sender.drive(self.net.at(0), now, Waker::noop());
            }
            self.net.run_for(Duration::from_millis(250));
        }
    }

    fn serve(&mut self, request: Request) -> Answer {
        self.has_lock = !self.is_locked_out && !matches!(request, Request::Unlock);
        match request {
            Request::Find(_) if self.is_locked_out => Answer::Locked,
            Request::Tally => unreachable!("this outbox makes no tallies"),
            Request::Find(1) if !self.other_rows.is_empty() => Answer::Found(Some(Queue {
                id: 1,
                realm: realm(),
                topic: OTHER_TOPIC.to_owned(),
                rows: self.other_rows.clone(),
                silent_until: WallMs::new(0),
                cuts: 0,
            })),
            Request::Find(0) if self.rows.is_empty() => self.serve(Request::Find(1)),
            Request::Find(from) => Answer::Found((from == 0).then(|| Queue {
                id: 0,
                realm: realm(),
                topic: TOPIC.to_owned(),
                rows: self.rows.clone(),
                silent_until: self.silent_until,
                cuts: self.cuts,
            })),
            Request::Load(mut load) => {
                let fitting = load.bytes.div_ceil(self.length.max(1)) as u64;
                load.rows.end = load.rows.end.min(load.rows.start + fitting);
                self.loads.push(load.rows.clone());
                Answer::Loaded(load.rows.map(|index| Some(self.row(index))).collect())
            }
            Request::Commit(commit) if commit.signatures.len() > self.room => Answer::Failed,
            Request::Commit(commit) => {
                let signatures = commit.signatures.into_iter();
                self.signatures
                    .extend(signatures.map(|((_, index), all)| (index, all)));
                if let Some(&start) = commit.removed.get(&0) {
                    (self.rows.start, self.cuts) = (start, 0);
                }
                self.other_rows.start = *commit.removed.get(&1).unwrap_or(&self.other_rows.start);
                self.set_aside
                    .extend(commit.set_aside.iter().map(|it| it.reason));
                for held in commit.held {
                    (self.silent_until, self.cuts) = (held.silent_until, held.cuts);
                    self.causes.push(held.cause);
                }
                Answer::Done
            }
            Request::Unlock => Answer::Done,
        }
    }

    fn row(&mut self, index: u64) -> Row {
        let request = match self.length {
            1.. if index < OTHER => Publish::new(realm(), TOPIC, &"x".repeat(self.length)),
            _ => Publish::new(realm(), TOPIC, &index),
        };
        let request = request.unwrap();
        Row {
            epoch: (1 << 40) + index / self.rows_per_epoch,
            seq: index % self.rows_per_epoch + 1,
            stored_at: self.stored_at,
            ttl_ms: self.ttl_ms,
            group_len: 0,
            payload: admit(self.net.at(0), &request)
                .unwrap()
                .payload
                .to_vec()
                .into(),
            signatures: self.signatures.get(&index).cloned().unwrap_or_default(),
            queue_signed_at: WallMs::new(0),
        }
    }
}

#[test]
fn a_silent_station_gets_only_what_the_slowest_link_carries_in_a_minute() {
    let mut outbox = Outbox::new(10_000_000, Script::default().withhold(FrameKind::Published));
    outbox.run_for(3);
    let loaded = outbox.loads.last().unwrap().end;
    assert!((128..=256).contains(&loaded), "{loaded} rows");
}

#[test]
fn a_station_that_puts_off_a_backlog_leaves_one_window_of_it_in_memory() {
    let mut outbox = Outbox::new(
        10_000_000,
        Script::default().refuse_publications(TopicsFull),
    );
    outbox.run_for(20);
    assert!(outbox.loads.last().unwrap().end <= 2048);
    assert!(!outbox.sender.is_sending());
}

#[test]
fn a_disk_that_takes_few_signatures_gets_a_smaller_window() {
    let mut outbox = Outbox::new(5000, Script::default().withhold(FrameKind::Published));
    outbox.room = 40;
    outbox.run_for(5);
    assert!((10..=40).contains(&outbox.signatures.len()));
}

#[test]
fn a_later_epoch_waits_for_the_answers_to_rows_that_are_already_under_way() {
    let mut outbox = Outbox::new(3, Script::default().withhold(FrameKind::Published));
    outbox.run_for(1);
    outbox.rows.end = 9;
    outbox.sender.handle_stored();
    outbox.run_for(3);
    assert!(outbox.signatures.into_keys().eq(0..3));
}

#[test]
fn a_refused_topic_probes_with_its_oldest_row_and_reports_its_cause_once() {
    let mut outbox = Outbox::new(50, Script::default().refuse_publications(NotPermitted));
    outbox.run_for(120);
    let (first, probes) = outbox.loads.split_first().unwrap();
    assert!(*first == (0..50) && probes.iter().all(|probe| *probe == (0..1)));
    assert!((15..25).contains(&probes.len()), "{} probes", probes.len());
    assert_eq!(
        (outbox.rows.start, &*outbox.causes),
        (0, &[Cause::Refused(NotPermitted)][..])
    );
    // No station has these signatures, so none delays a new one.
    assert!(outbox.signatures.values().all(Vec::is_empty));
}

impl Outbox {
    fn loads_within(&mut self, seconds: u64) -> usize {
        self.loads.clear();
        self.run_for(seconds);
        self.loads.len()
    }
}

#[test]
fn a_topic_that_was_denied_for_ten_minutes_probes_every_five_and_on_a_new_link() {
    for reason in [NotAllowed, NotPermitted] {
        let mut outbox = Outbox::new(50, Script::default().refuse_publications(reason));
        outbox.run_for(500);
        assert!(outbox.loads_within(90) >= 10);
        outbox.run_for(30);
        assert_eq!(outbox.loads_within(30 * 60 + 10), 6);
        outbox.net.cut(0, 0);
        assert_eq!(outbox.loads_within(20), 1);
    }
}

#[test]
fn a_denial_outlasts_the_rows_that_expire_but_not_one_that_is_accepted() {
    let mut outbox = Outbox::new(50, Script::default().refuse_publications(NotAllowed));
    outbox.run_for(620);
    outbox.rows.start += 1;
    assert!(outbox.loads_within(10 * 60) <= 3);

    outbox.net.at_scripted(0).set_script(Script::default());
    let reader = outbox.net.client(base_config(signer(2)), &[0]);
    let now = outbox.net.now();
    outbox.net.at(reader).subscribe(now, open()).unwrap();
    outbox.run_for(310);
    assert!(outbox.rows.is_empty());

    let refusal = Script::default().refuse_publications(NotAllowed);
    outbox.net.at_scripted(0).set_script(refusal);
    outbox.rows.end += 1;
    outbox.sender.handle_stored();
    assert!(outbox.loads_within(60) >= 7);
}

#[test]
fn a_topic_is_silent_after_dedup_full_until_all_that_it_has_sent_has_expired() {
    let mut outbox = Outbox::new(3, Script::default().withhold(FrameKind::Published));
    outbox.run_for(2);
    let refusal = Script::default().refuse_publications(DedupFull);
    outbox.net.at_scripted(0).set_script(refusal);
    outbox.net.cut(0, 0);
    outbox.run_for(10);
    assert_eq!(outbox.causes, [Cause::Refused(DedupFull)]);

    // The silence is in the store, so it binds the next process too.
    outbox.sender = Sender::new(outbox.net.now());
    outbox.loads.clear();
    outbox.run_for(19 * 60);
    assert_eq!(outbox.loads, []);
    outbox.run_for(60);
    assert_eq!(outbox.signatures[&0].len(), 1);
    assert_eq!(outbox.loads.first(), Some(&(0..3)));
}

#[test]
fn a_row_is_set_aside_if_the_clock_has_gone_back_by_more_than_its_ttl() {
    for (back_ms, set_aside) in [(50_000, &[][..]), (70_000, &[Unsendable::Expired])] {
        let mut outbox = Outbox::new(1, Script::default().withhold(FrameKind::Published));
        outbox.stored_at = outbox.net.now().wall.saturating_add(back_ms);
        outbox.ttl_ms = Some(60_000);
        outbox.run_for(2);
        assert_eq!(outbox.set_aside, set_aside);
        assert_eq!(outbox.signatures.len(), 1 - set_aside.len());
    }
}
