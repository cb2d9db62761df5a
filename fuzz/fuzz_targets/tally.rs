//! Tallies. Checks that:
//!
//! - a payload that is accepted has one encoding, and a stored book survives its own;
//! - in any order of any facts and tallies of a chain, no proof covers a fact that is missing;
//! - a reader that gets all of them reports no loss, and proves all of it.
//!
//! Input: an even byte and then a payload, or an odd byte and then steps of one byte each.

#![no_main]

use std::collections::BTreeSet;

use libfuzzer_sys::fuzz_target;
use tidings::tally::{Book, Checker, Fate, Occasion, Range, Received, Signed, Tally};
use tidings::{NodeId, Notice, WallMs};

const NODE: NodeId = NodeId::new([2; 32]);
const TOPICS: [&str; 3] = ["a/0", "a/1", "b"];

fuzz_target!(|data: &[u8]| match data.split_first() {
    Some((mode, payload)) if mode % 2 == 0 => decode(payload),
    Some((_, script)) => play(&script[..script.len().min(400)]),
    None => {}
});

fn decode(bytes: &[u8]) {
    if let Some(tally) = Tally::decode(bytes) {
        assert_eq!(tally.encode(), bytes);
    }
    if let Some(book) = Book::decode(bytes) {
        let mut stored = Vec::new();
        book.encode(&mut stored);
        assert_eq!(Book::decode(&stored), Some(book));
    }
}

enum Sent {
    /// A topic, a number and a time.
    Fact(&'static str, u64, WallMs),
    Tally(Signed),
}

#[derive(Default)]
struct Reader {
    had: BTreeSet<(&'static str, u64)>,
}

impl Received for Reader {
    fn lacking(&self, _: NodeId, range: &Range) -> Option<(u64, u64)> {
        let topic = TOPICS.into_iter().find(|it| *it == range.topic).unwrap();
        let lacks = |seq: &u64| !self.had.contains(&(topic, *seq));
        let first = (range.first..=range.last).find(lacks)?;
        Some((first, (first..=range.last).take_while(lacks).last()?))
    }

    fn fate(&self, _: NodeId, _: &Range) -> Fate {
        Fate::Missing
    }

    fn publishers(&self) -> Vec<NodeId> {
        Vec::new()
    }
}

/// The first half of the script publishes, and the second half chooses what arrives.
fn play(script: &[u8]) {
    let (publishing, arriving) = script.split_at(script.len() / 2);
    let log = publish(publishing);
    let chosen = arriving
        .iter()
        .map(|byte| (&log[usize::from(byte >> 1) % log.len()], byte & 1 == 1));
    read(&log, chosen);
    let (losses, last) = read(&log, log.iter().map(|sent| (sent, true)));
    assert_eq!(
        (losses, last),
        (0, Some((None, time(publishing.len() + 1))))
    );
}

fn time(step: usize) -> WallMs {
    WallMs::new(1 + step as u64)
}

fn publish(script: &[u8]) -> Vec<Sent> {
    let (mut book, mut log, mut numbers, mut tallies) = (Book::default(), Vec::new(), [0; 3], 0);
    for (step, byte) in [3].iter().chain(script).chain(&[3]).enumerate() {
        let (at, now) = (usize::from(byte % 4), time(step));
        if let Some(topic) = TOPICS.get(at) {
            numbers[at] += 1;
            let (topic, seq) = (*topic, numbers[at]);
            book.add(Range {
                topic: topic.into(),
                epoch: 5,
                first: seq,
                last: seq,
            });
            log.push(Sent::Fact(topic, seq, now));
            continue;
        }
        let occasion = Occasion {
            now,
            every: 1,
            oldest: None,
            has_signed: false,
            is_held: false,
            is_closing: byte & 4 != 0,
        };
        for payload in book.cut(&occasion, (9, tallies + 1)) {
            tallies += 1;
            let tally = Tally::decode(&payload).unwrap();
            log.push(Sent::Tally(Signed {
                publisher: NODE,
                id: (9, tallies),
                date: now,
                tally,
            }));
        }
    }
    log
}

/// Each arrival says whether a review follows it. Returns the number of losses, and the last proof.
fn read<'a>(
    log: &[Sent],
    arrivals: impl Iterator<Item = (&'a Sent, bool)>,
) -> (usize, Option<(Option<WallMs>, WallMs)>) {
    let (mut checker, mut reader) = (Checker::new("a/*", 1), Reader::default());
    let (mut losses, mut last) = (0, None);
    for (sent, reviews) in arrivals {
        match sent {
            Sent::Fact(topic, seq, _) => {
                reader.had.insert((topic, *seq));
                checker.handle_fact(NODE, &reader);
            }
            Sent::Tally(signed) => checker.handle_tally(signed, &reader),
        }
        if reviews {
            checker.review(false, None);
        }
        while let Some(notice) = checker.poll(&reader) {
            losses += usize::from(notice.is_loss());
            let Notice::Tally { proof } = notice else {
                continue;
            };
            last = Some((proof.from, proof.until));
            for sent in log {
                if let Sent::Fact(topic, seq, at) = *sent
                    && topic != "b"
                    && proof.from < Some(at)
                    && at < proof.until
                {
                    assert!(
                        reader.had.contains(&(topic, seq)),
                        "{proof:?} lacks {topic} {seq}"
                    );
                }
            }
        }
    }
    (losses, last)
}
