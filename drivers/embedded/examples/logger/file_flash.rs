//! A file that stands in for a NOR flash chip, so that the example runs on your computer.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};

use embedded_storage_async::nor_flash::{
    ErrorType, MultiwriteNorFlash, NorFlash, NorFlashErrorKind, ReadNorFlash,
};

pub(crate) const PAGE: u32 = 4096;
const ERASED: u8 = 0xff;

pub(crate) struct FileFlash {
    file: File,
    len: u32,
}

impl FileFlash {
    pub(crate) fn open(path: &str, len: u32) -> io::Result<Self> {
        let mut file = File::options()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(path)?;
        let missing = u64::from(len).saturating_sub(file.seek(SeekFrom::End(0))?);
        io::copy(&mut io::repeat(ERASED).take(missing), &mut file)?;
        Ok(Self { file, len })
    }

    fn replace(&mut self, offset: u32, bytes: &[u8]) -> Result<(), NorFlashErrorKind> {
        (self.file.seek(SeekFrom::Start(offset.into())))
            .and_then(|_| self.file.write_all(bytes))
            .and_then(|()| self.file.sync_data())
            .or(Err(NorFlashErrorKind::Other))
    }
}

impl ErrorType for FileFlash {
    type Error = NorFlashErrorKind;
}

impl ReadNorFlash for FileFlash {
    const READ_SIZE: usize = 1;

    async fn read(&mut self, offset: u32, bytes: &mut [u8]) -> Result<(), Self::Error> {
        (self.file.seek(SeekFrom::Start(offset.into())))
            .and_then(|_| self.file.read_exact(bytes))
            .or(Err(NorFlashErrorKind::Other))
    }

    fn capacity(&self) -> usize {
        self.len as usize
    }
}

impl NorFlash for FileFlash {
    const WRITE_SIZE: usize = 4;
    const ERASE_SIZE: usize = PAGE as usize;

    async fn erase(&mut self, from: u32, to: u32) -> Result<(), Self::Error> {
        self.replace(from, &vec![ERASED; (to - from) as usize])
    }

    async fn write(&mut self, offset: u32, bytes: &[u8]) -> Result<(), Self::Error> {
        self.replace(offset, bytes)
    }
}

impl MultiwriteNorFlash for FileFlash {}
