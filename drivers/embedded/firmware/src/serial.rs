//! Connects the firmware's node to its station over any serial port with the `embedded-io` traits,
//! because the board has no network.
//!
//! It moves bytes in both directions without blocking, and asks the bridge program at the line's
//! other end to open and close the TCP connection.

use embedded_io::{Read, ReadReady, Write, WriteReady};
use tidings::embedded::Node;
use tidings::{Duration, Instant, Now};

use crate::channel::Channel;
use crate::escape::{self, Decoder, Symbol};

/// How long the bridge may take to open a connection, or to accept the last output.
const TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone, Copy)]
enum State {
    Closed,
    Dialling { until: Instant },
    Open,
    Closing { until: Instant },
}

pub(crate) struct Serial<P> {
    port: P,
    channel: Channel,
    state: State,
    decoder: Decoder,
    /// A received byte that the channel has not taken yet.
    unread: Option<u8>,
    /// The encoded symbol that is being written, and its unwritten part.
    symbol: [u8; 2],
    unwritten: core::ops::Range<usize>,
}

impl<P: Read + ReadReady + Write + WriteReady> Serial<P> {
    pub(crate) fn new(port: P, channel: Channel) -> Self {
        Self {
            port,
            channel,
            state: State::Closed,
            decoder: Decoder::default(),
            unread: None,
            symbol: [0; 2],
            unwritten: 0..0,
        }
    }

    /// Carries out `Event::Dial`.
    pub(crate) fn dial(&mut self, now: Now) {
        let until = now.mono.saturating_add(TIMEOUT);
        self.state = State::Dialling { until };
        self.queue(&escape::OPEN);
    }

    /// Carries out `Event::Close`.
    pub(crate) fn close(&mut self, now: Now, node: &mut Node<'_>) {
        self.channel.close(now, node);
        let until = now.mono.saturating_add(TIMEOUT);
        self.state = State::Closing { until };
    }

    /// Moves a byte in each direction without blocking. Returns whether anything happened.
    pub(crate) fn turn(&mut self, now: Now, node: &mut Node<'_>) -> bool {
        let mut turned = false;
        if let State::Open = self.state {
            turned = self.channel.turn(now, node).unwrap_or_else(|| {
                self.close(now, node);
                true
            });
        }
        if self.unwritten.is_empty()
            && let Some(byte) = self.channel.pop(now, node)
        {
            self.queue(escape::encode(&byte));
        }
        let over = match self.state {
            State::Closing { .. } if self.unwritten.is_empty() => true,
            State::Dialling { until } | State::Closing { until } => until <= now.mono,
            State::Closed | State::Open => false,
        };
        if !over && let (Ok(read), Ok(wrote)) = (self.read(now, node), self.write()) {
            return turned || read || wrote;
        }
        // A port error such as an overrun has lost bytes. The next link resumes without loss.
        self.disconnect(now, node);
        true
    }

    fn read(&mut self, now: Now, node: &mut Node<'_>) -> Result<bool, P::Error> {
        if let Some(byte) = self.unread {
            let taken = self.channel.push(now, node, byte);
            return Ok(self.unread.take_if(|_| taken).is_some());
        }
        let mut byte = [0];
        if !self.port.read_ready()? || self.port.read(&mut byte)? == 0 {
            return Ok(false);
        }
        match (self.state, self.decoder.push(byte[0])) {
            (State::Dialling { .. }, Some(Symbol::Open)) => match self.channel.open(now, node) {
                true => self.state = State::Open,
                false => self.disconnect(now, node),
            },
            (State::Open, Some(Symbol::Data(byte))) => self.unread = Some(byte),
            (State::Open, Some(Symbol::Close)) => self.disconnect(now, node),
            // The other symbols belong to an earlier connection.
            _ => {}
        }
        Ok(true)
    }

    fn write(&mut self) -> Result<bool, P::Error> {
        let ready = !self.unwritten.is_empty() && self.port.write_ready()?;
        if ready {
            self.unwritten.start += self.port.write(&self.symbol[self.unwritten.clone()])?;
        }
        Ok(ready)
    }

    fn disconnect(&mut self, now: Now, node: &mut Node<'_>) {
        (self.state, self.unread) = (State::Closed, None);
        self.channel.reset();
        self.queue(&escape::CLOSE);
        node.handle_disconnected(now);
    }

    fn queue(&mut self, symbol: &[u8]) {
        self.symbol[..symbol.len()].copy_from_slice(symbol);
        self.unwritten = 0..symbol.len();
    }
}
