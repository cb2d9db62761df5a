//! The memory between a transport and a socket that JavaScript owns.

use std::io::{self, ErrorKind, IoSlice};

use bytes::{Buf, BytesMut};
use tidings_common::Socket;

/// Takes every write. Its owner limits what it offers, and empties both buffers in every turn.
#[derive(Debug, Default)]
pub(super) struct Pipe {
    pub(super) input: BytesMut,
    pub(super) output: Vec<u8>,
    pub(super) is_open: bool,
    pub(super) has_ended: bool,
}

impl Socket for Pipe {
    fn try_read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        if self.input.is_empty() && !self.has_ended {
            return Err(ErrorKind::WouldBlock.into());
        }
        let count = self.input.len().min(into.len());
        self.input.copy_to_slice(&mut into[..count]);
        Ok(count)
    }

    fn try_write(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        io::Write::write_vectored(&mut self.output, slices)
    }

    fn shut(&mut self) -> io::Result<()> {
        Ok(())
    }

    fn is_connected(&mut self) -> io::Result<bool> {
        Ok(self.is_open)
    }
}
