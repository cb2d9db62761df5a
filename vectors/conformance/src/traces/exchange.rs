//! Passes the frames of a test vector's step to the client or station (server) under test, and
//! turns the frames that it sends into JSON, for comparison with the expected ones.
//!
//! The runners in `station.rs`, `node.rs`, `jobs.rs`, `mesh.rs` and `paced.rs` share this format.

use serde_json::Value;
use tidings::Now;
use tidings::crypto::Profile;
use tidings::pump::Machine;
use tidings::wire::capability::{CREDIT, JOBS, WORKERS};
use tidings::wire::{Frame, Publication};

use crate::entry::{Error, Fields, Result, without_nulls};
use crate::peer::{Peer, framed};
use crate::wire::frames::fields;

/// Sends the step's body. If that ends the link, the `goodbye` appears in the step's output.
pub(super) fn send(machine: &mut dyn Machine, peer: Option<&mut Peer>, step: &Value) -> Result<()> {
    let peer = peer.ok_or("the link is not up")?;
    match peer.send_bytes(machine, step.now()?, &framed(&step.bytes("hex")?)) {
        Err(Error::Refused(_)) => Ok(()),
        other => other,
    }
}

/// Reads the machine's frames, except those whose timing is its own choice.
pub(super) fn receive(machine: &mut dyn Machine, peer: &Peer, now: Now) -> Result<Vec<Value>> {
    let mut out = Vec::new();
    for body in peer.receive(machine, now)? {
        let frame = Frame::decode_with(&body, CREDIT | WORKERS | JOBS)?;
        if !matches!(
            frame,
            Frame::Ping(_) | Frame::Progress(_) | Frame::Credit(_)
        ) {
            out.push(describe(&frame)?);
        }
    }
    Ok(out)
}

/// A frame's type and fields, without its publication. An offer shows the `seq` of its job.
pub(super) fn describe(frame: &Frame<'_>) -> Result<Value> {
    let mut fields = fields(frame)?;
    fields["frame_type"] = frame.frame_type().into();
    fields["publication"] = Value::Null;
    if let Frame::JobOffer(offer) = frame {
        fields["seq"] = Publication::parse(offer.publication, Profile::ED25519)?
            .seq
            .into();
    }
    Ok(without_nulls(fields))
}
