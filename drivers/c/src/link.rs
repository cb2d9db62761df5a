//! One connection to a station, between the caller's buffers and the client.

use std::io::{self, IoSlice, Write};
use std::mem::MaybeUninit;

use bytes::BytesMut;
use tidings::code::CloseReason;
use tidings::pump::LinkIo;
use tidings::{Binding, Client, Instant, LinkEvent, LinkId, Now, StationRef};
use tidings_common::{Hosted, timeouts};
use tidings_tls::{Session, TlsFault};

use crate::TidingsStatus;
use crate::failure::{EMPTY, Failure, Result, TOO_SMALL};

pub(crate) struct Link {
    station: StationRef,
    phase: Phase,
    /// With a session, the caller's bytes are TLS records.
    tls: Option<Session>,
    /// The bytes that the caller has received and may report as written.
    offered: usize,
}

enum Phase {
    /// To the client, the dial goes on until the TLS handshake has ended.
    Handshake { until: Instant },
    /// The handshake has failed, and the caller must close the link.
    Failed { reason: &'static str, is_told: bool },
    Up {
        io: LinkIo,
        closing: Option<CloseReason>,
    },
}

impl Link {
    /// A link whose transport is the caller's concern.
    pub(crate) fn bound(
        client: &mut Client,
        now: Now,
        station: StationRef,
        binding: Binding,
    ) -> Result<Self> {
        Ok(Self {
            station,
            phase: Phase::up(client, now, station, binding)?,
            tls: None,
            offered: 0,
        })
    }

    pub(crate) fn over_tls(now: Now, station: StationRef, session: Session) -> Self {
        // The caller's socket may still be connecting.
        let wait = timeouts::CONNECT + timeouts::TLS_HANDSHAKE;
        let until = now.mono.saturating_add(wait);
        Self {
            station,
            phase: Phase::Handshake { until },
            tls: Some(session),
            offered: 0,
        }
    }

    pub(crate) fn station(&self) -> StationRef {
        self.station
    }

    /// Returns whether the client's `Close` for `link` concerns this link.
    pub(crate) fn handle_close(&mut self, link: LinkId, reason: CloseReason) -> bool {
        match &mut self.phase {
            Phase::Up { io, closing } if io.link() == link => *closing = Some(reason),
            _ => return false,
        }
        true
    }

    /// Ends a TLS handshake that is in progress.
    pub(crate) fn give_up(&mut self, reason: &'static str) {
        if let Phase::Handshake { .. } = self.phase {
            let is_told = false;
            self.phase = Phase::Failed { reason, is_told };
        }
    }

    /// Returns once why the TLS handshake has failed.
    pub(crate) fn poll_failure(&mut self) -> Option<&'static str> {
        match &mut self.phase {
            Phase::Failed { reason, is_told } => {
                (!std::mem::replace(is_told, true)).then_some(reason)
            }
            _ => None,
        }
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        match self.phase {
            Phase::Handshake { until } => Some(until),
            _ => None,
        }
    }

    pub(crate) fn handle_timeout(&mut self, now: Now) {
        if self.poll_timeout().is_some_and(|until| until <= now.mono) {
            self.give_up(TlsFault::HandshakeTimeout.text());
        }
    }

    pub(crate) fn handle_down(self, client: &mut Client, now: Now) -> Result {
        match self.phase {
            Phase::Handshake { .. } => client.dial_failed(now, self.station, TlsFault::Io.text()),
            Phase::Failed { reason, .. } => client.dial_failed(now, self.station, reason),
            Phase::Up { io, closing } => {
                let (link, reason) = (io.link(), closing.unwrap_or(CloseReason::Io));
                client.handle_link(now, LinkEvent::Down { link, reason })?;
            }
        }
        Ok(())
    }

    pub(crate) fn may_read(&self) -> bool {
        match &self.phase {
            Phase::Up { io, .. } => io.may_read(),
            Phase::Handshake { .. } | Phase::Failed { .. } => true,
        }
    }

    pub(crate) fn handle_input(&mut self, client: &mut Client, now: Now, bytes: &[u8]) -> Result {
        if !self.may_read() {
            return Err(Failure::new(
                TidingsStatus::WouldBlock,
                "the link is paused: write its output and poll the items first",
            ));
        }
        match (&mut self.phase, &mut self.tls) {
            (Phase::Up { io, .. }, tls) => {
                let is_over = match tls {
                    Some(tls) => tls.receive(bytes, io.input()).is_err() || tls.has_ended(),
                    None => {
                        io.input().extend_from_slice(bytes);
                        false
                    }
                };
                // After an error the client reports it and asks the caller to close the link.
                io.handle_read(client, now).ok();
                if is_over {
                    client.close_link(now, io.link(), CloseReason::Io).ok();
                }
            }
            (Phase::Handshake { .. }, Some(tls)) => {
                match shake_hands(client, now, self.station, tls, bytes) {
                    Ok(Some(up)) => self.phase = up,
                    Ok(None) => {}
                    Err(fault) => self.give_up(fault.text()),
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Passes the input of a paused link to the client again.
    pub(crate) fn retry_input(&mut self, client: &mut Client, now: Now) {
        if let Phase::Up { io, .. } = &mut self.phase
            && !io.may_read()
        {
            io.handle_read(client, now).ok();
        }
    }

    pub(crate) fn peek_output(
        &mut self,
        client: &mut Client,
        buffer: &mut [MaybeUninit<u8>],
    ) -> Result<usize> {
        let mut chunks: [&[u8]; 16] = Default::default();
        let (mut count, mut is_closing) = (0, false);
        if let Phase::Up { io, closing } = &mut self.phase {
            io.fill(client);
            (count, is_closing) = (io.chunks(&mut chunks), closing.is_some());
        }
        let has_output = match &mut self.tls {
            Some(tls) => {
                match count {
                    0 if is_closing => tls.close(),
                    0 => {}
                    _ => _ = tls.seal(&chunks[..count]),
                }
                tls.wants_write()
            }
            None => count > 0,
        };
        if !has_output {
            return Err(EMPTY);
        }
        if buffer.is_empty() {
            return Err(TOO_SMALL);
        }
        self.offered = match &mut self.tls {
            Some(tls) => {
                let mut copied = 0;
                write_records(tls, |records| {
                    copied = copy(records.iter().map(|record| &**record), buffer);
                    0
                });
                copied
            }
            None => copy(chunks.into_iter(), buffer),
        };
        Ok(self.offered)
    }

    pub(crate) fn handle_written(&mut self, client: &mut Client, now: Now, bytes: usize) -> Result {
        let left = self.offered.checked_sub(bytes);
        self.offered =
            left.ok_or_else(|| Failure::refused("the count exceeds the peeked output"))?;
        let tls = self.tls.as_mut();
        let plain = tls.map_or(bytes, |tls| write_records(tls, |_| bytes));
        if let Phase::Up { io, .. } = &mut self.phase {
            io.wrote(client, now, plain);
        }
        self.retry_input(client, now);
        Ok(())
    }
}

impl Phase {
    fn up(client: &mut Client, now: Now, station: StationRef, binding: Binding) -> Result<Self> {
        let dialled = Some(station);
        let link = client.handle_link(now, LinkEvent::Up { dialled, binding })?;
        let (io, closing) = (LinkIo::new(link), None);
        Ok(Self::Up { io, closing })
    }
}

/// Returns the next phase once the TLS handshake is complete.
fn shake_hands(
    client: &mut Client,
    now: Now,
    station: StationRef,
    tls: &mut Session,
    bytes: &[u8],
) -> std::result::Result<Option<Phase>, TlsFault> {
    let mut early = BytesMut::new();
    tls.receive(bytes, &mut early)?;
    if tls.has_ended() {
        return Err(TlsFault::Io);
    }
    let Some(binding) = tls.channel() else {
        return Ok(None);
    };
    client.refresh_entropy();
    let mut phase = Phase::up(client, now, station, binding).or(Err(TlsFault::Io))?;
    if let Phase::Up { io, .. } = &mut phase {
        *io.input() = early;
        io.handle_read(client, now).ok();
    }
    Ok(Some(phase))
}

/// Copies as much as fits, and returns its length.
fn copy<'a>(chunks: impl Iterator<Item = &'a [u8]>, buffer: &mut [MaybeUninit<u8>]) -> usize {
    chunks.fold(0, |copied, chunk| {
        let len = chunk.len().min(buffer.len() - copied);
        buffer[copied..][..len].write_copy_of_slice(&chunk[..len]);
        copied + len
    })
}

/// Shows the queued records to `take`, which returns how many bytes leave the queue. Returns the
/// corresponding length of plaintext.
fn write_records(tls: &mut Session, take: impl FnMut(&[IoSlice<'_>]) -> usize) -> usize {
    struct Taker<F>(F);

    impl<F: FnMut(&[IoSlice<'_>]) -> usize> Write for Taker<F> {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.write_vectored(&[IoSlice::new(bytes)])
        }

        fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
            Ok(self.0(slices))
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    tls.write_to(&mut Taker(take)).map_or(0, |taken| taken.link)
}
