//! Assigns each outgoing publication its sequence number, and its *epoch*, the number that tells a
//! publisher's runs apart.
//!
//! Subscribers detect losses and copies by these numbers, so a publisher must neither skip nor
//! reuse one. Each topic counts from 1 within an epoch. `next` only proposes a number, and `commit`
//! uses it up, so a publication that is refused in between leaves no hole.
//!
//! A new epoch is the wall time in microseconds, but always greater than every earlier epoch. At
//! capacity, the least recently used sequence is evicted. Its topic then starts a new epoch.
//! Without a stored epoch, a client may pass its stations' time in place of its own.
//!
//! Processes that share a key could read the same time. Their driver therefore reserves a *block*
//! of epochs near the clock for each of them, and a process takes its new epochs from its block.
//!
//! If the driver stores epochs, an epoch is usable only once it is *kept*, which means stored
//! durably. A restart with a clock that has gone back then cannot reuse it. Until the driver has
//! stored it, `check` refuses the number with `EpochNotKept`.

use alloc::borrow::ToOwned;
use alloc::string::String;

use crate::base::time::WallMs;
use crate::collections::btree::BTreeMap;
use crate::collections::name_map::NameMap;
use crate::{RealmId, Refusal};

/// A block serves until the clock is this many microseconds past its end.
const BLOCK_LIFE: u64 = 1_000_000;
/// Replaces `BLOCK_LIFE` while no epoch of the block has been used, because the driver may have
/// waited for a slow disk when it reserved the block.
const UNUSED_BLOCK_LIFE: u64 = 30_000_000;

/// A realm, and whether the sequences are for anycast.
type Scope = (RealmId, bool);

#[derive(Clone, Copy, Debug)]
struct Sequence {
    epoch: u64,
    last: u64,
    /// The value of `uses` at the latest use.
    used: u64,
}

/// The sequences of one publisher.
#[derive(Debug)]
pub(crate) struct Sequences {
    by_topic: BTreeMap<Scope, NameMap<Sequence>>,
    /// The order of eviction, by the value of `uses`. Publishing does not update this map, so
    /// `evict_oldest` reinserts an entry whose sequence has been used since.
    by_use: BTreeMap<u64, (Scope, String)>,
    uses: u64,
    last_epoch: u64,
    /// The greatest epoch that is stored durably. No later run reuses an epoch up to it.
    kept: u64,
    /// The number of epochs in a block, which ends at `kept`.
    block: Option<u64>,
    capacity: usize,
    has_stored_epoch: bool,
}

/// The position of a publication in its sequence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SequenceNumber {
    pub(crate) epoch: u64,
    pub(crate) seq: u64,
}

impl SequenceNumber {
    /// Fails if the wire cannot represent the epoch.
    pub(crate) fn check(self) -> Result<(), Refusal> {
        match self.epoch < 1 << 53 {
            true => Ok(()),
            false => Err(Refusal::EpochsExhausted),
        }
    }
}

impl Sequences {
    /// With `kept`, only epochs up to that value are usable until [`keep`](Self::keep) raises it.
    pub(crate) fn new(last_epoch: u64, kept: Option<u64>, capacity: usize) -> Self {
        Self {
            by_topic: BTreeMap::new(),
            by_use: BTreeMap::new(),
            uses: 0,
            last_epoch,
            kept: kept.unwrap_or(u64::MAX),
            block: None,
            capacity,
            has_stored_epoch: last_epoch > 0 || kept.is_some(),
        }
    }

    /// Sets the number of epochs in a block. With `Some`, each value passed to [`keep`](Self::keep)
    /// is the last epoch of a block that the driver has reserved.
    pub(crate) fn in_blocks(self, block: Option<u64>) -> Self {
        Self { block, ..self }
    }

    pub(crate) fn last_epoch(&self) -> u64 {
        self.last_epoch
    }

    /// Whether the driver or an outbox remembers the epochs of earlier runs.
    pub(crate) fn has_stored_epoch(&self) -> bool {
        self.has_stored_epoch
    }

    /// Gives each sequence another epoch. No station may have seen the present ones.
    pub(crate) fn replace_epochs(&mut self, mut new_epoch: impl FnMut(u64) -> u64) {
        self.last_epoch = 0;
        for (scope, topic) in self.by_use.values() {
            if let Some(sequence) = self
                .by_topic
                .get_mut(scope)
                .and_then(|it| it.get_mut(topic))
            {
                sequence.epoch = new_epoch(sequence.epoch);
                self.last_epoch = self.last_epoch.max(sequence.epoch);
            }
        }
    }

    /// Makes every new epoch greater than the stored epoch `used`.
    pub(crate) fn skip(&mut self, used: u64) {
        self.has_stored_epoch = true;
        self.last_epoch = self.last_epoch.max(used.min(1 << 53));
    }

    /// Records that `upto` is stored durably.
    pub(crate) fn keep(&mut self, upto: u64) {
        self.kept = self.kept.max(upto);
        if let Some(block) = self.block.filter(|_| upto < 1 << 53) {
            self.skip(upto.saturating_sub(block));
        }
    }

    /// Whether the number's epoch is stored durably, which makes the number usable.
    pub(crate) fn is_kept(&self, number: SequenceNumber) -> bool {
        number.epoch <= self.kept
    }

    /// Fails if the number cannot be used, or not yet.
    pub(crate) fn check(&self, number: SequenceNumber) -> Result<(), Refusal> {
        number.check()?;
        match self.is_kept(number) {
            true => Ok(()),
            false => Err(Refusal::EpochNotKept {
                epoch: number.epoch,
            }),
        }
    }

    /// Like `next`, for a publication that cannot wait for storage. A new epoch is capped at the
    /// stored one. Returns `None` if no stored epoch is unused.
    pub(crate) fn next_kept(
        &self,
        wall: WallMs,
        realm: RealmId,
        topic: &str,
    ) -> Option<SequenceNumber> {
        let number = self.next(wall, realm, topic, false);
        let epoch = number.epoch.min(self.kept);
        let usable = number.seq > 1 || epoch > self.last_epoch;
        let number = SequenceNumber { epoch, ..number };
        (usable && number.check().is_ok()).then_some(number)
    }

    /// The number that the next publication on this topic would get.
    pub(crate) fn next(
        &self,
        wall: WallMs,
        realm: RealmId,
        topic: &str,
        is_anycast: bool,
    ) -> SequenceNumber {
        let topics = self.by_topic.get(&(realm, is_anycast));
        match topics.and_then(|topics| topics.get(topic)) {
            Some(sequence) => SequenceNumber {
                epoch: sequence.epoch,
                seq: sequence.last + 1,
            },
            None => SequenceNumber {
                epoch: self.next_epoch(wall),
                seq: 1,
            },
        }
    }

    /// Gives away a new epoch, for a sequence that is numbered elsewhere.
    pub(crate) fn take_epoch(&mut self, wall: WallMs) -> Result<u64, Refusal> {
        let epoch = self.next_epoch(wall);
        self.check(SequenceNumber { epoch, seq: 1 })?;
        self.last_epoch = epoch;
        Ok(epoch)
    }

    fn next_epoch(&self, wall: WallMs) -> u64 {
        let (clock, next) = (wall.as_millis().saturating_mul(1000), self.last_epoch + 1);
        let is_in_block = self.block.is_some_and(|block| {
            let life = match self.kept.checked_sub(self.last_epoch) {
                Some(left) if left == block => UNUSED_BLOCK_LIFE,
                Some(left) if (1..block).contains(&left) => BLOCK_LIFE,
                _ => return false,
            };
            clock <= self.kept.saturating_add(life)
        });
        if is_in_block { next } else { clock.max(next) }
    }

    /// Marks a number as used.
    pub(crate) fn commit(
        &mut self,
        realm: RealmId,
        topic: &str,
        is_anycast: bool,
        number: SequenceNumber,
    ) {
        self.last_epoch = self.last_epoch.max(number.epoch);
        self.uses += 1;
        let sequence = Sequence {
            epoch: number.epoch,
            last: number.seq,
            used: self.uses,
        };
        let topics = self.by_topic.entry((realm, is_anycast)).or_default();
        if let Some(known) = topics.get_mut(topic) {
            *known = sequence;
            return;
        }
        topics.insert(topic, sequence);
        self.by_use
            .insert(self.uses, ((realm, is_anycast), topic.to_owned()));
        if self.len() > self.capacity {
            self.evict_oldest();
        }
    }

    fn evict_oldest(&mut self) {
        while let Some((listed, (scope, topic))) = self.by_use.pop_first()
            && let Some(topics) = self.by_topic.get_mut(&scope)
        {
            if let Some(sequence) = topics.get(&topic).filter(|known| known.used > listed) {
                self.by_use.insert(sequence.used, (scope, topic));
                continue;
            }
            topics.remove(&topic);
            if topics.is_empty() {
                self.by_topic.remove(&scope);
            }
            return;
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.by_use.len()
    }

    pub(crate) fn memory(&self) -> usize {
        let names: usize = self
            .by_use
            .values()
            .map(|(_, topic)| topic.capacity())
            .sum();
        let by_topic: usize = self.by_topic.values().map(NameMap::memory).sum();
        by_topic + names + self.len() * size_of::<(u64, Scope, String)>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const REALM: RealmId = RealmId::new([1; 32]);

    fn publish(sequences: &mut Sequences, wall: u64, topic: &str) -> SequenceNumber {
        let number = sequences.next(WallMs::new(wall), REALM, topic, false);
        sequences.commit(REALM, topic, false, number);
        number
    }

    #[test]
    fn each_topic_counts_from_one_and_peeking_uses_no_number() {
        let mut sequences = Sequences::new(0, None, 10);
        assert_eq!(publish(&mut sequences, 5, "a").seq, 1);
        assert_eq!(sequences.next(WallMs::new(6), REALM, "a", false).seq, 2);
        assert_eq!(sequences.next(WallMs::new(6), REALM, "a", false).seq, 2);
        assert_eq!(
            publish(&mut sequences, 7, "a"),
            SequenceNumber {
                epoch: 5000,
                seq: 2
            }
        );
        assert_eq!(
            publish(&mut sequences, 7, "b"),
            SequenceNumber {
                epoch: 7000,
                seq: 1
            }
        );
    }

    #[test]
    fn anycast_has_its_own_sequence() {
        let mut sequences = Sequences::new(0, None, 10);
        let all = publish(&mut sequences, 5, "a");
        let one = sequences.next(WallMs::new(5), REALM, "a", true);
        assert_eq!(one.seq, 1);
        assert!(one.epoch > all.epoch);
    }

    #[test]
    fn an_epoch_is_above_every_epoch_before_even_when_the_clock_went_back() {
        let mut sequences = Sequences::new(9_000_000, None, 10);
        assert_eq!(publish(&mut sequences, 5, "a").epoch, 9_000_001);
        assert_eq!(publish(&mut sequences, 5, "b").epoch, 9_000_002);
        assert_eq!(sequences.last_epoch(), 9_000_002);
    }

    #[test]
    fn only_stored_epochs_are_usable() {
        let mut sequences = Sequences::new(0, Some(0), 10);
        let first = sequences.next(WallMs::new(5), REALM, "a", false);
        assert!(!sequences.is_kept(first));
        sequences.keep(first.epoch);
        assert!(sequences.is_kept(first));
        publish(&mut sequences, 5, "a");
        assert!(sequences.is_kept(sequences.next(WallMs::new(9), REALM, "a", false)));
        assert!(!sequences.is_kept(sequences.next(WallMs::new(9), REALM, "b", false)));
        sequences.keep(1);
        assert!(sequences.is_kept(first), "the stored epoch never decreases");
    }

    #[test]
    fn a_block_serves_until_it_is_used_up_or_a_second_old() {
        let mut sequences = Sequences::new(0, Some(0), 10).in_blocks(Some(3));
        let needs = |sequences: &Sequences, wall| {
            let number = sequences.next(WallMs::new(wall), REALM, "new", false);
            (!sequences.is_kept(number)).then_some(number.epoch)
        };
        assert_eq!(needs(&sequences, 5), Some(5000));
        sequences.keep(9000);
        assert_eq!(needs(&sequences, 30_009), None, "the disk was slow");
        assert_eq!(needs(&sequences, 30_010), Some(30_010_000));
        assert_eq!(publish(&mut sequences, 5, "a").epoch, 8998);
        assert_eq!(needs(&sequences, 1010), Some(1_010_000));
        assert_eq!(publish(&mut sequences, 1009, "b").epoch, 8999);
        assert_eq!(publish(&mut sequences, 6, "c").epoch, 9000);
        assert_eq!(needs(&sequences, 6), Some(9001));
    }

    #[test]
    fn next_kept_never_exceeds_the_stored_epoch() {
        let mut sequences = Sequences::new(0, Some(0), 10);
        sequences.keep(5001);
        publish(&mut sequences, 5, "a");
        let number = sequences.next_kept(WallMs::new(9), REALM, "b").unwrap();
        assert_eq!(
            number,
            SequenceNumber {
                epoch: 5001,
                seq: 1
            }
        );
        sequences.commit(REALM, "b", false, number);
        assert_eq!(sequences.next_kept(WallMs::new(9), REALM, "c"), None);
        let more = sequences.next_kept(WallMs::new(9), REALM, "b").unwrap();
        assert_eq!(
            more,
            SequenceNumber {
                epoch: 5001,
                seq: 2
            }
        );
    }

    #[test]
    fn an_evicted_sequence_starts_a_new_epoch() {
        let mut sequences = Sequences::new(0, None, 2);
        publish(&mut sequences, 1, "a");
        publish(&mut sequences, 2, "b");
        publish(&mut sequences, 3, "a");
        publish(&mut sequences, 4, "c");
        assert_eq!(sequences.len(), 2);
        assert_eq!(
            publish(&mut sequences, 5, "a"),
            SequenceNumber {
                epoch: 1000,
                seq: 3
            }
        );
        assert_eq!(
            publish(&mut sequences, 6, "b"),
            SequenceNumber {
                epoch: 6000,
                seq: 1
            }
        );
    }
}
