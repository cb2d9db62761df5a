//! RAM that stands in for NOR flash, because the emulated board cannot write its own.

use embedded_storage_async::nor_flash::{
    ErrorType, MultiwriteNorFlash, NorFlash, NorFlashErrorKind, ReadNorFlash,
};

pub(crate) const PAGE: u32 = 4096;
pub(crate) const PAGES: u32 = 8;
const LEN: usize = (PAGES * PAGE) as usize;

pub(crate) struct RamFlash(&'static mut [u8; LEN]);

impl RamFlash {
    /// Returns an erased chip.
    ///
    /// # Safety
    /// Call it only once.
    pub(crate) unsafe fn take() -> Self {
        static mut MEMORY: [u8; LEN] = [0; LEN];
        let memory = &raw mut MEMORY;
        // SAFETY: the only call makes the only reference.
        let memory = unsafe { &mut *memory };
        memory.fill(0xff);
        Self(memory)
    }

    fn cells(&mut self, offset: u32, len: usize) -> Result<&mut [u8], NorFlashErrorKind> {
        let cells = self.0.get_mut(offset as usize..offset as usize + len);
        cells.ok_or(NorFlashErrorKind::OutOfBounds)
    }
}

impl ErrorType for RamFlash {
    type Error = NorFlashErrorKind;
}

impl ReadNorFlash for RamFlash {
    const READ_SIZE: usize = 1;

    async fn read(&mut self, offset: u32, bytes: &mut [u8]) -> Result<(), Self::Error> {
        bytes.copy_from_slice(self.cells(offset, bytes.len())?);
        Ok(())
    }

    fn capacity(&self) -> usize {
        LEN
    }
}

impl NorFlash for RamFlash {
    const WRITE_SIZE: usize = 4;
    const ERASE_SIZE: usize = PAGE as usize;

    async fn erase(&mut self, from: u32, to: u32) -> Result<(), Self::Error> {
        self.cells(from, (to - from) as usize)?.fill(0xff);
        Ok(())
    }

    /// A write can only clear bits.
    async fn write(&mut self, offset: u32, bytes: &[u8]) -> Result<(), Self::Error> {
        for (cell, byte) in self.cells(offset, bytes.len())?.iter_mut().zip(bytes) {
            *cell &= byte;
        }
        Ok(())
    }
}

impl MultiwriteNorFlash for RamFlash {}
