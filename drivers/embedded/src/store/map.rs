//! The slots and the epoch. An item has a key of one byte and a value, and the newest item counts.
//!
//! The page after the head is kept open. So whenever the head advances, the map *moves* the present
//! values of its oldest page, the *source*, to the head, and then erases the source. It does that
//! only once every copy has been read back. The power may fail at any step: reading needs no
//! repair, and the next write finishes the move first.

mod index;

use alloc::borrow::ToOwned;
use alloc::vec::Vec;
use core::ops::Range;

use embedded_storage_async::nor_flash::{MultiwriteNorFlash, NorFlash};

use self::index::{Index, Place};
use super::chip::{Chip, State, Visit, Wipe};
use super::error::Error;
use super::page::{item_size, room};
use super::ring::Ring;

/// The epoch's key. The key of a slot is its index, which is less.
pub(super) const EPOCH: u8 = u8::MAX;
/// An empty value with this key says that the outbox's sizes have once fitted the map. To an outbox
/// that has a slot with this index, it means that the slot was never written.
const FIT_FLAG: u8 = u8::MAX - 1;

pub(super) struct Map {
    ring: Ring,
    slots: u8,
    /// An operation takes it, and puts it back only if it succeeds. After a failure or a
    /// cancellation, the next one therefore reads it from the chip again.
    index: Option<Index>,
}

impl Map {
    pub(super) fn new<F: NorFlash>(range: Range<u32>, slots: u8) -> Self {
        // Each of two pages follows the other. So if both look started, only their items can say
        // which is the head, and the half-erased one must have none.
        let wipe = match range.len() / F::ERASE_SIZE {
            2 => Wipe::Yes,
            _ => Wipe::No,
        };
        Self {
            ring: Ring::new::<F>(range, wipe),
            slots,
            index: None,
        }
    }

    /// Returns no bytes for a key that has no value.
    pub(super) async fn get<F: MultiwriteNorFlash>(
        &mut self,
        chip: &mut Chip<F>,
        key: u8,
    ) -> Result<Vec<u8>, Error<F::Error>> {
        let Some(place) = self.place_of(chip, key).await? else {
            return Ok(Vec::new());
        };
        let item = last_item(chip, place.page, key).await?;
        Ok(item.get(1..).unwrap_or_default().to_vec())
    }

    pub(super) async fn has_fit_flag<F: MultiwriteNorFlash>(
        &mut self,
        chip: &mut Chip<F>,
    ) -> Result<bool, Error<F::Error>> {
        let place = self.place_of(chip, FIT_FLAG).await?;
        Ok(place.is_some_and(|it| it.size == item_size::<F>(1)))
    }

    pub(super) async fn set_fit_flag<F: MultiwriteNorFlash>(
        &mut self,
        chip: &mut Chip<F>,
    ) -> Result<(), Error<F::Error>> {
        match self.place_of(chip, FIT_FLAG).await? {
            // It is either the flag, or the value of a slot.
            Some(_) => Ok(()),
            None => self.put(chip, FIT_FLAG, &[]).await,
        }
    }

    pub(super) async fn put<F: MultiwriteNorFlash>(
        &mut self,
        chip: &mut Chip<F>,
        key: u8,
        value: &[u8],
    ) -> Result<(), Error<F::Error>> {
        let item = [&[key], value].concat();
        let size = item_size::<F>(item.len());
        let mut index = self.take_index(chip).await?;
        let mut head = self.ring.find_or_start_head(chip).await?;
        if self.must_restart(chip, &index, head).await? {
            chip.erase(head, self.ring.wipe).await?;
            chip.start(head).await?;
            index = self.take_index(chip).await?;
        }
        for advances in 0.. {
            self.finish_move(chip, &mut index, head).await?;
            // Thinning goes first, because the item can still go to a later page. The rest of the
            // lap does without it, so that one of its pages is sure to have room.
            if advances <= 1 {
                self.thin_next_source(chip, &mut index, head).await?;
            }
            if chip.push(head, &item).await? {
                break;
            }
            // A move makes room only if its source has little enough to copy.
            let mut sources = self.ring.up_to(head).skip(1);
            if !sources.any(|page| index.size_in(page) + size <= room::<F>()) {
                return Err(Error::MapFull);
            } else if advances == self.ring.page_count() {
                return Err(Error::WornPage(head));
            }
            head = self.ring.advance(chip, head).await?;
        }
        let page = head;
        index.set(Place { key, page, size });
        self.index = Some(index);
        Ok(())
    }

    /// Whether an interrupted move must begin again, because torn copies may have taken the room of
    /// those that are missing. That is safe only while the head has nothing that the source lacks.
    async fn must_restart<F: MultiwriteNorFlash>(
        &self,
        chip: &mut Chip<F>,
        index: &Index,
        head: u32,
    ) -> Result<bool, Error<F::Error>> {
        let source = self.ring.after(head);
        if index.size_in(source) == 0 {
            return Ok(false);
        }
        for place in index.in_page(head) {
            let copy = last_item(chip, head, place.key).await?;
            if copy != last_item(chip, source, place.key).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    async fn finish_move<F: MultiwriteNorFlash>(
        &self,
        chip: &mut Chip<F>,
        index: &mut Index,
        head: u32,
    ) -> Result<(), Error<F::Error>> {
        let source = self.ring.after(head);
        if chip.state(source).await? == State::Open {
            return Ok(());
        }
        copy_values(chip, index, source, head, 0).await?;
        if index.size_in(source) > 0 {
            return Err(Error::WornPage(head));
        }
        match chip.erase(source, self.ring.wipe).await {
            // The head can still take the signatures of some stored records.
            Err(Error::WornMarker(_)) => Ok(()),
            other => other,
        }
    }

    /// Copies values out of the next move's source while they fill over half of it. That move then
    /// has room to spare for the bad places of its page.
    async fn thin_next_source<F: MultiwriteNorFlash>(
        &self,
        chip: &mut Chip<F>,
        index: &mut Index,
        head: u32,
    ) -> Result<(), Error<F::Error>> {
        let source = self.ring.after(self.ring.after(head));
        match index.largest_in(source) {
            Some(largest) if source != head => {
                let may_stay = largest.size.max(room::<F>() / 2);
                copy_values(chip, index, source, head, may_stay).await
            }
            _ => Ok(()),
        }
    }

    async fn place_of<F: MultiwriteNorFlash>(
        &mut self,
        chip: &mut Chip<F>,
        key: u8,
    ) -> Result<Option<Place>, Error<F::Error>> {
        let index = self.take_index(chip).await?;
        Ok(self.index.insert(index).get(key))
    }

    /// The index leaves out the further slots of earlier firmware, so no move copies them.
    ///
    /// The outbox never reads those. It learns of them from its own slots, which name the earlier
    /// number until it has waited for their signatures to expire, or has stored that wait.
    async fn take_index<F: MultiwriteNorFlash>(
        &mut self,
        chip: &mut Chip<F>,
    ) -> Result<Index, Error<F::Error>> {
        if let Some(index) = self.index.take() {
            return Ok(index);
        }
        let (mut index, slots) = (Index::default(), self.slots);
        let Some(head) = self.ring.find_head(chip).await? else {
            return Ok(index);
        };
        for page in self.ring.up_to(head) {
            let mut note = |item: &[u8]| {
                if let Some(&key) = item.first()
                    && (key < slots || key == EPOCH || item == [FIT_FLAG])
                {
                    let size = item_size::<F>(item.len());
                    index.set(Place { key, page, size });
                }
                Visit::Pass
            };
            chip.scan(page, &mut note).await?;
        }
        Ok(index)
    }
}

/// Copies present values to the head until at most `may_stay` bytes of them are left in the source,
/// or the head has no room.
async fn copy_values<F: MultiwriteNorFlash>(
    chip: &mut Chip<F>,
    index: &mut Index,
    source: u32,
    head: u32,
    may_stay: usize,
) -> Result<(), Error<F::Error>> {
    while index.size_in(source) > may_stay
        && let Some(mut place) = index.largest_in(source)
    {
        let item = last_item(chip, source, place.key).await?;
        if item.is_empty() {
            // It has decayed. The next operation reads the index again, and goes on without it.
            return Err(Error::WornPage(source));
        } else if !chip.push(head, &item).await? {
            break;
        }
        place.page = head;
        index.set(place);
    }
    Ok(())
}

/// The newest item with this key in a page, or no bytes if it has none.
async fn last_item<F: MultiwriteNorFlash>(
    chip: &mut Chip<F>,
    page: u32,
    key: u8,
) -> Result<Vec<u8>, Error<F::Error>> {
    let mut last = Vec::new();
    let mut keep = |item: &[u8]| {
        if item.first() == Some(&key) {
            item.clone_into(&mut last);
        }
        Visit::Pass
    };
    chip.scan(page, &mut keep).await?;
    Ok(last)
}
