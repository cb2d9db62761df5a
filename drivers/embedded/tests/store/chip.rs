//! A simulated NOR chip that is as bad as a real one. An interrupted write or erase leaves any
//! subset of its bits, and bytes wear out.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use embassy_futures::yield_now;
use embedded_storage_async::nor_flash::{
    ErrorType, MultiwriteNorFlash, NorFlash, NorFlashErrorKind, ReadNorFlash,
};
use tidings::{Instant, Rng};

use crate::site::Faults;

/// Random wear stops at this many bytes of a page. Each can take the room of one value, so more
/// would wear the short pages out.
const WORN_BYTES_PER_PAGE: usize = 2;

/// The bits of a worn byte that no longer change.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Stuck {
    AtOne(u8),
    AtZero(u8),
}

/// What an interrupted erase leaves of the byte at an offset in its page.
pub(crate) type Leftover = Box<dyn FnMut(usize, u8) -> u8>;

/// What a chip holds, and what has happened to it.
pub(crate) struct Cells {
    pub(crate) bytes: Vec<u8>,
    pub(crate) faults: Faults,
    /// One erase in this many wears a byte out, or with 0 none. It spares the markers.
    pub(crate) wears_one_in: u64,
    /// By address. Each takes effect at its next write or erase.
    pub(crate) worn: BTreeMap<usize, Stuck>,
    /// The power fails during the next erase of the page at this address.
    pub(crate) brown_out: Option<(usize, Leftover)>,
    /// Whether each write and erase suspends its future once, after it has changed the bits.
    pub(crate) is_slow: bool,
    pub(crate) now: Instant,
    /// The page and the time of each erase.
    pub(crate) erases: Vec<(usize, Instant)>,
    /// The bytes of all writes.
    pub(crate) written: usize,
    pub(crate) torn_writes: usize,
    pub(crate) torn_erases: usize,
}

impl Cells {
    pub(crate) fn new(bytes: Vec<u8>, seed: u64) -> Self {
        Self {
            bytes,
            faults: Faults::new(seed),
            wears_one_in: 0,
            worn: BTreeMap::new(),
            brown_out: None,
            is_slow: false,
            now: Instant::ORIGIN,
            erases: Vec::new(),
            written: 0,
            torn_writes: 0,
            torn_erases: 0,
        }
    }

    /// A write can only clear bits. Returns whether it has succeeded.
    fn write(&mut self, at: usize, bytes: &[u8]) -> bool {
        let interrupted = self.faults.interrupt(bytes.len());
        let count = interrupted.unwrap_or(bytes.len());
        let reached = reached_bits(&mut self.faults.rng, count, bytes.len());
        for ((cell, byte), reached) in self.bytes[at..].iter_mut().zip(bytes).zip(reached) {
            *cell &= byte | !reached;
        }
        self.torn_writes += usize::from((1..bytes.len()).contains(&count));
        self.written += bytes.len();
        self.apply_wear(at, bytes.len());
        interrupted.is_none()
    }

    /// Returns whether the erase has succeeded.
    fn erase(&mut self, at: usize, len: usize) -> bool {
        if self.faults.has_lost_power {
            return false;
        }
        self.erases.push((at, self.now));
        let page = &mut self.bytes[at..at + len];
        if let Some((_, mut leave)) = self.brown_out.take_if(|(it, _)| *it == at) {
            for (offset, cell) in page.iter_mut().enumerate() {
                *cell = leave(offset, *cell);
            }
            self.faults.has_lost_power = true;
            return false;
        }
        // An erase takes long, so it is interrupted more often than a write.
        let interrupted = (0..8).find_map(|_| self.faults.interrupt(len));
        match interrupted.unwrap_or(len) {
            0 => return false,
            count if count == len => page.fill(0xff),
            count => {
                tear_erase(&mut self.faults.rng, page, count);
                self.torn_erases += 1;
            }
        }
        if interrupted.is_none() {
            self.wear_at_random(at, len);
        }
        self.apply_wear(at, len);
        interrupted.is_none()
    }

    fn wear_at_random(&mut self, page: usize, len: usize) {
        let rng = &mut self.faults.rng;
        let has_enough = self.worn.range(page..page + len).count() >= WORN_BYTES_PER_PAGE;
        if has_enough || self.wears_one_in == 0 || rng.below(self.wears_one_in) > 0 {
            return;
        }
        let at = page + 1 + rng.below(len as u64 - 2) as usize;
        let bits = 1 + rng.below(255) as u8;
        let kinds = [Stuck::AtOne(bits), Stuck::AtZero(bits)];
        self.worn.insert(at, kinds[rng.below(2) as usize]);
    }

    fn apply_wear(&mut self, at: usize, len: usize) {
        for (at, stuck) in self.worn.range(at..at + len) {
            match stuck {
                Stuck::AtOne(bits) => self.bytes[*at] |= bits,
                Stuck::AtZero(bits) => self.bytes[*at] &= !bits,
            }
        }
    }
}

/// Many chips program a whole page before they erase it, so either step may be the torn one. The
/// markers decide how a store sees the page, so they often differ from the rest.
fn tear_erase(rng: &mut Rng, page: &mut [u8], count: usize) {
    let mut reached = reached_bits(rng, count, page.len());
    if rng.below(4) == 0 {
        (page.iter_mut().zip(reached)).for_each(|(cell, reached)| *cell &= !reached);
        return;
    }
    for marker in [0, page.len() - 1] {
        reached[marker] = [0, 0xff, reached[marker]][rng.below(3) as usize];
    }
    (page.iter_mut().zip(reached)).for_each(|(cell, reached)| *cell |= reached);
}

/// The bits that an operation on `len` bytes has reached, if it has got as far as `count`. A torn
/// one has reached either its first bytes, or some share of the bits anywhere in it.
fn reached_bits(rng: &mut Rng, count: usize, len: usize) -> Vec<u8> {
    let mut reached = vec![0; len];
    reached[..count].fill(0xff);
    if (1..len).contains(&count) {
        match [0, 0, 1, 10, 100, 500, 900, 990, 999][rng.below(9) as usize] {
            0 => reached[count] = rng.next_u64() as u8,
            share => reached.fill_with(|| random_bits(rng, share)),
        }
    }
    reached
}

/// A byte in which each bit is set with a chance of this many thousandths.
pub(crate) fn random_bits(rng: &mut Rng, thousandths: u64) -> u8 {
    (0..8).fold(0, |byte, _| {
        byte << 1 | u8::from(rng.below(1000) < thousandths)
    })
}

/// The driver of a chip, which shares its cells with the test.
pub(crate) struct Chip<const WORD: usize, const PAGE: usize, const READ: usize = 1>(
    pub(crate) Rc<RefCell<Cells>>,
);

impl<const WORD: usize, const PAGE: usize, const READ: usize> Chip<WORD, PAGE, READ> {
    async fn finish(&self, has_succeeded: bool) -> Result<(), NorFlashErrorKind> {
        if self.0.borrow().is_slow {
            yield_now().await;
        }
        has_succeeded.then_some(()).ok_or(NorFlashErrorKind::Other)
    }
}

impl<const WORD: usize, const PAGE: usize, const READ: usize> ErrorType for Chip<WORD, PAGE, READ> {
    type Error = NorFlashErrorKind;
}

impl<const WORD: usize, const PAGE: usize, const READ: usize> ReadNorFlash
    for Chip<WORD, PAGE, READ>
{
    const READ_SIZE: usize = READ;

    async fn read(&mut self, at: u32, bytes: &mut [u8]) -> Result<(), Self::Error> {
        assert!((at as usize).is_multiple_of(READ) && bytes.len().is_multiple_of(READ));
        let Cells {
            bytes: cells,
            faults,
            ..
        } = &mut *self.0.borrow_mut();
        // A request makes hundreds of reads, so each of them fails less often than a write.
        let is_at_risk = faults.has_lost_power || faults.one_in > 0 && faults.rng.below(500) == 0;
        if is_at_risk && faults.interrupt(0).is_some() {
            return Err(NorFlashErrorKind::Other);
        }
        bytes.copy_from_slice(&cells[at as usize..][..bytes.len()]);
        Ok(())
    }

    fn capacity(&self) -> usize {
        self.0.borrow().bytes.len()
    }
}

impl<const WORD: usize, const PAGE: usize, const READ: usize> NorFlash for Chip<WORD, PAGE, READ> {
    const WRITE_SIZE: usize = WORD;
    const ERASE_SIZE: usize = PAGE;

    async fn erase(&mut self, from: u32, to: u32) -> Result<(), Self::Error> {
        assert!((from as usize).is_multiple_of(PAGE) && (to - from) as usize == PAGE);
        let has_succeeded = self.0.borrow_mut().erase(from as usize, PAGE);
        self.finish(has_succeeded).await
    }

    async fn write(&mut self, at: u32, bytes: &[u8]) -> Result<(), Self::Error> {
        assert!((at as usize).is_multiple_of(WORD) && bytes.len().is_multiple_of(WORD));
        let has_succeeded = self.0.borrow_mut().write(at as usize, bytes);
        self.finish(has_succeeded).await
    }
}

impl<const WORD: usize, const PAGE: usize, const READ: usize> MultiwriteNorFlash
    for Chip<WORD, PAGE, READ>
{
}
