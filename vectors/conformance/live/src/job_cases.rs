//! Conformance cases that check how a station (server) places a *job*, an anycast that is no call.
//! With the capability `jobs`, it offers a job only to a worker that has asked for one, and answers
//! the sender only after that worker (WIRE.md section 9.16). The cases play the clients.

use tidings::code::{CloseReason, PublishRefusal};
use tidings::wire::capability::{FLOW_CONTROL, JOBS, WORKERS};
use tidings::wire::{Frame, Goodbye, JobStep, Pace, Route, Subscribe};

use crate::connection::items;
use crate::reader::Reader;
use crate::rules::Blame;
use crate::station_rig::{FOR_CREDIT, Need, Rig, subscription};
use crate::wait::{Case, Checked, wait_for};

pub const ALL: &[Case<Rig>] = &[
    ("jobs", jobs),
    ("job_requests", job_requests),
    ("job_credit", job_credit),
    ("busy_workers", busy_workers),
    ("returned_jobs", returned_jobs),
    ("refused_jobs", refused_jobs),
    ("unconfirmed_jobs", unconfirmed_jobs),
    ("pushed_jobs", pushed_jobs),
];

const FOR_JOBS: &[Need] = &[
    (JOBS, "the station does not announce jobs"),
    (WORKERS, "the station does not announce workers"),
    (FLOW_CONTROL, "the station does not announce flow_control"),
];

const GOODBYE: Frame<'_> = Frame::Goodbye(Goodbye {
    detail: "",
    reason: CloseReason::Normal,
});

/// Only a request allows an offer, and `routed` follows `job_taken`.
fn jobs(rig: &mut Rig) -> Checked {
    let mut worker = begin(rig)?;
    let job = send(rig, 1)?;
    worker.expect_no_event("or offer before job_wanted")?;
    tell(&mut worker, JobStep::Wanted);
    expect_offer(rig, &mut worker, &job)?;
    worker.connection.settle()?;
    let no_answer = rig.publisher.settle();
    no_answer.context("before the worker's answer:")?;
    take(rig, &mut worker)?;
    send(rig, 2)?;
    worker.expect_no_event("or second offer for one request")
}

/// A repeated or a withdrawn request allows no further offer, but `ask` counts it.
fn job_requests(rig: &mut Rig) -> Checked {
    let mut worker = begin(rig)?;
    ask(&mut worker)?;
    ask(&mut worker)?;
    let job = send(rig, 1)?;
    expect_ask(expect_offer(rig, &mut worker, &job)?, 2)?;
    take(rig, &mut worker)?;
    tell(&mut worker, JobStep::Wanted);
    tell(&mut worker, JobStep::Returned);
    worker.connection.settle()?;
    let job = send(rig, 2)?;
    worker.expect_no_event("or offer for a withdrawn request")?;
    tell(&mut worker, JobStep::Wanted);
    expect_ask(expect_offer(rig, &mut worker, &job)?, 4)?;
    take(rig, &mut worker)
}

fn expect_ask(given: u64, requests: u64) -> Checked {
    match given == requests {
        true => Ok(()),
        false => Err(format!("`ask` is {given} after {requests} requests").into()),
    }
}

/// An offer needs no credit, and leaves the credit for other publications.
fn job_credit(rig: &mut Rig) -> Checked {
    rig.replace_publisher(FOR_JOBS)?;
    let mut request = rig.paced(Pace::Always, items(1));
    request.subscribe.worker = true;
    let needs = [FOR_JOBS, &[FOR_CREDIT]].concat();
    let mut worker = rig.subscribe_by(&needs, &Frame::SubscribePaced(request))?;
    offer(rig, &mut worker, 1)?;
    take(rig, &mut worker)?;
    rig.publish([1])?;
    rig.expect_events(&mut worker, [1])?;
    offer(rig, &mut worker, 2)?;
    take(rig, &mut worker)
}

/// A job that nobody wants goes back to its sender, and is no copy when it comes again.
fn busy_workers(rig: &mut Rig) -> Checked {
    let mut worker = begin(rig)?;
    send(rig, 1)?;
    rig.expect_answer(&["queue_full"])?;
    offer(rig, &mut worker, 1)?;
    take(rig, &mut worker)
}

/// After each way to return an offer, another worker gets the job.
fn returned_jobs(rig: &mut Rig) -> Checked {
    let mut staying = begin(rig)?;
    let ways = [
        Frame::Job(JobStep::Returned, 1),
        Frame::Unsubscribe(1),
        GOODBYE,
    ];
    for (seq, way) in (1..).zip(ways) {
        let mut leaving = subscribe(rig, FOR_JOBS)?;
        let job = offer(rig, &mut leaving, seq)?;
        leaving.connection.queue(&way);
        leaving.connection.drain()?;
        tell(&mut staying, JobStep::Wanted);
        let scene = format!("after {}:", way.frame_type());
        expect_offer(rig, &mut staying, &job).context(scene)?;
        take(rig, &mut staying)?;
    }
    Ok(())
}

/// A worker's refusal is the sender's answer, even if another worker waits.
fn refused_jobs(rig: &mut Rig) -> Checked {
    let (mut worker, mut other) = (begin(rig)?, subscribe(rig, FOR_JOBS)?);
    offer(rig, &mut worker, 1)?;
    ask(&mut other)?;
    tell(&mut worker, JobStep::Refused);
    worker.connection.drain()?;
    rig.expect_answer(&["worker_refused"])?;
    other.expect_no_event("or offer of a refused job")
}

/// The program of a worker that vanishes or stays silent may have the job, so nobody else gets it.
fn unconfirmed_jobs(rig: &mut Rig) -> Checked {
    let (mut vanishing, mut silent) = (begin(rig)?, subscribe(rig, FOR_JOBS)?);
    let mut other = subscribe(rig, FOR_JOBS)?;
    offer(rig, &mut vanishing, 1)?;
    ask(&mut silent)?;
    drop(vanishing);
    rig.expect_answer(&["unconfirmed"])?;

    let job = send(rig, 2)?;
    expect_offer(rig, &mut silent, &job)?;
    ask(&mut other)?;
    rig.expect_answer(&["unconfirmed"])?;
    other.expect_no_event("or offer of an unconfirmed job")
}

/// If the sender or the worker lacks the capability, the job arrives unasked in an `event`.
fn pushed_jobs(rig: &mut Rig) -> Checked {
    let mut newer = subscribe(rig, FOR_JOBS)?;
    expect_push(rig, &mut newer, 1).context("from a sender without jobs:")?;
    newer.connection.queue(&Frame::Unsubscribe(1));
    newer.connection.settle()?;

    rig.replace_publisher(FOR_JOBS)?;
    let mut older = subscribe(rig, &FOR_JOBS[1..])?;
    expect_push(rig, &mut older, 2).context("for a worker without jobs:")
}

/// Gives the publisher the capability, and returns a worker that has not asked yet.
fn begin(rig: &mut Rig) -> Checked<Reader> {
    rig.replace_publisher(FOR_JOBS)?;
    subscribe(rig, FOR_JOBS)
}

fn subscribe(rig: &Rig, needs: &[Need]) -> Checked<Reader> {
    let request = Subscribe {
        worker: true,
        ..subscription(&rig.facts.topic, None)
    };
    rig.subscribe_by(needs, &Frame::Subscribe(request))
}

/// Lets the worker ask, sends a job, and waits for its offer. Returns the job.
fn offer(rig: &mut Rig, worker: &mut Reader, seq: u64) -> Checked<Vec<u8>> {
    tell(worker, JobStep::Wanted);
    let job = send(rig, seq)?;
    expect_offer(rig, worker, &job)?;
    Ok(job)
}

fn send(rig: &mut Rig, seq: u64) -> Checked<Vec<u8>> {
    let job = rig.facts.anycast(seq)?;
    rig.queue_to(Route::One, &job);
    rig.publisher.drain()?;
    Ok(job)
}

/// Returns the offer's `ask`. On a slow host, the station may stop holding the job first, and the
/// sender then sends it again.
fn expect_offer(rig: &mut Rig, worker: &mut Reader, job: &[u8]) -> Checked<u64> {
    wait_for("an offer of the job", rig.timeout, || {
        let came_back = rig.publisher.poll(|frame| match frame {
            Frame::Published(answer) => {
                (answer.reason == Some(PublishRefusal::QueueFull)).then_some(())
            }
            _ => None,
        })?;
        if came_back.is_some() {
            rig.queue_to(Route::One, job);
        }
        worker.poll(|frame| match frame {
            Frame::JobOffer(offer) => {
                (offer.id == 1 && offer.publication == job).then_some(offer.offset)
            }
            _ => None,
        })
    })
}

fn expect_push(rig: &mut Rig, worker: &mut Reader, seq: u64) -> Checked {
    let job = send(rig, seq)?;
    rig.expect_answer(&["routed"])?;
    worker.expect("the job in an event", |frame| {
        matches!(frame, Frame::Event(event) if event.publication == job).then_some(())
    })
}

/// Asks for a job, and waits until the station has read that.
fn ask(worker: &mut Reader) -> Checked {
    tell(worker, JobStep::Wanted);
    worker.connection.settle()
}

fn take(rig: &mut Rig, worker: &mut Reader) -> Checked {
    tell(worker, JobStep::Taken);
    worker.connection.drain()?;
    rig.expect_answer(&["routed"])
}

fn tell(worker: &mut Reader, step: JobStep) {
    worker.connection.queue(&Frame::Job(step, 1));
}
