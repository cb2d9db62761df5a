//! Conformance cases that check how a client program opens, keeps and ends its *link*, the
//! connection to its server.
//!
//! The program must dial again after a refused connection or an invalid frame, use a new nonce in
//! each handshake, and refuse a server that does not prove its key. The list here also has two
//! cases about timeouts from `deadline_cases.rs`.

use std::time::Duration;

use crate::deadline_cases::{idle_link, silent_station};
use crate::rig::Rig;
use crate::wait::{Case, Checked};

/// How long the station refuses connections. A program's first retry falls within this time.
const OUTAGE: Duration = Duration::from_secs(2);

pub const ALL: &[Case<Rig>] = &[
    ("refused_dial", refused_dial),
    ("invalid_frame", invalid_frame),
    ("fresh_nonces", fresh_nonces),
    WRONG_PROOF,
    ("silent_station", silent_station),
    ("idle_link", idle_link),
];
/// A publisher must pass this case too.
pub const WRONG_PROOF: Case<Rig> = ("wrong_proof", wrong_proof);

fn refused_dial(rig: &mut Rig) -> Checked {
    let mut link = rig.begin()?;
    // Without unread input, the closed connection lingers and keeps other cases off this port.
    link.connection.settle()?;
    rig.refuse_connections();
    drop(link);
    std::thread::sleep(OUTAGE);
    rig.listen_again()?;
    rig.expect_resumption()
}

/// The station keeps the connection open, so the program must end it.
fn invalid_frame(rig: &mut Rig) -> Checked {
    let mut link = rig.begin()?;
    // A frame of one byte that is not CBOR.
    link.connection.queue_bytes(&[0, 0, 0, 1, 0xff]);
    link.connection.drain()?;
    rig.expect_resumption()
}

/// A repeated nonce lets an attacker replay a recorded handshake.
fn fresh_nonces(rig: &mut Rig) -> Checked {
    let first = rig.connect(0)?.dialler_nonce;
    if rig.connect(0)?.dialler_nonce == first {
        return Err("two links of one run used the same handshake nonce".into());
    }
    rig.restart_program()?;
    if rig.connect(0)?.dialler_nonce == first {
        return Err("two runs used the same handshake nonce. give each fresh entropy".into());
    }
    Ok(())
}

/// The station does not prove its key, so the program must send it no request.
fn wrong_proof(rig: &mut Rig) -> Checked {
    rig.offer_lines();
    let mut connection = rig.connect_with_wrong_proof()?;
    connection.expect_close()
}
