//! Makes a serial line serve as the firmware's socket to its station, because the board has no
//! network. A bridge program at the line's other end makes the TCP connection.

use embedded_io::{Read, ReadReady, Write, WriteReady};

use crate::escape::{self, Decoder, Symbol};

/// What has arrived on the line.
pub(crate) enum Input<'a> {
    Nothing,
    Connected,
    Bytes(&'a [u8]),
    Disconnected,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Closed,
    Dialling,
    Open,
    /// The connection has ended, and `read` has yet to say so.
    Broken,
}

pub(crate) struct Line<P> {
    port: P,
    state: State,
    decoder: Decoder,
}

impl<P: Read + ReadReady + Write + WriteReady> Line<P> {
    pub(crate) fn new(port: P) -> Self {
        Self {
            port,
            state: State::Closed,
            decoder: Decoder::default(),
        }
    }

    pub(crate) fn dial(&mut self) {
        self.state = State::Dialling;
        self.send(&escape::OPEN);
    }

    pub(crate) fn close(&mut self) {
        self.send(&escape::CLOSE);
        self.state = State::Closed;
    }

    /// Writes while the port has room, and returns how many bytes it took.
    pub(crate) fn write(&mut self, bytes: &[u8]) -> usize {
        for (written, byte) in bytes.iter().enumerate() {
            if self.state != State::Open || matches!(self.port.write_ready(), Ok(false)) {
                return written;
            }
            self.send(escape::encode(byte));
        }
        bytes.len()
    }

    /// Takes what has arrived, without waiting. An open connection is read only with `may_read`.
    pub(crate) fn read<'a>(&mut self, buffer: &'a mut [u8], may_read: bool) -> Input<'a> {
        if self.state == State::Open && !may_read {
            return Input::Nothing;
        }
        let mut len = 0;
        while len < buffer.len() && self.state != State::Broken {
            match (self.state, self.next_symbol()) {
                (_, Ok(None)) => break,
                (State::Dialling, Ok(Some(Symbol::Open))) => {
                    self.state = State::Open;
                    return Input::Connected;
                }
                (State::Open, Ok(Some(Symbol::Data(byte)))) => {
                    buffer[len] = byte;
                    len += 1;
                }
                // A port error such as an overrun has lost bytes. The next link resumes.
                (State::Open, Ok(Some(Symbol::Close))) | (_, Err(_)) => self.state = State::Broken,
                // The other symbols belong to an earlier connection.
                _ => {}
            }
        }
        match (len, self.state) {
            (0, State::Broken) => {
                self.state = State::Closed;
                Input::Disconnected
            }
            (0, _) => Input::Nothing,
            _ => Input::Bytes(&buffer[..len]),
        }
    }

    fn next_symbol(&mut self) -> Result<Option<Symbol>, P::Error> {
        let mut byte = [0];
        while self.port.read_ready()? && self.port.read(&mut byte)? == 1 {
            if let Some(symbol) = self.decoder.push(byte[0]) {
                return Ok(Some(symbol));
            }
        }
        Ok(None)
    }

    /// Waits until the port has taken the whole symbol.
    fn send(&mut self, symbol: &[u8]) {
        if self.port.write_all(symbol).is_err() {
            self.state = State::Broken;
        }
    }
}
