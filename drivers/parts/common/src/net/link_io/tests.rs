use std::io::{self, ErrorKind, IoSlice};

use super::*;
use crate::net::transport::tests::{Pipe, ends, sessions};
use crate::{StationParts, StationSettings};
use bytes::Buf;
use tidings::crypto::SecretKey;
use tidings::tls::Session;
use tidings::{Action, LinkError, LinkEvent, Misuse, Transmit, Turn, WallMs};

fn second(n: u64) -> Now {
    Now::new(Instant::from_millis(n * 1000), WallMs::new(0))
}

/// A station's link over TLS, and the other side of its channel.
fn linked() -> (StationParts, Transport<Pipe>, LinkTask, Session, Pipe) {
    let settings = StationSettings::new(SecretKey::from_seed([1; 32])).listen("tls://127.0.0.1:0");
    let mut parts = settings.unwrap().build().unwrap();
    let ((near, mut far), (mut dialling, answering)) = (ends(), sessions());
    let mut transport = Transport::new(near, Some(answering), None);
    let mut early = BytesMut::new();
    let binding = loop {
        let mut said = Vec::new();
        while dialling.wants_write() {
            dialling.write_to(&mut said).unwrap();
        }
        far.say(&said);
        if let Some(binding) = transport.handshake(&mut early).unwrap() {
            break binding;
        }
        let mut heard = BytesMut::new();
        dialling.receive(&far.hear(), &mut heard).unwrap();
    };
    let up = LinkEvent::Up {
        dialled: None,
        binding,
    };
    let link = parts.station.handle_link(second(0), up).unwrap();
    (parts, transport, LinkTask::new(link, early), dialling, far)
}

#[test]
fn a_tls_failure_on_a_link_sends_an_alert() {
    let (mut parts, mut transport, mut link, mut dialling, mut far) = linked();
    let mut counters = IoCounters::default();
    assert!(!link.exchange(&mut parts.station, second(1), false));
    // A record that was changed on its way.
    far.say(&[23, 3, 3, 0, 32]);
    far.say(&[7; 32]);
    assert!(link.read(&mut transport, &mut counters));
    link.exchange(&mut parts.station, second(1), false);
    assert!(
        !link.is_over(&mut transport, second(1)),
        "it waits to be heard"
    );
    assert_eq!(link.reason(), CloseReason::ProtocolError);
    assert_eq!(link.fault(), Some(TlsFault::Protocol));
    assert!(link.deadline().is_some_and(|at| at <= second(2).mono));
    let told = dialling.receive(&far.hear(), &mut BytesMut::new());
    assert!(told.is_err(), "an alert, not {told:?}");
    assert!(far.has_ended());
    far.shut().unwrap();
    assert!(link.is_over(&mut transport, second(1)));
}

#[test]
fn a_peer_that_ignores_the_alert_is_dropped_after_a_second() {
    let (mut parts, mut transport, mut link, _, mut far) = linked();
    far.say(&[23, 3, 3, 0, 32]);
    far.say(&[7; 32]);
    assert!(link.read(&mut transport, &mut IoCounters::default()));
    link.exchange(&mut parts.station, second(1), false);
    assert!(!link.is_over(&mut transport, second(1)));
    assert!(link.is_over(&mut transport, second(2)));
}

#[test]
fn input_waits_while_the_driver_is_busy() {
    let (mut parts, mut transport, mut link, mut dialling, mut far) = linked();
    dialling.seal(&[&[0, 0]]);
    let mut said = Vec::new();
    dialling.write_to(&mut said).unwrap();
    far.say(&said);
    assert!(link.read(&mut transport, &mut IoCounters::default()));
    assert!(!link.exchange(&mut parts.station, second(1), true));
    assert!(link.is_held() && link.is_paused() && !link.accepts_input());
    assert!(link.exchange(&mut parts.station, second(1), false));
    assert!(!link.is_held() && link.accepts_input());
    assert_eq!(link.deadline(), None);
}

#[test]
fn a_peer_that_closes_first_gets_close_notify() {
    for notifies in [true, false] {
        let (mut parts, mut transport, mut link, mut peer, mut far) = linked();
        if notifies {
            let mut record = Vec::new();
            peer.close();
            peer.write_to(&mut record).unwrap();
            far.say(&record);
        } else {
            far.shut().unwrap();
        }
        let mut counters = IoCounters::default();
        let over = (0..5).any(|_| {
            link.read(&mut transport, &mut counters);
            link.write(&mut transport, second(1), &mut counters);
            link.exchange(&mut parts.station, second(1), false);
            link.is_over(&mut transport, second(1))
        });
        peer.receive(&far.hear(), &mut BytesMut::new()).unwrap();
        assert!(over && peer.has_ended() && far.has_ended(), "{notifies}");
    }
}

/// A socket that has room but never gets a readiness event.
struct Unsignalled {
    writable: bool,
}

impl Socket for Unsignalled {
    fn try_read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        Err(ErrorKind::WouldBlock.into())
    }

    fn try_write(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        match self.writable {
            true => Ok(slices.iter().map(|slice| slice.len()).sum()),
            false => Err(ErrorKind::WouldBlock.into()),
        }
    }

    fn assume_writable(&mut self) {
        self.writable = true;
    }

    fn shut(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[test]
fn a_blocked_write_is_retried_without_an_event() {
    let (_, _, mut link, ..) = linked();
    // A new dialling session has its ClientHello to send.
    let mut transport = Transport::new(Unsignalled { writable: false }, Some(sessions().0), None);
    let mut write_at = |millis| {
        let now = Now::new(Instant::from_millis(millis), WallMs::new(0));
        let wrote = link.write(&mut transport, now, &mut IoCounters::default());
        (wrote, link.deadline())
    };
    let blocked = (false, Some(Instant::from_millis(250)));
    assert_eq!(write_at(0), blocked);
    assert_eq!(write_at(249), blocked);
    assert_eq!(write_at(250), (true, None));
}

#[test]
fn delayed_output_has_a_deadline_and_is_released_by_an_empty_socket_or_a_close() {
    for closes in [false, true] {
        let (mut parts, mut transport, mut link, _peer, _far) = linked();
        link.coalescing.handle_write(second(1).mono, 100);
        link.coalescing.handle_read(crate::MAX_READ);
        link.exchange(&mut parts.station, second(1), false);
        assert_eq!(link.deadline(), Some(Instant::from_millis(1002)));
        match closes {
            true => link.close(second(1), CloseReason::Normal),
            false => assert!(link.read(&mut transport, &mut IoCounters::default())),
        }
        link.exchange(&mut parts.station, second(1), false);
        assert_eq!(link.delayed_until, None);
        assert!(!link.read(&mut transport, &mut IoCounters::default()));
    }
}

#[test]
fn only_a_link_whose_peer_is_silent_is_reset() {
    use CloseReason::{HandshakeTimeout, LivenessLost, Normal, SlowReader};
    for reason in [LivenessLost, HandshakeTimeout, Normal, SlowReader] {
        let (_, mut transport, mut link, _peer, _far) = linked();
        link.close(second(1), reason);
        assert!(!link.is_over(&mut transport, second(1)));
        assert!(link.is_over(&mut transport, second(2)));
        let is_silent = matches!(reason, LivenessLost | HandshakeTimeout);
        assert_eq!(transport.socket().is_abandoned, is_silent, "{reason:?}");
    }
}

/// Takes all input but its last byte, which stands for the start of the next frame.
struct Consumer(Intake);

impl Machine for Consumer {
    fn handle_input(
        &mut self,
        _: Now,
        _: LinkId,
        input: &mut BytesMut,
    ) -> Result<Intake, LinkError> {
        input.advance(input.len().saturating_sub(1));
        Ok(self.0)
    }

    fn handle_link(&mut self, _: Now, _: LinkEvent) -> Result<LinkId, Misuse> {
        Err(Misuse::DeadHandle)
    }

    fn handle_written(&mut self, _: Now, _: LinkId, _: usize) {}

    fn handle_timeout(&mut self, _: Now) -> Turn {
        Turn::Done
    }

    fn close_link(&mut self, _: Now, _: LinkId, _: CloseReason) -> Result<(), Misuse> {
        Ok(())
    }

    fn poll_action(&mut self) -> Option<Action> {
        None
    }

    fn poll_transmit(&mut self, _: LinkId, _: &mut Vec<u8>) -> Option<Transmit> {
        None
    }

    fn poll_timeout(&self) -> Option<Instant> {
        None
    }
}

const LONG: usize = 1 << 20;

/// A link whose machine has just taken a long frame.
fn after_a_long_frame(intake: Intake) -> LinkTask {
    let mut link = LinkTask::new(linked().2.io.link(), BytesMut::zeroed(LONG));
    link.exchange(&mut Consumer(intake), second(1), false);
    link
}

#[test]
fn only_a_dialled_link_keeps_a_large_buffer_while_input_pauses_and_only_for_a_second() {
    let limiter = crate::ConnectionLimiter::new(crate::ConnectionLimits::default(), 1);
    let permit = limiter.acquire([192, 0, 2, 1].into(), false, Instant::ORIGIN);
    for (permit, keeps) in [(None, true), (Some(permit.unwrap()), false)] {
        let mut link = after_a_long_frame(Intake::Open);
        let mut transport = Transport::new(Unsignalled { writable: true }, None, permit);
        for (now, keeps) in [(second(1), keeps), (second(2), false)] {
            link.exchange(&mut Consumer(Intake::Open), now, false);
            assert!(!link.read(&mut transport, &mut IoCounters::default()));
            assert_eq!(link.io.memory() >= LONG, keeps);
        }
    }
}

#[test]
fn a_link_that_the_core_pauses_keeps_no_large_buffer() {
    assert!(after_a_long_frame(Intake::Open).io.memory() >= LONG);
    for intake in [Intake::Paused, Intake::Later] {
        assert!(after_a_long_frame(intake).io.memory() < MAX_READ);
    }
}
