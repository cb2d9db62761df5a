//! What an outbox's sender asks of its store while a station refuses it or is silent. The simulator
//! checks that the facts arrive.

use std::collections::BTreeMap;
use std::ops::Range;
use std::task::Waker;

use tidings::code::PublishRefusal::{DedupFull, NotPermitted};
use tidings::outbox::{Answer, Cause, Queue, Request, Row, Sender, Signature};
use tidings::sim::{FrameKind, Net, Script, ScriptedStation};
use tidings::{ClientConfig, Duration, StationConfig, WallMs};

use crate::common::{TOPIC, realm, secs, signer};

/// A sender, and a store with one queue whose rows follow from their indices.
struct Outbox {
    net: Net,
    sender: Sender,
    rows: Range<u64>,
    rows_per_epoch: u64,
    /// A commit with more signatures fails.
    room: usize,
    signatures: BTreeMap<u64, Vec<Signature>>,
    silent_until: WallMs,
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
        let config = ClientConfig::new(signer(1)).resend_for(secs(300));
        net.client(config, &[0]);
        Self {
            sender: Sender::new(net.now()),
            net,
            rows: 0..rows,
            rows_per_epoch: rows,
            room: usize::MAX,
            signatures: BTreeMap::new(),
            silent_until: WallMs::new(0),
            loads: Vec::new(),
            causes: Vec::new(),
        }
    }

    fn run_for(&mut self, seconds: u64) {
        for _ in 0..seconds * 4 {
            let now = self.net.now();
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
        match request {
            Request::Tally => unreachable!("this outbox makes no tallies"),
            Request::Find(from) => Answer::Found((from == 0).then(|| Queue {
                id: 0,
                realm: realm(),
                topic: TOPIC.to_owned(),
                rows: self.rows.clone(),
                silent_until: self.silent_until,
            })),
            Request::Load(load) => {
                self.loads.push(load.rows.clone());
                Answer::Loaded(load.rows.map(|index| Some(self.row(index))).collect())
            }
            Request::Commit(commit) if commit.signatures.len() > self.room => Answer::Failed,
            Request::Commit(commit) => {
                let signatures = commit.signatures.into_iter();
                self.signatures
                    .extend(signatures.map(|((_, index), all)| (index, all)));
                self.rows.start = commit.removed.get(&0).copied().unwrap_or(self.rows.start);
                for held in commit.held {
                    self.silent_until = held.silent_until;
                    self.causes.push(held.cause);
                }
                Answer::Done
            }
            Request::Unlock => Answer::Done,
        }
    }

    fn row(&self, index: u64) -> Row {
        Row {
            epoch: (1 << 40) + index / self.rows_per_epoch,
            seq: index % self.rows_per_epoch + 1,
            stored_at: WallMs::new(0),
            ttl_ms: None,
            group_len: 0,
            payload: vec![0].into(),
            signatures: self.signatures.get(&index).cloned().unwrap_or_default(),
        }
    }
}

#[test]
fn a_silent_station_leaves_one_window_of_a_backlog_in_memory() {
    let mut outbox = Outbox::new(10_000_000, Script::default().withhold(FrameKind::Published));
    outbox.run_for(3);
    assert_eq!(outbox.loads, [0..1024, 1024..2048]);
}

#[test]
fn a_disk_that_takes_few_signatures_gets_a_smaller_window() {
    let mut outbox = Outbox::new(5000, Script::default().withhold(FrameKind::Published));
    outbox.room = 40;
    outbox.run_for(5);
    assert!((10..=40).contains(&outbox.signatures.len()));
}

#[test]
fn a_later_epoch_is_not_signed_before_the_earlier_one_has_its_answers() {
    let mut outbox = Outbox::new(9, Script::default().withhold(FrameKind::Published));
    outbox.rows_per_epoch = 3;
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
