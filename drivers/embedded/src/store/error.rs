//! The reasons for which the store refuses to open, or fails a request.

use core::fmt;

/// Why the store has failed. `E` is the error of the chip's driver, and a page is named by its
/// first address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Error<E> {
    /// The chip's driver has failed.
    Chip(E),
    /// This page must be erased, but has reached the [limit](super#wear) of a store that stores and
    /// removes no records.
    EraseLimit(u32),
    /// The map has no room for a value. That can happen only after a
    /// [warning](super::Store::warning), or while slots of earlier firmware exceed `max_len`.
    MapFull,
    /// The queue has no room for a record until older ones are sent.
    QueueFull,
    /// The ranges overlap, exceed the chip or are not two or more whole pages each. Or the chip's
    /// words exceed 32 bytes.
    Ranges,
    /// The map is too small for the outbox.
    Sizes(SizeError),
    /// The outbox has more slots than the store was opened with.
    UnknownSlot,
    /// A marker of this page is worn, so the store takes no more records.
    WornMarker(u32),
    /// This page has so many bad places that it cannot take what it must.
    WornPage(u32),
}

/// How the outbox's sizes exceed the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SizeError {
    /// The map needs this many pages.
    MapNeedsPages(u32),
    /// A value must fit into one page, so `max_len` may be at most this many bytes.
    MaxLenExceeds(usize),
}

impl<E: fmt::Debug> fmt::Display for Error<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Chip(error) => write!(f, "the flash has failed ({error:?}): check its supply"),
            Self::EraseLimit(page) => write!(
                f,
                "the flash page at {page:#x} rests for up to six minutes, because no fact is \
                 leaving the outbox: see why its facts are held"
            ),
            Self::MapFull => {
                f.write_str("the slots do not fit into their pages of flash: update to fewer slots")
            }
            Self::QueueFull => f.write_str("the queue in flash is full: check the link"),
            Self::Ranges => f.write_str(
                "the store's ranges are invalid: give it two separate ones of two or more whole \
                 pages, on a chip with words of up to 32 bytes",
            ),
            Self::Sizes(error) => error.fmt(f),
            Self::UnknownSlot => {
                f.write_str("the outbox has more slots than its store: create it from Store::slots")
            }
            Self::WornMarker(page) => write!(
                f,
                "the flash page at {page:#x} has a worn marker, so the store takes no more facts: \
                 replace the chip"
            ),
            Self::WornPage(page) => {
                write!(
                    f,
                    "the flash page at {page:#x} is worn out: replace the chip"
                )
            }
        }
    }
}

impl fmt::Display for SizeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::MapNeedsPages(pages) => write!(
                f,
                "the slots need {pages} pages of flash: use fewer slots or a lower max_len, or \
                 give the map that many pages on a new device"
            ),
            Self::MaxLenExceeds(limit) => write!(
                f,
                "a value must fit into one page of flash: lower max_len to {limit}"
            ),
        }
    }
}

impl<E: fmt::Debug> core::error::Error for Error<E> {}

impl core::error::Error for SizeError {}
