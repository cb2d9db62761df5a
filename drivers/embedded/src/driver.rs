//! Runs the connection of an embedded node, which does no I/O itself.
//!
//! The firmware calls `turn` in a loop. When the node asks to dial, the `Phase` goes from idle to
//! connecting and open, and later through closing back to idle. All state is in the driver and none
//! in a future, so any future may be dropped. The driver reads again only when the previous input
//! has been taken, so one small buffer suffices.
//!
//! If connecting exceeds `CONNECT_TIMEOUT` or the transport fails, the driver hangs up, tells the
//! node and returns a `Fault`. After a TLS failure, it first allows `CLOSE_TIMEOUT` for the last
//! output. The node decides when to dial again.

use core::fmt;
use core::future::pending;
use core::ops::Range;

use embassy_futures::select::{Either, Either3, select, select3};
use embedded_io_async::{Error, ErrorKind, Read, Write};
use tidings::code::{DropReason, PublishRefusal};
use tidings::embedded::{AsSigner, Event, Node, Notice};
use tidings::{Duration, Instant, Now};

use crate::{Channel, Clock, Fault, Local, Transport};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a closing link may take to write its last output.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// For this long, a new connection vouches for the clock, so a wrong date does not end it.
const CLOCK_TRUSTED_FOR: Duration = Duration::from_secs(60);

/// Dials, reads, writes and runs the timers for one node.
///
/// On a device without a wall clock, it also keeps the node on its station's time. Only a handshake
/// shows that time, so the driver reconnects when a publication fails because of its date, unless
/// the connection is under a minute old.
pub struct Driver<'a, N, C, H = Local> {
    transport: N,
    clock: C,
    channel: H,
    phase: Phase,
    input: &'a mut [u8],
    /// The part of `input` that the channel has not taken.
    unread: Range<usize>,
    /// Whether the transport may still hold written bytes back.
    must_flush: bool,
    /// From when a wrong date may end the connection.
    next_clock_check: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Idle,
    Connecting { until: Instant },
    Open,
    Closing { until: Instant },
}

impl<'a, N: Transport, C: Clock> Driver<'a, N, C> {
    /// A driver without TLS, for a line that nobody can tap. The node needs `Config::allow_local`.
    ///
    /// `input` holds received bytes until the node takes them. A few hundred are enough.
    ///
    /// # Panics
    /// If `input` is empty.
    pub fn local(transport: N, clock: C, input: &'a mut [u8]) -> Self {
        Self::new(transport, clock, input, Local(()))
    }
}

impl<'a, N: Transport, C: Clock, H: Channel> Driver<'a, N, C, H> {
    pub(crate) fn new(transport: N, clock: C, input: &'a mut [u8], channel: H) -> Self {
        // An empty read would look like the end of every connection.
        assert!(!input.is_empty(), "the input buffer is empty");
        Self {
            transport,
            clock,
            channel,
            phase: Phase::Idle,
            input,
            unread: 0..0,
            must_flush: false,
            next_clock_check: Instant::ORIGIN,
        }
    }

    /// Does the work that is due, or else waits for the transport or a deadline. Call it in a loop,
    /// always with the same node.
    ///
    /// `handle` gets the node's events. The driver takes care of `Dial`, `Close` and
    /// `ClocksDisagree`. Answer `KeysWanted` after the turn. A refused call of the node may succeed
    /// after any turn.
    ///
    /// Dropping the future loses nothing, so it can be one branch of a `select`.
    ///
    /// # Errors
    /// A connection has failed. Log the fault and go on, because later turns dial again.
    pub async fn turn<const S: usize, const T: usize, K: AsSigner + ?Sized>(
        &mut self,
        node: &mut Node<'_, S, T, K>,
        mut handle: impl FnMut(Event<'_>),
    ) -> Result<(), Fault> {
        let now = self.clock.now();
        node.handle_timeout(now);
        if self.handle_events(now, node, &mut handle) || self.advance(now, node)? {
            return Ok(());
        }
        let deadlines = [node.poll_timeout(), self.poll_timeout()];
        let deadline = deadlines.into_iter().flatten().min();
        let result = match self.phase {
            Phase::Idle => {
                sleep(&self.clock, deadline).await;
                Ok(())
            }
            Phase::Connecting { .. } => self.connect(node, deadline).await,
            Phase::Open | Phase::Closing { .. } => self.exchange(node, deadline).await,
        };
        result.inspect_err(|_| self.hang_up(node))
    }

    /// Returns whether there was any event.
    fn handle_events<const S: usize, const T: usize, K: AsSigner + ?Sized>(
        &mut self,
        now: Now,
        node: &mut Node<'_, S, T, K>,
        handle: &mut impl FnMut(Event<'_>),
    ) -> bool {
        let mut has_any = false;
        while let Some(event) = node.poll_event() {
            has_any = true;
            handle(event);
            match event {
                Event::ClocksDisagree { .. } => node.adopt_station_time(now),
                Event::Close { .. } => self.close(now, node),
                Event::Dial => {
                    self.reset();
                    let until = now.mono.saturating_add(CONNECT_TIMEOUT);
                    self.phase = Phase::Connecting { until };
                }
                _ if blames_a_date(&event) => self.check_clock(now, node),
                _ => {}
            }
        }
        has_any
    }

    /// Ends the connection of a device without a wall clock, so that a new handshake follows.
    fn check_clock<const S: usize, const T: usize, K: AsSigner + ?Sized>(
        &mut self,
        now: Now,
        node: &mut Node<'_, S, T, K>,
    ) {
        if now.wall.as_millis() == 0 && node.is_connected() && self.next_clock_check <= now.mono {
            self.close(now, node);
        }
    }

    /// Does what needs no waiting. Returns whether there was anything.
    fn advance<const S: usize, const T: usize, K: AsSigner + ?Sized>(
        &mut self,
        now: Now,
        node: &mut Node<'_, S, T, K>,
    ) -> Result<bool, Fault> {
        match self.phase {
            Phase::Connecting { until } if until <= now.mono => {
                self.hang_up(node);
                Err(Fault::Connect(ErrorKind::TimedOut))
            }
            Phase::Open => {
                let unread = &self.input[self.unread.clone()];
                let taken = self.channel.handle_input(now, node, unread);
                self.unread.start += taken;
                let turned = self.channel.turn(now, node);
                Ok(turned.inspect_err(|_| self.close(now, node))? || taken > 0)
            }
            Phase::Closing { until }
                if until <= now.mono
                    || !self.must_flush && self.channel.output(node).is_empty() =>
            {
                self.hang_up(node);
                Ok(true)
            }
            _ => Ok(false),
        }
    }

    fn poll_timeout(&self) -> Option<Instant> {
        match self.phase {
            Phase::Connecting { until } | Phase::Closing { until } => Some(until),
            Phase::Idle => None,
            Phase::Open => self.channel.poll_timeout(),
        }
    }

    async fn connect<const S: usize, const T: usize, K: AsSigner + ?Sized>(
        &mut self,
        node: &mut Node<'_, S, T, K>,
        deadline: Option<Instant>,
    ) -> Result<(), Fault> {
        let first = select(self.transport.connect(), sleep(&self.clock, deadline)).await;
        if let Either::First(connected) = first {
            connected.map_err(Fault::Connect)?;
            let now = self.clock.now();
            self.channel.open(now, node)?;
            self.next_clock_check = now.mono.saturating_add(CLOCK_TRUSTED_FOR);
            self.phase = Phase::Open;
        }
        Ok(())
    }

    /// Waits for one write, one flush, one read or the deadline.
    async fn exchange<const S: usize, const T: usize, K: AsSigner + ?Sized>(
        &mut self,
        node: &mut Node<'_, S, T, K>,
        deadline: Option<Instant>,
    ) -> Result<(), Fault> {
        let (reader, writer) = self.transport.split();
        let may_read = self.phase == Phase::Open && self.unread.is_empty();
        let first = select3(
            write(writer, self.channel.output(node), self.must_flush),
            read(reader, self.input, may_read),
            sleep(&self.clock, deadline),
        );
        match first.await {
            Either3::First(written) => {
                let written = written?;
                self.must_flush = written > 0;
                self.channel.handle_written(self.clock.now(), node, written);
            }
            Either3::Second(read) => self.unread = 0..read?,
            Either3::Third(()) => {}
        }
        Ok(())
    }

    /// Starts to write the last output of an open connection.
    fn close<const S: usize, const T: usize, K: AsSigner + ?Sized>(
        &mut self,
        now: Now,
        node: &mut Node<'_, S, T, K>,
    ) {
        if self.phase == Phase::Open {
            self.channel.close(now, node);
            let until = now.mono.saturating_add(CLOSE_TIMEOUT);
            self.phase = Phase::Closing { until };
        }
    }

    fn hang_up<const S: usize, const T: usize, K: AsSigner + ?Sized>(
        &mut self,
        node: &mut Node<'_, S, T, K>,
    ) {
        self.reset();
        node.handle_disconnected(self.clock.now());
    }

    fn reset(&mut self) {
        if core::mem::replace(&mut self.phase, Phase::Idle) != Phase::Idle {
            self.transport.close();
        }
        self.channel.reset();
        (self.unread, self.must_flush) = (0..0, false);
    }
}

/// Whether the station or the node has rejected a publication as too old or too new.
fn blames_a_date(event: &Event<'_>) -> bool {
    match event {
        Event::Notice(_, Notice::Dropped(dropped)) => dropped.reason == DropReason::OutOfDate,
        Event::Settled { refusal, .. } => matches!(
            refusal,
            Some(PublishRefusal::Expired | PublishRefusal::NotYetValid)
        ),
        _ => false,
    }
}

/// Returns the number of written bytes, or 0 after a flush. Without work, it never returns.
async fn write(mut writer: impl Write, output: &[u8], must_flush: bool) -> Result<usize, Fault> {
    let written = match output {
        [] if must_flush => writer.flush().await.map(|()| 0),
        [] => pending().await,
        _ => match writer.write(output).await {
            Ok(0) => return Err(Fault::Io(ErrorKind::WriteZero)),
            written => written,
        },
    };
    written.map_err(|error| Fault::Io(error.kind()))
}

async fn read(mut reader: impl Read, input: &mut [u8], may_read: bool) -> Result<usize, Fault> {
    if !may_read {
        return pending().await;
    }
    match reader.read(input).await {
        Ok(0) => Err(Fault::Ended),
        read => read.map_err(|error| Fault::Io(error.kind())),
    }
}

async fn sleep(clock: &impl Clock, deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => clock.sleep_until(deadline).await,
        None => pending().await,
    }
}

impl<N, C, H> fmt::Debug for Driver<'_, N, C, H> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("Driver");
        fields.field("phase", &self.phase).finish_non_exhaustive()
    }
}
