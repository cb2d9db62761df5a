//! Conformance cases that check to whom a station (server) gives an *anycast*, a publication for
//! only one subscriber. With the capability `workers`, only a subscription that has asked for
//! anycasts may get one (WIRE.md section 9.15). The cases play the clients.

use tidings::wire::capability::WORKERS;
use tidings::wire::{Frame, Route, Subscribe};

use crate::reader::Reader;
use crate::station_rig::{Rig, subscription};
use crate::wait::{Case, Checked};

pub const ALL: &[Case<Rig>] = &[("workers", workers), ("older_workers", older_workers)];

/// A watcher gets broadcasts, but no anycast, whether or not there is a worker.
fn workers(rig: &mut Rig) -> Checked {
    let mut watcher = subscribe(rig, false)?;
    rig.queue_to(Route::One, &rig.facts.anycast(1)?);
    rig.expect_answer(&["no_subscriber"])?;
    let mut worker = subscribe(rig, true)?;
    expect_anycasts(rig, &mut worker)?;
    watcher.expect_no_event("for a subscription that is no worker")?;
    rig.publish([1])?;
    rig.expect_events(&mut watcher, [1])?;
    rig.expect_events(&mut worker, [1])
}

/// On a link without the capability, every subscription is a worker.
fn older_workers(rig: &mut Rig) -> Checked {
    let _watcher = subscribe(rig, false)?;
    let mut worker = rig.subscribe(None)?;
    expect_anycasts(rig, &mut worker)
}

fn subscribe(rig: &Rig, worker: bool) -> Checked<Reader> {
    let request = Subscribe {
        worker,
        ..subscription(&rig.facts.topic, None)
    };
    let need = (WORKERS, "the station does not announce workers");
    rig.subscribe_by(&[need], &Frame::Subscribe(request))
}

/// Publishes four anycasts, and expects all of them at this worker.
fn expect_anycasts(rig: &mut Rig, worker: &mut Reader) -> Checked {
    for seq in 2..=5 {
        let job = rig.facts.anycast(seq)?;
        rig.queue_to(Route::One, &job);
        rig.expect_answer(&["routed"])?;
        worker.expect(&format!("anycast {seq} at the worker"), |frame| {
            matches!(frame, Frame::Event(event) if event.publication == job).then_some(())
        })?;
    }
    Ok(())
}
