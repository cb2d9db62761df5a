//! Checks the calls that wait in a client's line.
//!
//! A call leaves the line once. The client never writes one that was refused, has failed or was
//! withdrawn, and it numbers the facts of a topic in the order of their calls. The length of a
//! payload names its call, because a seal does not hide that.

use tidings::crypto::SEAL_TAG;
use tidings::internal::node::{LineEvent, Offered, Op};
use tidings::wire::{Body, Publication, to_payload};
use tidings::{Client, Publish, Refused};

/// The length of the first call's payload. Every other publication of a script is shorter.
const FIRST_LEN: usize = 26;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// Its caller waits for `Left`.
    Waiting,
    /// The client publishes or fails it without an event.
    Kept,
    Published,
    Refused,
    Withdrawn,
}

#[derive(Debug)]
struct Call {
    op: Option<Op>,
    state: State,
    topic: &'static str,
    /// Whether a group covered its topic at the time of the call.
    needs_seal: bool,
    was_written: bool,
    /// The epoch and the number with which it was last written, unless it is a job.
    number: Option<(Option<u64>, u64)>,
}

#[derive(Debug, Default)]
pub struct Line {
    calls: Vec<Call>,
}

impl Line {
    pub fn calls(&self) -> usize {
        self.calls.len()
    }

    pub fn next_payload(&self) -> Vec<u8> {
        // A text of 24 to 255 bytes has a head of two.
        to_payload(&"x".repeat(FIRST_LEN - 2 + self.calls.len())).expect("a text")
    }

    pub fn called(
        &mut self,
        topic: &'static str,
        needs_seal: bool,
        offered: &Result<Offered, Refused<Publish>>,
    ) {
        let (op, state) = match *offered {
            Ok(Offered::Kept(op)) => (Some(op), State::Kept),
            Ok(Offered::Taken(op, _)) => (Some(op), State::Published),
            Ok(Offered::Waiting(op)) => (Some(op), State::Waiting),
            Err(_) => (None, State::Refused),
        };
        let is_new = op.is_none() || self.calls.iter().all(|call| call.op < op);
        assert!(is_new, "{op:?} does not follow the earlier calls");
        self.calls.push(Call {
            op,
            state,
            topic,
            needs_seal,
            was_written: false,
            number: None,
        });
    }

    /// Cancels a call, in any state. The program must have taken all events.
    pub fn withdraw(&mut self, client: &mut Client, index: usize) -> Option<()> {
        let call = &mut self.calls[index];
        let is_returned = client.withdraw(call.op?).is_some();
        let is_right = call.state == State::Kept || is_returned == (call.state == State::Waiting);
        assert!(is_right, "withdrawing {call:?} returns it: {is_returned}");
        assert!(!(is_returned && call.was_written), "{call:?} is returned");
        is_returned.then(|| call.state = State::Withdrawn)
    }

    pub fn handle_ready(&mut self, client: &mut Client) {
        while let Some(event) = client.poll_line() {
            if let LineEvent::Left(op, _, result) = event {
                let call = self.calls.iter_mut().find(|call| call.op == Some(op));
                let call = call.expect("the program has made the call");
                match (call.state, result.is_ok()) {
                    (State::Waiting, true) => call.state = State::Published,
                    (State::Waiting, false) if !call.was_written => call.state = State::Refused,
                    _ => panic!("{call:?} leaves the line twice"),
                }
            }
        }
    }

    /// Checks a publication of the client. Returns whether it comes from the line.
    pub fn wrote(&mut self, publication: &Publication<'_>) -> bool {
        let (len, is_sealed) = match publication.body {
            Body::Payload(payload) => (payload.len(), false),
            Body::Sealed(sealed) => (sealed.ct.len() - SEAL_TAG, true),
            _ => return false,
        };
        let Some(index) = len.checked_sub(FIRST_LEN) else {
            return false;
        };
        let call = &mut self.calls[index];
        match call.state {
            State::Refused | State::Withdrawn => panic!("{call:?} is written"),
            State::Kept => call.state = State::Published,
            // The driver writes before it takes the event.
            State::Waiting | State::Published => {}
        }
        assert_eq!(publication.topic, call.topic);
        assert!(is_sealed || !call.needs_seal, "{call:?} is in the clear");
        call.was_written = true;
        if !publication.one {
            call.number = Some((publication.epoch, publication.seq));
            self.check_order(index);
        }
        true
    }

    /// A call can pass one that waits for another group's keys, so only unsealed ones are compared.
    fn check_order(&self, index: usize) {
        let call = &self.calls[index];
        for (at, other) in self.calls.iter().enumerate() {
            if let Some(((epoch, seq), (other_epoch, other_seq))) = call.number.zip(other.number)
                && (call.topic, epoch) == (other.topic, other_epoch)
                && !(call.needs_seal || other.needs_seal)
            {
                let is_ordered = seq.cmp(&other_seq) == index.cmp(&at);
                assert!(is_ordered, "{call:?} and {other:?} swap places");
            }
        }
    }

    pub fn has_waiting_calls(&self) -> bool {
        self.calls.iter().any(|call| call.state == State::Waiting)
    }
}
