//! The store of the example `logger` on a simulated NOR chip, which fails and loses power in the
//! middle of writes and erases. `TIDINGS_CHIP_SEEDS` sets the number of seeds.

#[path = "../../../examples/logger/store.rs"]
mod store;

use embassy_futures::block_on;
use embedded_storage_async::nor_flash::{
    ErrorType, MultiwriteNorFlash, NorFlash, NorFlashErrorKind, ReadNorFlash,
};
use tidings::endpoint::Error;
use tidings::endpoint::flash::{Outbox, Work};
use tidings::testbed::Setup;
use tidings::{Now, Refusal};

use self::store::Store;
use super::site::{Faults, Flash, MINUTE, SECOND, Site, TOPIC};

/// Small pages make erases and a full queue frequent.
const PAGE: usize = 1024;
const QUEUE_PAGES: usize = 3;
const MAP_PAGES: usize = 5;
const DEFAULT_SEEDS: u64 = 2;

struct Chip {
    bytes: Vec<u8>,
    faults: Faults,
    /// The bytes of all writes.
    written: usize,
    torn_writes: usize,
    torn_erases: usize,
}

impl Chip {
    fn new(seed: u64) -> Self {
        Self {
            bytes: vec![0xff; (QUEUE_PAGES + MAP_PAGES) * PAGE],
            faults: Faults::new(seed),
            written: 0,
            torn_writes: 0,
            torn_erases: 0,
        }
    }

    fn store(&mut self) -> Store<&mut Self> {
        let (border, end) = ((QUEUE_PAGES * PAGE) as u32, self.bytes.len() as u32);
        Store::new(self, 0..border, border..end)
    }
}

impl ErrorType for Chip {
    type Error = NorFlashErrorKind;
}

impl ReadNorFlash for Chip {
    const READ_SIZE: usize = 1;

    async fn read(&mut self, offset: u32, bytes: &mut [u8]) -> Result<(), Self::Error> {
        // A request makes dozens of reads, so each of them fails less often than a write.
        let is_at_risk = self.faults.has_lost_power || self.faults.rng.below(100) == 0;
        if is_at_risk && self.faults.interrupt(0).is_some() {
            return Err(NorFlashErrorKind::Other);
        }
        bytes.copy_from_slice(&self.bytes[offset as usize..][..bytes.len()]);
        Ok(())
    }

    fn capacity(&self) -> usize {
        self.bytes.len()
    }
}

impl NorFlash for Chip {
    const WRITE_SIZE: usize = 4;
    const ERASE_SIZE: usize = PAGE;

    /// An interrupted erase has reached only the start of its range. An erase takes long, so it is
    /// interrupted more often than a write.
    async fn erase(&mut self, from: u32, to: u32) -> Result<(), Self::Error> {
        let range = &mut self.bytes[from as usize..to as usize];
        let interrupted = (0..4).find_map(|_| self.faults.interrupt(range.len()));
        let count = interrupted.unwrap_or(range.len());
        range[..count].fill(0xff);
        self.torn_erases += usize::from((1..range.len()).contains(&count));
        interrupted.map_or(Ok(()), |_| Err(NorFlashErrorKind::Other))
    }

    /// A write can only clear bits. An interrupted one clears only some of those of its last byte.
    async fn write(&mut self, offset: u32, bytes: &[u8]) -> Result<(), Self::Error> {
        assert!(
            [offset as usize, bytes.len()]
                .iter()
                .all(|it| it.is_multiple_of(Self::WRITE_SIZE))
        );
        let interrupted = self.faults.interrupt(bytes.len());
        let count = interrupted.unwrap_or(bytes.len());
        let cells = &mut self.bytes[offset as usize..];
        for (cell, byte) in cells.iter_mut().zip(&bytes[..count]) {
            *cell &= byte;
        }
        if (1..bytes.len()).contains(&count) {
            cells[count] &= bytes[count] | self.faults.rng.next_u64() as u8;
            self.torn_writes += 1;
        }
        self.written += bytes.len();
        interrupted.map_or(Ok(()), |_| Err(NorFlashErrorKind::Other))
    }
}

impl MultiwriteNorFlash for Chip {}

impl Flash for Chip {
    fn faults(&mut self) -> &mut Faults {
        &mut self.faults
    }

    fn load(&mut self, slots: u8) -> Option<(u64, Vec<Vec<u8>>)> {
        let mut store = self.store();
        block_on(async { Some((store.epoch().await.ok()?, store.slots(slots).await.ok()?)) })
    }

    fn store_epoch(&mut self, bound: u64) -> bool {
        block_on(self.store().store_epoch(bound)).is_ok()
    }

    fn serve(&mut self, outbox: &mut Outbox, now: Now, request: Work<'_>) {
        block_on(self.store().serve(outbox, now, request)).ok();
    }
}

fn site(seed: u64) -> Site<Chip> {
    let mut site = Site::private(Setup::private("demo/acme"), Chip::new(seed));
    site.firmware.max_len = 768;
    site
}

#[test]
fn stored_facts_survive_a_chip_that_fails_and_loses_power() {
    let mut totals = [0; 5];
    for seed in crate::seeds("TIDINGS_CHIP_SEEDS", DEFAULT_SEEDS) {
        println!("seed {seed}");
        let mut site = site(seed);
        site.bed.start_faults(seed);
        site.flash.faults.one_in = 30;
        for _ in 0..80 {
            site.submit(TOPIC, None).ok();
            site.run_for(2 * SECOND);
        }
        site.assert_all_arrive();
        let (chip, cuts) = (&site.flash, site.boots as usize - 1);
        let counts = [
            site.stored.len(),
            cuts,
            chip.faults.failures,
            chip.torn_writes,
            chip.torn_erases,
        ];
        totals = std::array::from_fn(|at| totals[at] + counts[at]);
    }
    println!("stored facts, power cuts, failures, torn writes and torn erases: {totals:?}");
    assert!(totals.iter().all(|count| *count > 0));
}

#[test]
fn a_full_chip_evicts_nothing_and_is_still_sent() {
    let mut site = site(0);
    site.bed.cut(site.device);
    while site.submit(TOPIC, None) != Err(Error::Refused(Refusal::WouldBlock)) {
        site.run_for(SECOND);
    }
    assert!(site.stored.len() > 20);
    site.cut_power(MINUTE);
    site.bed.restore(site.device);
    site.run_for(MINUTE);
    site.produce(30);
    site.assert_all_arrive();
}

#[test]
fn a_small_fact_takes_at_most_600_bytes_of_the_chip() {
    let mut site = site(0);
    site.produce(1);
    // A backlog would be signed in batches, whose proofs take room.
    site.bed.cut(site.device);
    let before = site.flash.written;
    site.produce(20);
    site.bed.restore(site.device);
    site.assert_all_arrive();
    let per_fact = (site.flash.written - before) / 20;
    println!("{per_fact} bytes for each fact");
    assert!(per_fact <= 600, "{per_fact}");
}
