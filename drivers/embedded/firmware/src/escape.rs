//! Marks the start and end of a connection on a serial line with escape sequences, because such a
//! line has no connections of its own. The firmware and the bridge, which connects the line to a
//! station over TCP, both use this file.

const ESCAPE: u8 = 0xdb;

/// From the device: connect to the station. From the bridge: the connection is open.
pub(crate) const OPEN: [u8; 2] = [ESCAPE, 1];
/// The connection has ended.
pub(crate) const CLOSE: [u8; 2] = [ESCAPE, 2];
const LITERAL: [u8; 2] = [ESCAPE, 0];

pub(crate) enum Symbol {
    Data(u8),
    Open,
    Close,
}

/// Encodes one byte of data.
pub(crate) fn encode(byte: &u8) -> &[u8] {
    match *byte {
        ESCAPE => &LITERAL,
        _ => core::slice::from_ref(byte),
    }
}

#[derive(Default)]
pub(crate) struct Decoder {
    previous: u8,
}

impl Decoder {
    /// Decodes the next byte. An unknown escape closes the connection.
    pub(crate) fn push(&mut self, byte: u8) -> Option<Symbol> {
        match [core::mem::replace(&mut self.previous, byte), byte] {
            [_, ESCAPE] => None,
            LITERAL => Some(Symbol::Data(ESCAPE)),
            OPEN => Some(Symbol::Open),
            [ESCAPE, _] => Some(Symbol::Close),
            _ => Some(Symbol::Data(byte)),
        }
    }
}
