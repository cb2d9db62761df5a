//! Checks how a program opens, keeps and ends its link.

use std::time::{Duration, Instant};

use crate::rig::Rig;
use crate::wait::{Case, Checked, citing, wait_for};

/// How long the station refuses connections. A program's first retry falls within this time.
const OUTAGE: Duration = Duration::from_secs(2);
/// How long a subscriber may bear silence, with the one extension of WIRE.md section 9.5.
const SILENCE: Duration = Duration::from_secs(45);
/// A little more than three keepalive intervals, after which every deadline of a link has passed.
const IDLE: Duration = Duration::from_secs(95);
/// The time between two polls of an idle link.
const IDLE_PAUSE: Duration = Duration::from_millis(50);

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
    let link = rig.begin()?;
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
    link.connection.flush()?;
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
    citing("8.2", || connection.expect_close())
}

/// The station keeps the connection open, but neither reads nor writes.
fn silent_station(rig: &mut Rig) -> Checked {
    let _link = rig.begin()?;
    rig.timeout = rig.timeout.saturating_add(SILENCE);
    rig.expect_resumption()
}

/// The station sends only `progress` and answers probes. The program must keep the link.
fn idle_link(rig: &mut Rig) -> Checked {
    let mut link = rig.begin()?;
    let start = Instant::now();
    wait_for(
        "the idle link to stay up",
        rig.timeout.with_limit(2 * IDLE),
        || {
            link.keep_alive();
            link.connection.poll(|_| None::<()>)?;
            std::thread::sleep(IDLE_PAUSE);
            Ok((start.elapsed() >= IDLE).then_some(()))
        },
    )?;
    rig.send(&mut link, [2])?;
    rig.expect_facts(&mut link, [2])
}
