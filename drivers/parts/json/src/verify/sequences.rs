//! Finds missing, repeated and reused sequence numbers in an exported file of messages, so that the
//! verifier notices a message that was left out, or two that conflict.
//!
//! Memory holds only *spans* of consecutive numbers. The digest of each number lies in a file. A
//! span takes space there in extents that double in size, so its index grows with the logarithm of
//! its length.

use std::collections::BTreeMap;
use std::io::{self, Seek, SeekFrom, Write};
use std::ops::Range;

use tempfile::SpooledTempFile;
use tidings::inbound::lane::is_owed_from_one;
use tidings::tally::Demand;
use tidings::wire::Publication;
use tidings::{NodeId, RealmId, WallMs};

use super::digest::Digest;
use super::error::VerifyError;
use super::listed::Listed;
use super::terms::Terms;

/// The digests stay in memory up to this size.
const SPOOL_BYTES: usize = 1 << 20;
/// The most spans in one file. Each sequence has one, and a fact out of order may begin another.
const MAX_SPANS: usize = 1 << 20;
/// The most gaps between the numbers that tallies list. Each missing tally may leave some.
const MAX_GAPS: usize = 1 << 18;

/// The numbers of one publisher, topic and epoch that a file holds without a hole.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SequenceRange {
    /// The realm.
    pub realm: RealmId,
    /// The topic.
    pub topic: String,
    /// The node that signed the facts.
    pub publisher: NodeId,
    /// The start of the publisher's sequence, in Unix microseconds.
    pub epoch: u64,
    /// The lowest number.
    pub first: u64,
    /// The highest number.
    pub last: u64,
    /// Whether `first` is above 1, although the publisher's run began more than five minutes after
    /// the file did. Such a range passes only with [`last`](super::Verifier::last), if its first
    /// fact has a time to live, or if the lower numbers precede the demanded time.
    pub lacks_start: bool,
}

/// How a fact relates to the earlier facts of its sequence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Arrival {
    Highest,
    Late,
    Repeated,
    Unsequenced,
}

pub(super) type SequenceKey = (RealmId, String, NodeId, u64);

/// Numbers that a file should have.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Missing {
    /// The line of the fact that follows them, or of the tally that lists them.
    pub(super) line: u64,
    /// The lowest and the highest.
    pub(super) numbers: (u64, u64),
    pub(super) sequence: SequenceKey,
    pub(super) place: Place,
}

/// Where numbers are missing from their sequence.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Place {
    Start,
    Middle,
    End,
}

impl Missing {
    pub(super) fn into_error(self, terms: &Terms) -> VerifyError {
        let (realm, topic, publisher, _) = self.sequence;
        let numbers = match self.numbers {
            (first, last) if first == last => format!("number {first} is"),
            (first, last) => format!("numbers {first} to {last} are"),
        };
        let of = format!("on {topic:?} from {publisher}");
        let why = match self.place {
            Place::Start => format!(
                "{numbers} missing before it, {of}, although that run began after the file's first fact. if the export began with last values, pass --last, or the option last of a library"
            ),
            Place::Middle => format!("{numbers} missing before it, {of}"),
            Place::End => format!("{numbers} missing, {of}, although this line's tally lists that"),
        };
        VerifyError::Line {
            line: self.line,
            why,
            term: terms.newest(realm, publisher).cloned().map(Box::new),
        }
    }
}

/// Consecutive numbers that appeared in ascending order.
struct Span {
    /// The line of its first number.
    line: u64,
    /// The date of its first number.
    published_at: WallMs,
    /// Whether its first number has a time to live. A replay omits such facts once they expire.
    has_ttl: bool,
    length: u64,
    /// The file offsets of its extents. Extent `n` holds 2^n digests.
    extents: Vec<u64>,
}

#[derive(Default)]
struct Sequence {
    /// The spans by their first number.
    spans: BTreeMap<u64, Span>,
    listed: Listed,
}

pub(super) struct Sequences {
    sequences: BTreeMap<SequenceKey, Sequence>,
    spans: usize,
    gaps: usize,
    digests: Digests,
    /// The time from which the file should have every run from its start.
    began_at: Option<WallMs>,
    /// The earliest date among the facts of each run, on any topic.
    runs: BTreeMap<(RealmId, NodeId, u64), WallMs>,
}

impl Default for Sequences {
    fn default() -> Self {
        Self {
            sequences: BTreeMap::new(),
            spans: 0,
            gaps: 0,
            began_at: None,
            runs: BTreeMap::new(),
            digests: Digests {
                file: SpooledTempFile::new(SPOOL_BYTES),
                end: 0,
            },
        }
    }
}

impl Sequences {
    /// Records the verified publication on `line`.
    pub(super) fn add(
        &mut self,
        line: u64,
        publication: &Publication<'_>,
        digest: &Digest,
    ) -> Result<Arrival, VerifyError> {
        let (seq, published_at) = (publication.seq, publication.published_at);
        // Joined exports may be out of order. A later line counts only with its expiry, because a
        // station may have stored its fact until then.
        let began_at = self.began_at.get_or_insert(published_at);
        *began_at = publication.expires_at().min(*began_at);
        let Some(epoch) = publication.epoch.filter(|_| !publication.one) else {
            return Ok(Arrival::Unsequenced);
        };
        let run = (publication.realm, publication.publisher, epoch);
        let earliest = self.runs.entry(run).or_insert(published_at);
        *earliest = published_at.min(*earliest);
        let key = (
            publication.realm,
            publication.topic.to_owned(),
            publication.publisher,
            epoch,
        );
        let spans = &mut self.sequences.entry(key).or_default().spans;
        let arrival = match spans.range(seq + 1..).next() {
            Some(_) => Arrival::Late,
            None => Arrival::Highest,
        };
        let span = match spans.range_mut(..=seq).next_back() {
            Some((first, span)) if seq - first < span.length => {
                let is_copy = self.digests.merge(span, seq - first, digest);
                return match is_copy.map_err(VerifyError::TemporaryFile)? {
                    true => Ok(Arrival::Repeated),
                    false => Err(VerifyError::at(
                        line,
                        format!(
                            "its publisher also signed an earlier line as number {seq}, with other content"
                        ),
                    )),
                };
            }
            Some((first, span)) if seq - first == span.length => span,
            _ if self.spans == MAX_SPANS => {
                let why = "the file has over a million sequences and facts out of order. verify it in parts, such as by topic";
                return Err(VerifyError::at(line, why));
            }
            _ => {
                self.spans += 1;
                spans.entry(seq).or_insert_with(|| Span {
                    line,
                    published_at,
                    has_ttl: publication.ttl_ms.is_some(),
                    length: 0,
                    extents: Vec::new(),
                })
            }
        };
        let appended = self.digests.append(span, digest);
        appended.map_err(VerifyError::TemporaryFile)?;
        Ok(arrival)
    }

    /// The lowest run of the numbers from `first` to `last` that the file lacks so far.
    pub(super) fn lacking(
        &self,
        key: &SequenceKey,
        mut first: u64,
        last: u64,
    ) -> Option<(u64, u64)> {
        let Some(Sequence { spans, .. }) = self.sequences.get(key) else {
            return Some((first, last));
        };
        let from = spans
            .range(..=first)
            .next_back()
            .map_or(first, |(from, _)| *from);
        for (&start, span) in spans.range(from..=last) {
            if start > first {
                return Some((first, start - 1));
            }
            first = first.max(start + span.length);
        }
        (first <= last).then_some((first, last))
    }

    /// The numbers up to `last` that follow the file's highest of a sequence, unless they precede
    /// the demanded time or the file has nothing of that sequence.
    pub(super) fn lacking_end(&self, key: &SequenceKey, last: u64) -> Option<(u64, u64)> {
        let Sequence { spans, listed } = self.sequences.get(key)?;
        let (first, span) = spans.last_key_value()?;
        let missing = listed.earlier_end.max(first + span.length);
        (missing <= last).then_some((missing, last))
    }

    /// The publisher of each sequence whose topic is `wanted`.
    pub(super) fn publishers(&self, wanted: impl Fn(&str) -> bool) -> impl Iterator<Item = NodeId> {
        let keys = self.sequences.keys();
        keys.filter_map(move |(_, topic, publisher, _)| wanted(topic).then_some(*publisher))
    }

    /// Records that a tally lists these numbers, and whether it precedes the demanded time.
    pub(super) fn mark_listed(
        &mut self,
        key: &SequenceKey,
        numbers: Range<u64>,
        is_earlier: bool,
    ) -> Result<(), VerifyError> {
        let Some(Sequence { listed, .. }) = self.sequences.get_mut(key) else {
            return Ok(());
        };
        if is_earlier {
            listed.earlier_end = listed.earlier_end.max(numbers.end);
        }
        self.gaps -= listed.gaps();
        listed.add(numbers);
        self.gaps += listed.gaps();
        if self.gaps > MAX_GAPS {
            let why = "the file lacks too many tallies. verify it in parts, such as by month";
            return Err(VerifyError::at(0, why));
        }
        Ok(())
    }

    /// Passes on the publisher, the topic and the date of each fact that no tally lists.
    pub(super) fn visit_unlisted(
        &mut self,
        mut visit: impl FnMut(NodeId, &str, WallMs),
    ) -> io::Result<()> {
        for ((_, topic, publisher, _), Sequence { spans, listed }) in &self.sequences {
            for (first, span) in spans {
                for index in (0..span.length).filter(|index| !listed.contains(first + index)) {
                    let date = self.digests.read(span, index)?.published_at();
                    visit(*publisher, topic, date);
                }
            }
        }
        Ok(())
    }

    /// Finds the earliest line that follows a hole, unless that precedes the demanded time.
    pub(super) fn first_hole(&self) -> Option<Missing> {
        let holes = self.sequences.iter().flat_map(|(key, sequence)| {
            let Sequence { spans, listed } = sequence;
            let pairs = spans.iter().zip(spans.iter().skip(1));
            pairs.filter_map(move |((first, span), (next, after))| {
                let missing = first + span.length;
                (missing < *next && listed.earlier_end < *next).then(|| Missing {
                    line: after.line,
                    numbers: (missing, next - 1),
                    sequence: key.clone(),
                    place: Place::Middle,
                })
            })
        });
        holes.min()
    }

    /// Finds the earliest line that follows a lost start. Numbers that may have expired are not
    /// lost, and those before the demanded time do not count.
    pub(super) fn first_lost_start(&self, demand: Demand) -> Option<Missing> {
        let starts = self.sequences.iter().filter_map(|(key, sequence)| {
            let (&lowest, span) = sequence.spans.first_key_value()?;
            let is_earlier =
                sequence.listed.earlier_end >= lowest || demand.starts_after(span.published_at);
            (self.lacks_start(key, lowest) && !span.has_ttl && !is_earlier).then(|| Missing {
                line: span.line,
                numbers: (1, lowest - 1),
                sequence: key.clone(),
                place: Place::Start,
            })
        });
        starts.min()
    }

    /// The range of each sequence. One with holes has several.
    pub(super) fn ranges(&self) -> Vec<SequenceRange> {
        let mut ranges = Vec::<SequenceRange>::with_capacity(self.sequences.len());
        for (key, sequence) in &self.sequences {
            for (index, (&first, span)) in sequence.spans.iter().enumerate() {
                let (is_lowest, last) = (index == 0, first + span.length - 1);
                if let Some(range) = ranges
                    .last_mut()
                    .filter(|it| !is_lowest && it.last + 1 == first)
                {
                    range.last = last;
                    continue;
                }
                let (realm, topic, publisher, epoch) = key.clone();
                ranges.push(SequenceRange {
                    realm,
                    topic,
                    publisher,
                    epoch,
                    first,
                    last,
                    lacks_start: is_lowest && self.lacks_start(key, first),
                });
            }
        }
        ranges
    }

    /// Whether the file should have the numbers below `lowest`. An epoch can be ahead of its
    /// publisher's clock, so a run has begun by its earliest date at the latest.
    fn lacks_start(&self, (realm, _, publisher, epoch): &SequenceKey, lowest: u64) -> bool {
        let earliest = self.runs.get(&(*realm, *publisher, *epoch)).copied();
        lowest > 1 && is_owed_from_one(*epoch, earliest, self.began_at.unwrap_or_default())
    }
}

/// The digests of all spans.
struct Digests {
    file: SpooledTempFile,
    /// The end of the last extent.
    end: u64,
}

impl Digests {
    fn append(&mut self, span: &mut Span, digest: &Digest) -> io::Result<()> {
        let index = span.length;
        span.length += 1;
        if span.length.is_power_of_two() {
            span.extents.push(self.end);
            self.end += span.length * Digest::BYTES as u64;
        }
        self.seek(span, index)?;
        self.file.write_all(&digest.to_bytes())
    }

    /// Returns whether `digest` is a copy of the stored one. Of two twins, the earlier stays, so
    /// that the date of a fact does not depend on the order of the lines.
    fn merge(&mut self, span: &Span, index: u64, digest: &Digest) -> io::Result<bool> {
        let stored = self.read(span, index)?;
        let is_copy = digest.is_copy_of(&stored);
        if is_copy && digest.published_at() < stored.published_at() {
            self.seek(span, index)?;
            self.file.write_all(&digest.to_bytes())?;
        }
        Ok(is_copy)
    }

    fn read(&mut self, span: &Span, index: u64) -> io::Result<Digest> {
        self.seek(span, index)?;
        Digest::read(&mut self.file)
    }

    fn seek(&mut self, span: &Span, index: u64) -> io::Result<()> {
        let extent = (index + 1).ilog2();
        let place = index + 1 - (1 << extent);
        let offset = span.extents[extent as usize] + place * Digest::BYTES as u64;
        self.file.seek(SeekFrom::Start(offset)).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interleaved_runs_keep_their_digests_when_they_move_to_the_disk() {
        let mut digests = Sequences::default().digests;
        let mut spans = [0, 1, 2].map(|line| Span {
            line,
            published_at: WallMs::new(0),
            has_ttl: false,
            length: 0,
            extents: Vec::new(),
        });
        let digest = |span: &Span, index: u64| {
            let words = (0..10).map(|word| (index * 30 + span.line * 10 + word).to_be_bytes());
            Digest::read(&mut Vec::from_iter(words).as_flattened()).unwrap()
        };
        for index in 0..12_000 {
            for span in &mut spans {
                let digest = digest(span, index);
                digests.append(span, &digest).unwrap();
            }
        }
        assert!(digests.file.is_rolled());
        for span in &spans {
            assert_eq!(span.extents.len(), 14);
            for index in 0..12_000 {
                assert_eq!(digests.read(span, index).unwrap(), digest(span, index));
            }
        }
    }
}
