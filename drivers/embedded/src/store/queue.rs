//! The outbox's records, in the order in which they were appended.
//!
//! An item has the record's key, and then the record. A page is erased only once it has no record
//! and all older pages are erased, so an interrupted erase loses nothing. A removed record never
//! returns, because the outbox would sign it again and its readers would report a `conflict`.

use alloc::vec::Vec;
use core::ops::Range;

use embedded_storage_async::nor_flash::{MultiwriteNorFlash, NorFlash};

use super::chip::{Chip, State, Visit, Wipe};
use super::error::{Error, SizeError};
use super::page::longest_item;
use super::ring::Ring;

pub(super) struct Queue {
    ring: Ring,
}

impl Queue {
    pub(super) fn new<F: NorFlash>(range: Range<u32>) -> Self {
        // An interrupted removal may have cleared only one bit, which an erase could set again.
        let ring = Ring::new::<F>(range, Wipe::Yes);
        Self { ring }
    }

    pub(super) async fn append<F: MultiwriteNorFlash>(
        &self,
        chip: &mut Chip<F>,
        key: u128,
        record: &[u8],
    ) -> Result<(), Error<F::Error>> {
        let limit = longest_item::<F>().saturating_sub(size_of::<u128>());
        if record.len() > limit {
            return Err(Error::Sizes(SizeError::MaxLenExceeds(limit)));
        }
        chip.check_markers()?;
        let item = [&key.to_be_bytes()[..], record].concat();
        let mut head = self.ring.find_or_start_head(chip).await?;
        self.erase_spent_pages(chip, head).await?;
        let mut advances = 0;
        while !chip.push(head, &item).await? {
            if chip.has_items(self.ring.after(head)).await? {
                return Err(Error::QueueFull);
            } else if advances == self.ring.page_count() {
                return Err(Error::WornPage(head));
            }
            head = self.ring.advance(chip, head).await?;
            advances += 1;
        }
        chip.erase_limit.handle_progress();
        Ok(())
    }

    /// Reads the record that follows all those with the key `after`, or else the oldest one.
    pub(super) async fn next<F: MultiwriteNorFlash>(
        &self,
        chip: &mut Chip<F>,
        after: Option<u128>,
    ) -> Result<Option<(u128, Vec<u8>)>, Error<F::Error>> {
        let Some(head) = self.ring.find_head(chip).await? else {
            return Ok(None);
        };
        let (mut has_passed, mut next) = (after.is_none(), None);
        for page in self.ring.up_to(head) {
            let mut seek = |item: &[u8]| {
                match split(item) {
                    Some((key, _)) if Some(key) == after => has_passed = true,
                    Some((key, record)) if has_passed => {
                        next = Some((key, record.to_vec()));
                        return Visit::Stop;
                    }
                    _ => {}
                }
                Visit::Pass
            };
            chip.scan(page, &mut seek).await?;
            if next.is_some() {
                break;
            }
        }
        Ok(next)
    }

    pub(super) async fn remove<F: MultiwriteNorFlash>(
        &self,
        chip: &mut Chip<F>,
        key: u128,
    ) -> Result<(), Error<F::Error>> {
        let Some(head) = self.ring.find_head(chip).await? else {
            return Ok(());
        };
        match self.remove_copies(chip, head, key).await {
            // A worn bit of the checksum has stayed, but the others suffice to remove the record.
            Err(Error::WornPage(_)) => self.remove_copies(chip, head, key).await?,
            other => other?,
        }
        chip.erase_limit.handle_progress();
        // A page that cannot be erased must not keep the other records from being sent. The next
        // `append` reports it.
        self.erase_spent_pages(chip, head).await.ok();
        Ok(())
    }

    /// A repeated `append` can have left several copies, which follow each other.
    async fn remove_copies<F: MultiwriteNorFlash>(
        &self,
        chip: &mut Chip<F>,
        head: u32,
        key: u128,
    ) -> Result<(), Error<F::Error>> {
        let (mut has_found, mut has_passed) = (false, false);
        for page in self.ring.up_to(head) {
            let mut remove = |item: &[u8]| {
                if split(item).is_some_and(|(its_key, _)| its_key == key) {
                    has_found = true;
                    return Visit::Remove;
                }
                has_passed = has_found;
                if has_passed { Visit::Stop } else { Visit::Pass }
            };
            chip.scan(page, &mut remove).await?;
            if has_passed {
                break;
            }
        }
        Ok(())
    }

    /// Erases the pages before the oldest record. That includes any whose erase was interrupted.
    async fn erase_spent_pages<F: MultiwriteNorFlash>(
        &self,
        chip: &mut Chip<F>,
        head: u32,
    ) -> Result<(), Error<F::Error>> {
        for page in self.ring.up_to(head) {
            if page == head || chip.has_items(page).await? {
                break;
            } else if chip.state(page).await? != State::Open {
                chip.erase(page, self.ring.wipe).await?;
            }
        }
        Ok(())
    }
}

fn split(item: &[u8]) -> Option<(u128, &[u8])> {
    let (key, record) = item.split_first_chunk()?;
    Some((u128::from_be_bytes(*key), record))
}
