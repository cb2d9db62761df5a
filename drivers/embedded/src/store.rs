//! Keeps an [`Outbox`] and its node's epoch in NOR flash.
//!
//! A [`Store`] uses two ranges of a chip. The *queue* has the outbox's records, and the *map* has
//! its slots and the epoch. The repository's example `logger` is a whole device.
//!
//! ```
//! use embedded_storage_async::nor_flash::MultiwriteNorFlash;
//! use tidings::endpoint::flash::{Outbox, Work};
//! use tidings::endpoint::{self, Endpoint, Settings, Step};
//! use tidings::{Entropy, Now};
//! use tidings_embedded::store::Store;
//!
//! const PAGE: u32 = 4096;
//! const SLOTS: u8 = 4;
//! const MAX_LEN: usize = 768;
//!
//! async fn run(
//!     flash: impl MultiwriteNorFlash<Error: 'static>,
//!     settings: Settings,
//!     entropy: Entropy,
//!     now: fn() -> Now,
//! ) -> Result<(), Box<dyn core::error::Error>> {
//!     let (queue, map) = (0..48 * PAGE, 48 * PAGE..64 * PAGE);
//!     let mut store = Store::open(flash, queue, map, SLOTS, MAX_LEN).await?;
//!     if let Some(warning) = store.warning() {
//!         eprintln!("{warning}");
//!     }
//!     let mut node = Endpoint::new(settings, Some(store.epoch().await?), now(), entropy)?;
//!     let mut outbox = Outbox::new(&mut node, now(), store.slots().await?, MAX_LEN)?;
//!     loop {
//!         match outbox.poll(&mut node, now()) {
//!             Work::Step(Step::Store(request @ endpoint::Store::Epoch(block))) => {
//!                 match store.store_epoch(now(), block.bound()).await {
//!                     Ok(()) => node.stored(request),
//!                     Err(_) => node.store_failed(request),
//!                 }
//!             }
//!             // A real device carries out the other steps, and handles the outbox's reports.
//!             Work::Step(_) | Work::Stored(..) | Work::Held(..) | Work::Lost(..) => {}
//!             request => {
//!                 if let Err(error) = store.serve(&mut outbox, now(), request).await {
//!                     eprintln!("{error}");
//!                 }
//!             }
//!         }
//!     }
//! }
//! ```
//!
//! # What it survives
//!
//! The power may fail during any write or erase, and leave any subset of its bits. Bytes may also
//! wear out, so that their bits stay at 0 or at 1. The store therefore reads every write back, and
//! repeats a wrong one at the next place. It erases a page again if that is not blank before its
//! use, and keeps every value of the map until it has read a copy back.
//!
//! In 200 runs of `tests/store/brown_outs.rs`, on a simulated chip with such faults, each of about
//! 23,000 stored readings arrived once, through about 7,000 power cuts.
//!
//! These faults are beyond it:
//!
//! - A byte that decays after it was read back can lose its record. The store skips such a record
//!   without a report, and readers get `skipped`. A slot or the epoch falls back to its previous
//!   value, so readers can get `conflict`.
//! - The first and the last byte of each page are its *markers*, which say where the queue or the
//!   map begins. If one is worn, the store returns [`Error::WornMarker`], leaves that page alone
//!   and takes no more records. With such a page in the queue, all stored records are still sent.
//!   With one in the map, they are sent only until the map's current page is full, because each
//!   needs a signature there.
//! - Each bad place can take the room of one value. If too little room is left in a page of the map
//!   for the values that must move there, the store returns [`Error::WornPage`] and sends nothing
//!   more. With two pages, all values must fit into each. With more, the store spreads them, so
//!   that about half of a page may be spoiled.
//!
//! # Wear
//!
//! The store uses the pages of each range in turn. Once it has run for ten minutes without storing
//! or removing a record, it erases no page more than 12 times an hour. So an outbox that cannot get
//! ahead does not wear the chip out. A request that needs a further erase fails with
//! [`Error::EraseLimit`] until that page has rested for six minutes.
//!
//! # The chip
//!
//! The store removes a record by writing to its header again, so the chip must allow several writes
//! to one word. It may write a third time just before an erase. That rules out flash with error
//! correction or encryption. Words may have up to 32 bytes.
//!
//! The driver must implement the async [`MultiwriteNorFlash`]. That of `embassy-stm32` does not, so
//! it does not suit the store on any STM32. A blocking driver needs an adapter, such as
//! `BlockingAsync` of `embassy-embedded-hal`.
//!
//! Dropping one of the store's futures also drops the driver's write or erase, and not every driver
//! allows that. The one of `nrf-softdevice` panics. With such a driver, await each call to its end.
//!
//! The layout is that of the crate `sequential-storage`, version 8. The example `logger` of release
//! 0.1.8 had a store with the same layout, and each of the two opens what the other has written.

// `Store` calls `queue` and `map`. Each of them has a `ring` of pages, and reaches those through
// `chip`. The library reads and writes the items within a page, but the store itself decides which
// page comes next and which is erased. The library would trust the markers that an interrupted
// erase has left, and its repair of the map erases the copies even if the originals are gone.

mod chip;
mod erase_limit;
mod error;
mod headers;
mod map;
mod page;
mod queue;
mod ring;
mod sizes;

use alloc::vec::Vec;
use core::fmt;
use core::ops::Range;

use embedded_storage_async::nor_flash::MultiwriteNorFlash;
use tidings::Now;
use tidings::endpoint::flash::{Outbox, Work};

use self::chip::Chip;
pub use self::error::{Error, SizeError};
use self::map::{EPOCH, Map};
use self::queue::Queue;

/// The store of one [`Outbox`]. The [module](self) has an example.
///
/// It needs one page of heap as its buffer. It keeps no index of the queue, so a request reads the
/// markers of every page, and the headers of the records before the one that it needs.
pub struct Store<F> {
    chip: Chip<F>,
    queue: Queue,
    map: Map,
    slots: u8,
    warning: Option<SizeError>,
}

impl<F: MultiwriteNorFlash> Store<F> {
    /// Opens the store, without writing to the chip.
    ///
    /// `queue` and `map` are ranges of addresses, each of two or more whole pages. Erase them
    /// before their first use, and never change them in an update. `slots` and `max_len` are those
    /// of the outbox, and an update may change them. The store drops the further slots of earlier
    /// firmware when it next reuses their pages.
    ///
    /// # Errors
    /// [`Error::Sizes`] if the map cannot hold the epoch, every slot at `max_len` and one more
    /// value, and the flash is blank or an update has grown into these sizes. Flash that already
    /// works with them opens with a [warning](Self::warning).
    ///
    /// [`Error::Ranges`] for invalid ranges, and [`Error::Chip`] if a read fails.
    pub async fn open(
        flash: F,
        queue: Range<u32>,
        map: Range<u32>,
        slots: u8,
        max_len: usize,
    ) -> Result<Self, Error<F::Error>> {
        if !sizes::are_valid_ranges(&flash, &queue, &map) {
            return Err(Error::Ranges);
        }
        let mut store = Self {
            warning: sizes::check::<F>(&map, slots, max_len).err(),
            chip: Chip::new(flash),
            queue: Queue::new::<F>(queue),
            map: Map::new::<F>(map, slots),
            slots,
        };
        if let Some(error) = store.warning
            && store.has_grown().await?
        {
            return Err(Error::Sizes(error));
        }
        Ok(store)
    }

    /// Whether the flash has had sizes that fit, or fewer slots than now. Blank flash has had none.
    async fn has_grown(&mut self) -> Result<bool, Error<F::Error>> {
        let values = self.slots().await?;
        let earlier = values.iter().filter_map(|it| sizes::slots_named_by(it));
        Ok(earlier.max() < Some(self.slots) || self.map.has_fit_flag(&mut self.chip).await?)
    }

    /// Says that the map is too small for the longest facts, although the store has opened. The
    /// outbox works while its facts are short enough, and otherwise stops with [`Error::MapFull`].
    pub fn warning(&self) -> Option<SizeError> {
        self.warning
    }

    /// Reads the `saved_epoch` for `Endpoint::new`, which is 0 on blank flash.
    ///
    /// # Errors
    /// [`Error::Chip`] if a read fails.
    pub async fn epoch(&mut self) -> Result<u64, Error<F::Error>> {
        let bytes = self.map.get(&mut self.chip, EPOCH).await?;
        Ok(bytes.try_into().map_or(0, u64::from_be_bytes))
    }

    /// Reads the `slots` for [`Outbox::new`].
    ///
    /// # Errors
    /// [`Error::Chip`] if a read fails.
    pub async fn slots(&mut self) -> Result<Vec<Vec<u8>>, Error<F::Error>> {
        let mut values = Vec::with_capacity(self.slots.into());
        for slot in 0..self.slots {
            values.push(self.map.get(&mut self.chip, slot).await?);
        }
        Ok(values)
    }

    /// Stores the bound of an endpoint's `Store::Epoch`.
    ///
    /// # Errors
    /// After any error, or if you drop the future, call `Endpoint::store_failed`. The flash then
    /// has either this bound or the previous one.
    pub async fn store_epoch(&mut self, now: Now, bound: u64) -> Result<(), Error<F::Error>> {
        self.chip.erase_limit.set_time(now.mono);
        let value = bound.to_be_bytes();
        self.map.put(&mut self.chip, EPOCH, &value).await
    }

    /// Carries out a request of the outbox, and answers it. Any other work is ignored.
    ///
    /// If you drop the future, as a `select` does, the request counts as failed, and the store
    /// stays whole. Do that only if [your chip's driver](self#the-chip) allows it.
    ///
    /// # Errors
    /// An error is only for the log, because the outbox repeats a failed request.
    pub fn serve(
        &mut self,
        outbox: &mut Outbox,
        now: Now,
        request: Work<'_>,
    ) -> impl Future<Output = Result<(), Error<F::Error>>> {
        self.chip.erase_limit.set_time(now.mono);
        let is_request = matches!(
            request,
            Work::Append(..) | Work::Next(_) | Work::Put(..) | Work::Remove(_)
        );
        // It is created here, because the future may be dropped before its first poll.
        let mut open = OpenRequest {
            outbox: is_request.then_some(outbox),
            now,
        };
        async move {
            let (chip, queue) = (&mut self.chip, &self.queue);
            match request {
                Work::Append(key, bytes) => match queue.append(chip, key, &bytes).await {
                    Err(Error::QueueFull) => {
                        open.answer(|outbox| outbox.full(now));
                        return Err(Error::QueueFull);
                    }
                    other => other?,
                },
                Work::Next(after) => {
                    let next = queue.next(chip, after).await?;
                    let record = next.as_ref().map(|(key, bytes)| (*key, &bytes[..]));
                    open.answer(|outbox| outbox.loaded(record));
                    return Ok(());
                }
                Work::Put(slot, bytes) => self.put_slot(slot, &bytes).await?,
                Work::Remove(key) => queue.remove(chip, key).await?,
                _ => {}
            }
            open.answer(Outbox::done);
            Ok(())
        }
    }

    async fn put_slot(&mut self, slot: usize, value: &[u8]) -> Result<(), Error<F::Error>> {
        let key = u8::try_from(slot).ok().filter(|it| *it < self.slots);
        let key = key.ok_or(Error::UnknownSlot)?;
        self.map.put(&mut self.chip, key, value).await?;
        if self.warning.is_none() {
            // The slot is stored, so a failure must not fail its request. The next one tries again.
            self.map.set_fit_flag(&mut self.chip).await.ok();
        }
        Ok(())
    }
}

impl<F> fmt::Debug for Store<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Store")
            .field("slots", &self.slots)
            .field("warning", &self.warning)
            .finish_non_exhaustive()
    }
}

/// Tells the outbox that its request has failed, unless that gets another answer.
struct OpenRequest<'a> {
    /// `None` once no request is open.
    outbox: Option<&'a mut Outbox>,
    now: Now,
}

impl OpenRequest<'_> {
    fn answer(&mut self, answer: impl FnOnce(&mut Outbox)) {
        if let Some(outbox) = self.outbox.take() {
            answer(outbox);
        }
    }
}

impl Drop for OpenRequest<'_> {
    fn drop(&mut self) {
        let now = self.now;
        self.answer(|outbox| outbox.failed(now));
    }
}
