//! Shows the library one page as a queue of its own, and reads each of its writes back.
//!
//! The library lays out the items of a queue and of a map alike, so this serves both. To the
//! library, the page always looks started and cannot be erased. It thus never acts on a marker.
//!
//! ```text
//! page: start marker: 1 word | items | end marker: 1 word
//! item: header, padded to whole words | data, padded to whole words
//! ```

use embedded_storage_async::nor_flash::{
    ErrorType, MultiwriteNorFlash, NorFlash, NorFlashError, NorFlashErrorKind, ReadNorFlash,
};
use sequential_storage::cache::{Cache, CacheImpl};
use sequential_storage::queue::{QueueConfig, QueueStorage};

pub(super) const ERASED: u8 = 0xff;
pub(super) const HEADER_LEN: usize = 8;
/// The library takes no chip with longer words.
pub(super) const LONGEST_WORD: usize = 32;

pub(super) fn word<F: NorFlash>() -> usize {
    F::WRITE_SIZE.max(F::READ_SIZE)
}

/// The bytes between the markers of a page.
pub(super) fn room<F: NorFlash>() -> usize {
    F::ERASE_SIZE - 2 * word::<F>()
}

/// How much of that room an item with `len` bytes of data takes.
pub(super) fn item_size<F: NorFlash>(len: usize) -> usize {
    HEADER_LEN.next_multiple_of(word::<F>()) + len.next_multiple_of(word::<F>())
}

/// The most data that an item can have.
pub(super) fn longest_item<F: NorFlash>() -> usize {
    (room::<F>() - item_size::<F>(0)).min(u16::MAX.into())
}

/// Why an operation within a page has failed.
#[derive(Debug)]
pub(super) enum Fault<E> {
    /// The chip does not hold what was written.
    BadPlace,
    Chip(E),
    NoRoom,
}

impl<E> From<sequential_storage::Error<Self>> for Fault<E> {
    fn from(error: sequential_storage::Error<Self>) -> Self {
        use sequential_storage::Error::{FullStorage, ItemTooBig, Storage};
        match error {
            Storage { value, .. } => value,
            FullStorage | ItemTooBig => Self::NoRoom,
            _ => Self::BadPlace,
        }
    }
}

impl<E: NorFlashError> NorFlashError for Fault<E> {
    fn kind(&self) -> NorFlashErrorKind {
        match self {
            Self::Chip(error) => error.kind(),
            Self::BadPlace | Self::NoRoom => NorFlashErrorKind::Other,
        }
    }
}

pub(super) struct Page<'a, F> {
    flash: &'a mut F,
    start: u32,
}

impl<'a, F: NorFlash> Page<'a, F> {
    pub(super) fn new(flash: &'a mut F, start: u32) -> Self {
        Self { flash, start }
    }

    pub(super) fn items(self) -> QueueStorage<Self, impl CacheImpl<()>> {
        let config = QueueConfig::new(self.start..self.start + F::ERASE_SIZE as u32);
        QueueStorage::new(self, config, Cache::new_uncached())
    }
}

impl<F: NorFlash> ErrorType for Page<'_, F> {
    type Error = Fault<F::Error>;
}

impl<F: NorFlash> ReadNorFlash for Page<'_, F> {
    const READ_SIZE: usize = F::READ_SIZE;

    async fn read(&mut self, at: u32, bytes: &mut [u8]) -> Result<(), Self::Error> {
        match (at - self.start) as usize {
            0 => bytes.fill(0),
            offset if offset == F::ERASE_SIZE - F::READ_SIZE => bytes.fill(ERASED),
            _ => self.flash.read(at, bytes).await.map_err(Fault::Chip)?,
        }
        Ok(())
    }

    fn capacity(&self) -> usize {
        self.flash.capacity()
    }
}

impl<F: NorFlash> NorFlash for Page<'_, F> {
    const WRITE_SIZE: usize = F::WRITE_SIZE;
    const ERASE_SIZE: usize = F::ERASE_SIZE;

    /// The library asks for this only to make room in a page whose items are all removed.
    async fn erase(&mut self, _: u32, _: u32) -> Result<(), Self::Error> {
        Err(Fault::NoRoom)
    }

    async fn write(&mut self, mut at: u32, bytes: &[u8]) -> Result<(), Self::Error> {
        self.flash.write(at, bytes).await.map_err(Fault::Chip)?;
        let mut buffer = [0; LONGEST_WORD];
        for expected in bytes.chunks(LONGEST_WORD) {
            let found = &mut buffer[..expected.len()];
            self.flash.read(at, found).await.map_err(Fault::Chip)?;
            if found != expected {
                return Err(Fault::BadPlace);
            }
            at += LONGEST_WORD as u32;
        }
        Ok(())
    }
}

impl<F: MultiwriteNorFlash> MultiwriteNorFlash for Page<'_, F> {}
