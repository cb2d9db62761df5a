//! Counts the allocations and verifications of the benchmarks' workloads.
//!
//! `core/tests/alloc.rs` feeds single events with fake signatures. These tests feed full reads with
//! Ed25519, whose publications the client hashes together.

use allocation_counter::measure;
use tidings::Verification;
use tidings::code::{DropReason, ObjectFault};
use tidings::crypto::Signer;
use tidings_benches::attack::{Victim, strangers};
use tidings_benches::fan_out::FanOut;
use tidings_benches::fixtures::{Facts, Key, TOPIC, after, draft, key, payload, resigned, view};
use tidings_benches::reader::{PER_READ, Reader, Setup};
use tidings_sim::fake_signer;

const COUNT: usize = 1024;
const ATTACKS: usize = 64;

/// A subscriber whose tables are in their steady state.
struct Settled {
    reader: Reader,
    facts: Facts,
    second: u64,
}

impl Settled {
    fn new(verification: Verification) -> Self {
        let mut reader = Reader::new(Setup {
            verification,
            ..Setup::default()
        });
        let mut facts = Facts::default();
        let second = reader.settle(1, &mut facts);
        Self {
            reader,
            facts,
            second,
        }
    }

    fn publications(&mut self) -> Vec<Vec<u8>> {
        self.facts.many(after(self.second), COUNT)
    }

    /// Feeds one read per second, and returns the number of allocations.
    fn allocations(&mut self, objects: &[Vec<u8>]) -> usize {
        let mut reads = self.reader.reads(objects);
        let counted = measure(|| {
            for read in &mut reads {
                self.reader.read(after(self.second), read);
                self.second += 1;
            }
        });
        counted.count_total as usize
    }
}

fn with_invalid_signatures(objects: &[Vec<u8>]) -> Vec<Vec<u8>> {
    objects.iter().map(|object| resigned(object)).collect()
}

fn faults(reader: &Reader, fault: ObjectFault) -> usize {
    reader.client.status().faults.of(fault) as usize
}

#[test]
fn full_reads_allocate_once_per_fact_and_never_for_a_copy_or_a_forgery() {
    let mut node = Settled::new(Verification::Here);
    let new = node.publications();
    assert_eq!(node.allocations(&new), COUNT);
    assert_eq!(node.allocations(&new), 0);
    assert_eq!(node.allocations(&with_invalid_signatures(&new)), 0);
    let forged = with_invalid_signatures(&node.publications());
    assert_eq!(node.allocations(&forged), 0);

    assert_eq!(node.reader.taken.facts, COUNT);
    assert_eq!(faults(&node.reader, ObjectFault::Duplicate), 2 * COUNT);
    assert_eq!(faults(&node.reader, ObjectFault::SignatureInvalid), COUNT);
}

#[test]
fn full_reads_allocate_once_per_fact_when_the_driver_verifies() {
    let mut node = Settled::new(Verification::Asked);
    let new = node.publications();
    assert_eq!(node.allocations(&new), COUNT);
    assert_eq!(node.reader.taken.facts, COUNT);
}

#[test]
fn signing_into_a_buffer_allocates_nothing() {
    let (signer, payload) = (key(5), payload(1));
    let draft = draft(&signer, after(0), &payload);
    let mut object = Vec::with_capacity(draft.object_len(signer.profile()));
    let counted = measure(|| draft.sign(&signer, &mut object).unwrap());
    assert_eq!(counted.count_total, 0);
    assert_eq!(object.len(), object.capacity());
    assert_eq!(view(&object).publisher, signer.node_id());
}

#[test]
fn further_subscribers_add_no_allocations_at_a_station() {
    let [few, many] = [8, 64].map(|subscribers| {
        let mut station = FanOut::new(subscribers, |number| Key::new(fake_signer(number)));
        let mut allocations = || {
            let mut read = station.next_read();
            measure(|| station.publish(&mut read)).count_total
        };
        // The first read grows the queues.
        allocations();
        (0..COUNT / PER_READ).map(|_| allocations()).sum::<u64>()
    });
    assert!(many <= few, "{many} allocations, against {few}");
}

#[test]
fn a_forgery_costs_one_verification() {
    let mut victim = Victim::open(Verification::Asked);
    let (forgeries, before) = (victim.forgeries(ATTACKS), victim.reader.taken);
    let reader = &mut victim.reader;
    reader.verdict = false;
    reader.receive(after(0), &forgeries);
    assert_eq!(reader.taken.verifications - before.verifications, ATTACKS);
    assert_eq!(reader.taken.facts, before.facts);
    assert_eq!(faults(reader, ObjectFault::SignatureInvalid), ATTACKS);
}

/// Attacks a subscriber that verifies by itself and one that asks its driver, and returns both.
///
/// The signatures are invalid, so a verification in the first would count as a fault.
fn attack_without_verification(
    victim: fn(Verification) -> Victim,
    topic: &'static str,
) -> [Reader; 2] {
    let objects = with_invalid_signatures(&strangers(topic, ATTACKS));
    [Verification::Here, Verification::Asked].map(|verification| {
        let mut reader = victim(verification).reader;
        let before = reader.taken;
        reader.receive(after(0), &objects);
        assert_eq!(reader.taken.verifications, before.verifications);
        assert_eq!(reader.taken.facts, before.facts);
        assert_eq!(faults(&reader, ObjectFault::SignatureInvalid), 0);
        reader
    })
}

#[test]
fn an_unlisted_publisher_costs_no_verification() {
    for reader in attack_without_verification(Victim::with_list, TOPIC) {
        assert_eq!(faults(&reader, ObjectFault::SourceRefused), ATTACKS);
    }
}

#[test]
fn an_unknown_publisher_costs_no_verification_once_the_lookups_are_used_up() {
    for reader in attack_without_verification(Victim::without_lookups, TOPIC) {
        let dropped = reader.client.status().sources.dropped;
        let expected = (DropReason::LookupsFull, ATTACKS as u64);
        assert!(dropped.contains(&expected), "{dropped:?}");
    }
}

#[test]
fn an_unmatched_topic_costs_no_verification() {
    for reader in attack_without_verification(Victim::open, "other/acme/app/readings") {
        assert_eq!(faults(&reader, ObjectFault::Unmatched), ATTACKS);
    }
}
