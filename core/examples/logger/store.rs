//! The store of an `Outbox` on NOR flash, with the crate `sequential-storage`. Copy this file into
//! your firmware. It needs an allocator, but no `std`.
//!
//! The records are in a queue, and the slots and the epoch in a map. Each has its own pages.
//! Neither has a cache, so a request reads the headers of the items before the one that it needs. A
//! long queue on a slow bus may need the crate's caches.

use alloc::vec::Vec;
use core::ops::Range;

use embedded_storage_async::nor_flash::MultiwriteNorFlash;
use sequential_storage::Error;
use sequential_storage::cache::Cache;
use sequential_storage::map::{MapConfig, MapStorage};
use sequential_storage::queue::{QueueConfig, QueueStorage};
use tidings::Now;
use tidings::endpoint::flash::{Outbox, Work};

/// The epoch's key in the map. The key of a slot is its index, which is less.
const EPOCH: u8 = u8::MAX;

pub(crate) struct Store<F> {
    flash: F,
    queue: Range<u32>,
    map: Range<u32>,
    /// It has room for any item, even from firmware with a greater `max_len`.
    buffer: Vec<u8>,
}

impl<F: MultiwriteNorFlash> Store<F> {
    /// The ranges are whole pages, at least two each, which are erased before their first use. An
    /// update must not change them.
    pub(crate) fn new(flash: F, queue: Range<u32>, map: Range<u32>) -> Self {
        Self {
            flash,
            queue,
            map,
            buffer: alloc::vec![0; F::ERASE_SIZE],
        }
    }

    /// The `saved_epoch` for `Endpoint::new`.
    pub(crate) async fn epoch(&mut self) -> Result<u64, Error<F::Error>> {
        let bytes = self.fetch(EPOCH).await?;
        Ok(bytes.try_into().map_or(0, u64::from_be_bytes))
    }

    /// Stores the bound of a `Store::Epoch`.
    pub(crate) async fn store_epoch(&mut self, bound: u64) -> Result<(), Error<F::Error>> {
        self.put(EPOCH, &bound.to_be_bytes()).await
    }

    /// The `slots` for `Outbox::new`.
    pub(crate) async fn slots(&mut self, count: u8) -> Result<Vec<Vec<u8>>, Error<F::Error>> {
        let mut slots = Vec::new();
        for slot in 0..count {
            slots.push(self.fetch(slot).await?);
        }
        Ok(slots)
    }

    /// Carries out a request of the outbox, and answers it. Any other work is ignored.
    ///
    /// An error is only for the log, because the outbox repeats the request.
    pub(crate) async fn serve(
        &mut self,
        outbox: &mut Outbox,
        now: Now,
        request: Work<'_>,
    ) -> Result<(), Error<F::Error>> {
        let result = match request {
            Work::Append(key, bytes) => self.append(key, &bytes).await.map(|()| outbox.done()),
            Work::Next(after) => self.next(after, outbox).await,
            Work::Put(slot, bytes) => self.put(slot as u8, &bytes).await.map(|()| outbox.done()),
            Work::Remove(key) => self.remove(key).await.map(|()| outbox.done()),
            _ => Ok(()),
        };
        match result {
            Ok(()) => {}
            Err(Error::FullStorage) => outbox.full(now),
            Err(_) => outbox.failed(now),
        }
        result
    }

    async fn append(&mut self, key: u128, bytes: &[u8]) -> Result<(), Error<F::Error>> {
        let config = QueueConfig::new(self.queue.clone());
        let mut queue = QueueStorage::new(&mut self.flash, config, Cache::new_uncached());
        let (item, may_evict) = ([&key.to_be_bytes()[..], bytes].concat(), false);
        queue.push(&item, may_evict).await
    }

    async fn next(
        &mut self,
        after: Option<u128>,
        outbox: &mut Outbox,
    ) -> Result<(), Error<F::Error>> {
        let config = QueueConfig::new(self.queue.clone());
        let mut queue = QueueStorage::new(&mut self.flash, config, Cache::new_uncached());
        let (mut items, mut has_passed) = (queue.iter().await?, after.is_none());
        while let Some(item) = items.next(&mut self.buffer).await? {
            match split(&item) {
                Some((key, _)) if Some(key) == after => has_passed = true,
                Some(record) if has_passed => {
                    outbox.loaded(Some(record));
                    return Ok(());
                }
                _ => {}
            }
        }
        outbox.loaded(None);
        Ok(())
    }

    /// A repeated `Append` can have left several copies, which follow each other.
    async fn remove(&mut self, key: u128) -> Result<(), Error<F::Error>> {
        let config = QueueConfig::new(self.queue.clone());
        let mut queue = QueueStorage::new(&mut self.flash, config, Cache::new_uncached());
        let (mut items, mut has_found) = (queue.iter().await?, false);
        while let Some(item) = items.next(&mut self.buffer).await? {
            if split(&item).is_some_and(|(its_key, _)| its_key == key) {
                item.pop().await?;
                has_found = true;
            } else if has_found {
                break;
            }
        }
        Ok(())
    }

    /// Returns no bytes for a key that has no value.
    async fn fetch(&mut self, key: u8) -> Result<Vec<u8>, Error<F::Error>> {
        let config = MapConfig::new(self.map.clone());
        let mut map = MapStorage::new(&mut self.flash, config, Cache::new_uncached());
        let value: Option<&[u8]> = map.fetch_item(&mut self.buffer, &key).await?;
        Ok(value.unwrap_or_default().into())
    }

    async fn put(&mut self, key: u8, value: &[u8]) -> Result<(), Error<F::Error>> {
        let config = MapConfig::new(self.map.clone());
        let mut map = MapStorage::new(&mut self.flash, config, Cache::new_uncached());
        map.store_item(&mut self.buffer, &key, &value).await
    }
}

/// An item of the queue has the record's key, and then the record.
fn split(item: &[u8]) -> Option<(u128, &[u8])> {
    let (key, record) = item.split_first_chunk()?;
    Some((u128::from_be_bytes(*key), record))
}
