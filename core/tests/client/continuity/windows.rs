//! The start and end times of gap windows.

use tidings::code::CloseReason;
use tidings::inbound::queue::OnFull;
use tidings::wire::{Frame, Phase, Progress};
use tidings::{Intake, LinkEvent, Now, SubscriptionId, Turn};

use super::{MESH, NodeWithStations};
use crate::common::{Fact, at, base_config, items, move_to, open, signer};

const OTHER: [u8; 32] = [79; 32];

/// A node with one station, which it probes every 30 seconds.
fn node() -> NodeWithStations {
    NodeWithStations::with(base_config(signer(1)), &[MESH])
}

#[test]
fn a_window_starts_at_the_last_probe_that_was_answered_before_the_last_progress() {
    let mut slow = Slow::new();
    slow.takes(30_000);
    slow.pong(30_040);
    slow.progress(40_000);
    assert_eq!(slow.begins(), "interrupted 30000 io");
    // An answer says nothing about the frames before it.
    let mut slow = Slow::new();
    slow.takes(30_000);
    slow.progress(30_020);
    slow.pong(30_040);
    assert_eq!(slow.begins(), "interrupted 0 io");
}

/// A subscription at time 30,000, when the first probe is due. Probes are answered only on request.
struct Slow {
    node: NodeWithStations,
    stream: SubscriptionId,
    id: u64,
    /// The last probe and the number of its unwritten bytes.
    nonce: [u8; 16],
    left: usize,
}

impl Slow {
    fn new() -> Self {
        let mut node = node();
        let stream = node.subscribed();
        for heard in [10_000, 20_000, 29_900] {
            node.time(heard);
            node.progress(0, 0);
        }
        let (id, nonce) = (node.id(0), [0; 16]);
        let mut slow = Self {
            node,
            stream,
            id,
            nonce,
            left: 0,
        };
        slow.probe(30_000);
        slow
    }

    fn time(&mut self, to: u64) {
        move_to(&mut self.node.client, at(to));
        while self.node.client.handle_timeout(at(to)) == Turn::More {}
        self.node.now = to;
    }

    /// Passes a due probe to a transport that writes nothing.
    fn probe(&mut self, at: u64) {
        self.time(at);
        let link = self.far().id;
        let mut out = Vec::new();
        while self.node.client.poll_transmit(link, &mut out).is_some() {}
        match Frame::decode(&out[4..], Phase::Established) {
            Ok(Frame::Ping(nonce)) => (self.nonce, self.left) = (*nonce, out.len()),
            other => panic!("{other:?}"),
        }
    }

    /// Reports the probe as written.
    fn takes(&mut self, now: u64) {
        let link = self.far().id;
        let left = core::mem::take(&mut self.left);
        self.node.client.handle_written(at(now), link, left);
    }

    fn far(&mut self) -> &mut super::Far {
        self.node.stations[0].far.as_mut().expect("a link")
    }

    fn hears(&mut self, now: u64, frame: &Frame<'_>) {
        self.time(now);
        let far = self.node.stations[0].far.as_mut().expect("a link");
        let taken = far.frame(&mut self.node.client, at(now), frame);
        assert_eq!(taken, Ok(Intake::Open));
    }

    fn progress(&mut self, now: u64) {
        let progress = Progress {
            id: self.id,
            offset: 0,
            behind_ms: 0,
        };
        self.hears(now, &Frame::Progress(progress));
    }

    fn pong(&mut self, now: u64) {
        let nonce = self.nonce;
        self.hears(now, &Frame::Pong(&nonce));
    }

    /// Ends the link and returns the start of the window.
    fn begins(mut self) -> String {
        self.node.down(0, CloseReason::Io);
        let words = self.node.words(self.stream);
        assert_eq!(words.len(), 1, "{words:?}");
        words[0].clone()
    }
}

/// The delay of the station's frames keeps growing.
/// The `progress` reaches back to before the replay began, and must not hide the replay's end.
#[test]
fn an_interruption_after_a_replay_starts_where_the_station_resumed() {
    let mut node = node();
    let stream = node.subscribed();
    node.down(0, CloseReason::Io);
    node.time(14_000);
    node.up(0);
    let resumed_at = node.now;
    node.resumed(0, 2);
    node.event_at(0, 1, 1);
    node.time(resumed_at + 3000);
    node.stations[0].offset = 1;
    node.progress(0, 10_000);
    node.event_at(0, 2, 2);
    node.down(0, CloseReason::Io);
    let interrupted = format!("interrupted {resumed_at} io");
    let words = ["interrupted 0 io", "resumed 2", "1", "2", &interrupted];
    assert_eq!(node.words(stream), words);
}

#[test]
fn an_unanswered_probe_does_not_move_the_window() {
    let slow = || {
        let mut slow = Slow::new();
        slow.takes(30_000);
        [39_000, 48_000, 57_000]
            .into_iter()
            .for_each(|now| slow.progress(now));
        slow.probe(60_000);
        slow
    };
    for taken in [false, true] {
        let mut slow = slow();
        if taken {
            slow.takes(60_000);
        }
        slow.progress(61_000);
        assert_eq!(slow.begins(), "interrupted 0 io");
    }
    // The second answer gives a bound for the second probe only.
    let mut slow = slow();
    slow.takes(60_000);
    slow.pong(61_500);
    slow.progress(62_000);
    assert_eq!(slow.begins(), "interrupted 60000 io");
}

/// The transport writes in pieces, or the driver reports the writes late.
#[test]
fn a_probes_time_counts_from_when_it_was_handed_out() {
    let mut slow = Slow::new();
    slow.progress(39_000);
    slow.progress(48_000);
    slow.takes(50_000);
    slow.pong(50_010);
    slow.progress(50_020);
    assert_eq!(slow.begins(), "interrupted 30000 io");
}

/// A subscription that gets a `progress` after 15 seconds of silence.
fn after_a_silence() -> (NodeWithStations, SubscriptionId) {
    let mut node = node();
    let stream = node.subscribed();
    node.time(10_000);
    node.progress(0, 0);
    node.time(25_000);
    node.progress(0, 0);
    (node, stream)
}

#[test]
fn a_frame_before_the_first_probe_may_date_from_the_handshake() {
    let (mut node, stream) = after_a_silence();
    node.time(26_000);
    node.down(0, CloseReason::Io);
    assert_eq!(node.words(stream), ["interrupted 0 io"]);
}

#[test]
fn an_answered_probe_bounds_the_age_of_later_frames() {
    let (mut node, stream) = after_a_silence();
    // The probe at 30,000 is answered at once.
    node.time(33_000);
    node.progress(0, 0);
    node.down(0, CloseReason::Io);
    assert_eq!(node.words(stream), ["interrupted 30000 io"]);
}

#[test]
fn a_frame_after_a_pause_may_date_from_its_start() {
    let mut node = node();
    let request = open().on_full(OnFull::Pause).queue_capacity(2);
    let stream = node.client.subscribe(at(0), request).expect("a stream");
    node.accept(0);
    let (id, object) = (node.id(0), Fact::numbered(1).sign(&signer(7)));
    let far = node.stations[0].far.as_mut().expect("a link");
    let taken = far.event(&mut node.client, at(0), id, 1, &object);
    assert_eq!(taken, Ok(Intake::Paused));
    node.now = 5000;
    let far = node.stations[0].far.as_mut().expect("a link");
    let progress = Frame::Progress(Progress {
        id,
        offset: 1,
        behind_ms: 0,
    });
    let taken = far.frame(&mut node.client, at(5000), &progress);
    assert_eq!(taken, Ok(Intake::Paused));
    let first = items(&mut node.client, stream);
    assert_eq!(crate::common::words(&first), ["caught_up", "1"]);
    node.now = 9000;
    let far = node.stations[0].far.as_mut().expect("a link");
    let taken = far.raw(&mut node.client, at(9000), &[]);
    assert_eq!(taken, Ok(Intake::Open));
    node.down(0, CloseReason::Io);
    assert_eq!(node.words(stream), ["interrupted 0 io"]);
}

/// A suspend of 3 seconds triggers no probe. The monotonic clock stops, or runs past the timer at
/// 30,000.
#[test]
fn a_frame_after_a_short_suspend_may_date_from_before_it() {
    for stood in [3000, 0] {
        let awake = |ms: u64| Now::new(at(ms - stood).mono, at(ms).wall);
        for read in [31_000, 32_000] {
            let mut node = node();
            let stream = node.subscribed();
            for heard in [9000, 18_000, 27_000] {
                node.time(heard);
                node.progress(0, 0);
            }
            node.time(28_000);
            let id = node.id(0);
            while node.client.handle_timeout(awake(31_000)) == Turn::More {}
            let progress = Frame::Progress(Progress {
                id,
                offset: 0,
                behind_ms: 0,
            });
            let far = node.stations[0].far.as_mut().expect("a link");
            let taken = far.frame(&mut node.client, awake(read), &progress);
            assert_eq!(taken, Ok(Intake::Open));
            let (link, reason) = (far.id, CloseReason::Io);
            let down = LinkEvent::Down { link, reason };
            let told = node.client.handle_link(awake(read + 1), down);
            assert!(told.is_ok());
            let wanted = "interrupted 0 io";
            assert_eq!(node.words(stream), [wanted], "mono stood for {stood}");
        }
    }
}

/// One of two meshes stays down. StationScript is no interruption, because the other still serves.
#[test]
fn a_mesh_that_stays_away_for_two_minutes_is_a_gap_though_another_carries() {
    let mut node = NodeWithStations::of_meshes(&[MESH, OTHER]);
    let stream = node.subscribed();
    node.time(10_000);
    node.progress(1, 0);
    node.time(12_000);
    node.down(1, CloseReason::Io);
    node.time_with_progress(131_500, &[0]);
    assert!(node.words(stream).is_empty());
    node.time(132_000);
    assert_eq!(node.words(stream), ["gap 10000..132000 lost"]);
    // The mesh returns without a replay, which gives a second gap.
    node.up(1);
    let back = node.now;
    node.expired(1);
    let words = node.words(stream);
    assert_eq!(words, [format!("gap 132000..{back} expired")]);
}

#[test]
fn a_holder_whose_mate_accepted_plainly_leaves_a_gap_up_to_that() {
    let mut node = NodeWithStations::of_meshes(&[MESH, OTHER, OTHER]);
    let stream = node.subscribe();
    node.accept(0);
    node.accept(1);
    node.time(10_000);
    node.progress(1, 0);
    node.time(12_000);
    node.down(1, CloseReason::Io);
    node.time(15_000);
    node.accept(2);
    node.time_with_progress(140_000, &[0, 2]);
    let words = node.words(stream);
    assert_eq!(words, ["gap 10000..15000 lost"]);
}
