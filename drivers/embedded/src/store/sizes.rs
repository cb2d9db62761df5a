//! Decides whether ranges of a chip suit the store, and whether the map can hold every value that
//! an outbox may write.

use core::ops::Range;

use embedded_storage_async::nor_flash::NorFlash;
use sequential_storage::map::MapConfig;

use super::error::SizeError;
use super::page::{item_size, longest_item, room};

/// An item of the map has a key of one byte before its value.
const KEY_LEN: usize = 1;

pub(super) fn are_valid_ranges<F: NorFlash>(
    flash: &F,
    queue: &Range<u32>,
    map: &Range<u32>,
) -> bool {
    // The library's rules for a map include the two pages that our queue needs as well.
    let is_valid = |range: &Range<u32>| {
        !range.is_empty()
            && range.end as usize <= flash.capacity()
            && MapConfig::<F>::try_new(range.clone()).is_ok()
    };
    is_valid(queue) && is_valid(map) && (queue.end <= map.start || map.end <= queue.start)
}

/// The map keeps one page free for its moves. One of the others must always have room for a new
/// value, wherever the present ones lie, because the old value stays until the new one is stored.
pub(super) fn check<F: NorFlash>(
    map: &Range<u32>,
    slots: u8,
    max_len: usize,
) -> Result<(), SizeError> {
    let limit = longest_item::<F>() - KEY_LEN;
    if max_len > limit {
        return Err(SizeError::MaxLenExceeds(limit));
    }
    let slot = item_size::<F>(KEY_LEN + max_len);
    let (slots_per_page, rest) = (room::<F>() / slot, room::<F>() % slot);
    // The flag and the epoch can each take the place of a slot, unless they fit into the rest.
    let (flag, epoch) = (item_size::<F>(KEY_LEN), item_size::<F>(KEY_LEN + 8));
    let places = usize::from(slots) + usize::from(rest < flag) + usize::from(rest < flag + epoch);
    let pages = places / slots_per_page + 2;
    match pages <= map.len() / F::ERASE_SIZE {
        true => Ok(()),
        false => Err(SizeError::MapNeedsPages(pages as u32)),
    }
}

/// How many slots the outbox had when it wrote this value of a slot.
///
/// Version 1 of the outbox's format has that number after the version and 8 bytes of the node's id.
/// Counting the stored slots instead would take a damaged one for an update, and stop the device.
pub(super) fn slots_named_by(value: &[u8]) -> Option<u8> {
    match value {
        [1, rest @ ..] => rest.get(8).copied(),
        _ => None,
    }
}
