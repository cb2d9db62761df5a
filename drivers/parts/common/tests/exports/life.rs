//! Publishers that keep the core's books, and the export of an honest station.

use serde_json::{Value, json};
use tidings::crypto::SecretKey;
use tidings::record::{Record, RecordDraft, RecordKey, Statement, Subject, TermDraft, key_id};
use tidings::tally::{self, Book, Occasion, Range, Signed, Tally};
use tidings::wire::{Body, Draft};
use tidings::{NodeId, Notice, RealmId, WallMs};
use tidings_json::internal::Fault;
use tidings_json::{Lookups, Report, Verifier, VerifyError};

pub(crate) const MINUTE: u64 = 60_000;
pub(crate) const DAY: u64 = 1440 * MINUTE;
pub(crate) const EVERY: u64 = 15 * MINUTE;
pub(crate) const START: WallMs = WallMs::new(1_790_000_000_000);
const REALM_SEED: u8 = 200;

fn key(seed: u8) -> SecretKey {
    SecretKey::from_seed([seed; 32])
}

pub(crate) fn id(seed: u8) -> NodeId {
    key(seed).node_id()
}

fn realm() -> RealmId {
    RealmId::of_name("demo")
}

#[derive(Clone, Debug)]
pub(crate) struct Line {
    pub(crate) text: String,
    pub(crate) date: WallMs,
    pub(crate) publisher: NodeId,
    /// The time at which its outbox was created.
    pub(crate) outbox: WallMs,
    pub(crate) content: Content,
}

#[derive(Clone, Debug)]
pub(crate) enum Content {
    Fact(Range),
    Tally(Signed),
}

#[derive(Clone)]
pub(crate) struct Outbox {
    pub(crate) seed: u8,
    created: WallMs,
    book: Book,
    /// The topic and the epoch of its present run, and the numbers that this has used.
    topic: &'static str,
    epoch: u64,
    facts: u64,
    tallies: u64,
}

/// Each event takes a second.
pub(crate) struct Life {
    pub(crate) now: WallMs,
    pub(crate) lines: Vec<Line>,
}

impl Life {
    pub(crate) fn new() -> Self {
        Self {
            now: START,
            lines: Vec::new(),
        }
    }

    pub(crate) fn wait(&mut self, millis: u64) -> WallMs {
        self.now = self.now.saturating_add(millis);
        self.now
    }

    pub(crate) fn outbox(&mut self, seed: u8) -> Outbox {
        let created = self.wait(1000);
        Outbox {
            seed,
            created,
            book: Book::default(),
            topic: "demo/a",
            epoch: created.as_millis() * 1000,
            facts: 0,
            tallies: 0,
        }
    }

    /// A tally, these facts and a closing tally.
    pub(crate) fn run(&mut self, outbox: &mut Outbox, facts: u64) {
        self.open(outbox, "demo/a");
        self.send(outbox, facts);
        self.close(outbox);
    }

    /// The first run of a new outbox.
    pub(crate) fn deploy(&mut self, seed: u8, facts: u64) -> Outbox {
        let mut outbox = self.outbox(seed);
        self.run(&mut outbox, facts);
        outbox
    }

    /// One fact that no tally will list.
    pub(crate) fn bypass(&mut self, seed: u8, topic: &'static str) {
        let mut outbox = Outbox {
            topic,
            ..self.outbox(seed)
        };
        self.send(&mut outbox, 1);
    }

    pub(crate) fn open(&mut self, outbox: &mut Outbox, topic: &'static str) {
        outbox.epoch = outbox.book.new_epoch(self.now);
        (outbox.topic, outbox.facts, outbox.tallies) = (topic, 0, 0);
        self.tally(outbox);
    }

    pub(crate) fn send(&mut self, outbox: &mut Outbox, facts: u64) {
        for _ in 0..facts {
            self.wait(1000);
            outbox.facts += 1;
            let (topic, epoch, seq) = (outbox.topic, outbox.epoch, outbox.facts);
            let range = Range {
                topic: topic.into(),
                epoch,
                first: seq,
                last: seq,
            };
            let line = json!({
                "topic": topic, "epoch": epoch, "seq": seq, "published_at": self.now.as_millis(),
                "payload_type": "text", "payload": "a", "realm": realm().to_string(),
                "form": "tidings-signed-v1", "signed": self.sign(outbox, topic, seq, b"\x61a"),
            });
            outbox.book.add(range.clone());
            self.push(outbox, line, Content::Fact(range));
        }
    }

    pub(crate) fn tally(&mut self, outbox: &mut Outbox) {
        self.cut(outbox, false);
    }

    pub(crate) fn close(&mut self, outbox: &mut Outbox) {
        self.cut(outbox, true);
    }

    fn cut(&mut self, outbox: &mut Outbox, is_closing: bool) {
        let occasion = Occasion {
            now: self.wait(1000),
            every: EVERY,
            oldest: None,
            has_signed: false,
            is_held: false,
            is_closing,
        };
        outbox.tallies += 1;
        outbox.book.handle_opened();
        let (publisher, id) = (id(outbox.seed), (outbox.epoch, outbox.tallies));
        let [payload] = outbox.book.cut(&occasion, id).try_into().unwrap();
        let bytes = self.sign(outbox, &tally::topic(publisher), id.1, &payload);
        let signed = Signed {
            publisher,
            id,
            date: self.now,
            tally: Tally::decode(&payload).unwrap(),
        };
        let line = json!({ "notice": "signed_tally", "tally": bytes });
        self.push(outbox, line, Content::Tally(signed));
    }

    fn sign(&self, outbox: &Outbox, topic: &str, seq: u64, payload: &[u8]) -> String {
        let (key, mut signed) = (key(outbox.seed), Vec::new());
        let draft = Draft {
            realm: realm(),
            topic,
            publisher: key.node_id(),
            epoch: Some(outbox.epoch),
            seq,
            published_at: self.now,
            ttl_ms: None,
            one: false,
            body: Body::Payload(payload),
        };
        draft.sign(&key, &mut signed).unwrap();
        hex(&signed)
    }

    fn push(&mut self, outbox: &Outbox, mut line: Value, content: Content) {
        let publisher = id(outbox.seed);
        line["publisher"] = publisher.to_string().into();
        self.lines.push(Line {
            text: format!("{line}\n"),
            date: self.now,
            publisher,
            outbox: outbox.created,
            content,
        });
    }

    /// The export without the lines at these indices.
    pub(crate) fn without(&self, removed: &[usize]) -> String {
        let kept = (0..self.lines.len()).filter(|at| !removed.contains(at));
        text(kept.map(|at| &self.lines[at]))
    }

    pub(crate) fn export(&self) -> String {
        text(&self.lines)
    }
}

pub(crate) fn text<'a>(lines: impl IntoIterator<Item = &'a Line>) -> String {
    lines.into_iter().map(|line| line.text.as_str()).collect()
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The term of a node that is admitted and revoked in turn, at these times.
pub(crate) fn term(seed: u8, changes: &[WallMs], signed_at: WallMs) -> Record {
    let (node, key) = (id(seed), key(REALM_SEED));
    let mut draft = TermDraft::new(node);
    let statements = [
        Statement::Member { node },
        Statement::Tombstone(Subject::Member(node)),
    ];
    for (statement, at) in statements.into_iter().cycle().zip(changes) {
        // The issuer has renewed a present membership until now.
        if let Some(span) = draft.term.spans.last_mut().filter(|_| draft.term.lasting) {
            span.end = span.end.max(*at);
        }
        let record = RecordDraft::new(realm(), statement, *at);
        draft.reflect(&record.sign(&key).unwrap(), true);
    }
    draft.to_record(realm(), signed_at).sign(&key).unwrap()
}

pub(crate) fn term_line(record: &Record) -> String {
    let node = record.term().unwrap().node.to_string();
    json!({ "notice": "term", "publisher": node, "term": hex(record.as_bytes()) }).to_string()
        + "\n"
}

pub(crate) fn trusting() -> Verifier {
    Verifier::new()
        .any_publisher()
        .trust(realm(), key_id(&key(REALM_SEED)))
}

/// The weakest demand for the first publisher.
pub(crate) fn complete() -> Verifier {
    complete_for(1)
}

/// Every proof of this publisher reaches the demanded time.
pub(crate) fn complete_for(seed: u8) -> Verifier {
    trusting().require(id(seed)).complete_until(START)
}

/// The terms of the stations, and the time up to which those are current.
pub(crate) struct Stations<'a>(pub(crate) &'a [Record], pub(crate) Option<WallMs>);

impl Lookups for Stations<'_> {
    type Error = VerifyError;

    fn terms(&mut self, keys: &[RecordKey]) -> Result<Vec<Record>, VerifyError> {
        Ok(self
            .0
            .iter()
            .filter(|it| keys.contains(&it.key()))
            .cloned()
            .collect())
    }

    fn confirmed_until(&self, _: &Record) -> Option<WallMs> {
        self.1
    }
}

pub(crate) fn verify_online(
    verifier: Verifier,
    text: &str,
    terms: &[Record],
) -> Result<Report, VerifyError> {
    verifier.verify_with(
        text.as_bytes(),
        &mut Stations(terms, Some(WallMs::new(u64::MAX))),
    )
}

/// `passes`, or the kinds of the faults.
pub(crate) fn verdict(verifier: Verifier, text: &str) -> String {
    verdict_online(verifier, text, &[])
}

pub(crate) fn verdict_online(verifier: Verifier, text: &str, terms: &[Record]) -> String {
    let kind = |fault: &Fault| match fault {
        Fault::Loss(Notice::Unproven { reason, .. }) => reason.text(),
        Fault::Loss(other) => other.code().text(),
        Fault::NewOutbox { .. } => "new_outbox",
        Fault::LeftUnproved { .. } => "left_unproved",
        Fault::HeldBack { .. } => "held_back",
        Fault::Overdue { .. } => "overdue",
    };
    match verify_online(verifier, text, terms) {
        Ok(_) => "passes".into(),
        Err(VerifyError::Incomplete { findings, .. }) => {
            Vec::from_iter(findings.faults.iter().map(kind)).join(" ")
        }
        Err(other) => other.to_string(),
    }
}
