//! Conformance cases for a *worker*, a subscriber that takes *jobs*. They play a station (server)
//! that offers each job, and check that the worker asks for it and answers truthfully (WIRE.md
//! section 9.16).
//!
//! They do not apply unless the program announces `jobs` and subscribes as a worker.

use tidings::wire::capability::{FLOW_CONTROL, JOBS, WORKERS};
use tidings::wire::{Event, Frame, JobStep, ResumeOutcome, Via};

use crate::facts::{DAY_MS, with_signature_of};
use crate::rig::{Rig, position};
use crate::rules::{Blame, broken};
use crate::subscription::Subscription;
use crate::wait::{Case, Checked, NotApplicable, wait_for};

pub(crate) const ALL: &[Case<Rig>] = &[
    ("jobs", jobs),
    ("refused_jobs", refused_jobs),
    ("crossed_jobs", crossed_jobs),
    ("pushed_jobs", pushed_jobs),
];

const FOR_JOBS: u64 = FLOW_CONTROL | WORKERS | JOBS;
/// A slow worker may return an offer. The case gives up after this many returns of one job.
const MAX_RETURNS: usize = 5;

/// The worker takes jobs in any order of their numbers, and asks again on a new link.
fn jobs(rig: &mut Rig) -> Checked {
    let mut link = begin(rig)?;
    for seq in [1, 7, 3] {
        hand_over(rig, &mut link, seq)?;
    }
    drop(link);
    // An offer has no offset, so the position has not moved.
    let mut link = Rig::accept_on(rig.connect(FOR_JOBS)?, Some(position(1, 0)))?;
    link.confirm(ResumeOutcome::Resumed { count: 0 }, position(1, 0));
    hand_over(rig, &mut link, 8)
}

/// The worker refuses a job that it drops, and a forgery does not suppress the genuine job.
fn refused_jobs(rig: &mut Rig) -> Checked {
    let mut link = begin(rig)?;
    let forged = with_signature_of(&rig.facts.anycast(1)?, &rig.facts.anycast(2)?);
    let expired = rig.facts.changed(3, |draft| {
        draft.one = true;
        draft.published_at = draft.published_at.saturating_sub(DAY_MS);
    })?;
    for (name, job) in [("a forged job", forged), ("an expired job", expired)] {
        expect_answer(rig, &mut link, &job, JobStep::Refused)
            .context(format_args!("for {name}:"))?;
    }
    hand_over(rig, &mut link, 2)?;
    hand_over(rig, &mut link, 1)
}

/// An offer for an earlier request may have crossed a withdrawal, so another worker may have it.
fn crossed_jobs(rig: &mut Rig) -> Checked {
    let mut link = begin(rig)?;
    hand_over(rig, &mut link, 1)?;
    let (earlier, crossed) = (link.asks, rig.facts.anycast(2)?);
    // Once the worker has asked again, only `ask` shows that this offer is not for that request.
    wait_for("job_wanted", rig.timeout, || {
        link.poll()?;
        Ok(link.connection.job_steps.front().map(drop))
    })
    .under("job_requests")?;
    queue_offer(&mut link, earlier, &crossed);
    hand_over(rig, &mut link, 3)
}

/// The job of an older sender arrives in an `event`, and gets no answer.
fn pushed_jobs(rig: &mut Rig) -> Checked {
    let mut link = begin(rig)?;
    link.queue_anycast(&rig.facts.anycast(1)?);
    rig.expect_facts(&mut link, [1])?;
    hand_over(rig, &mut link, 2)
}

fn begin(rig: &mut Rig) -> Checked<Subscription> {
    let connection = rig.connect(FOR_JOBS)?;
    if !connection.supports(WORKERS | JOBS) {
        return Err(NotApplicable("the program does not announce jobs").into());
    }
    let mut link = Rig::accept_on(connection, None).under("delivery")?;
    if !link.is_worker {
        return Err(NotApplicable("the program is no worker").into());
    }
    link.connection.settle().under("pong")?;
    if let Some(step) = next_step(&mut link)? {
        return broken(
            "job_requests",
            format!("{} came before `subscribed`", name(step)),
        );
    }
    link.confirm(ResumeOutcome::None, position(1, 0));
    Ok(link)
}

/// Offers a job until the worker takes it, and expects the program to print it.
fn hand_over(rig: &mut Rig, link: &mut Subscription, seq: u64) -> Checked {
    expect_answer(rig, link, &rig.facts.anycast(seq)?, JobStep::Taken)?;
    rig.expect_facts(link, [seq])
}

/// Offers a job after each request, until the worker does not return it.
fn expect_answer(rig: &Rig, link: &mut Subscription, job: &[u8], wanted: JobStep) -> Checked {
    for _ in 0..MAX_RETURNS {
        let request = wait_for("job_wanted", rig.timeout, || next_step(link));
        let step = request.under("job_requests")?;
        if step != JobStep::Wanted {
            return broken(
                "job_answers",
                format!("{} came without an open offer", name(step)),
            );
        }
        queue_offer(link, link.asks, job);
        // A request counts only after the answer.
        let is_answer = |step: &JobStep| *step != JobStep::Wanted;
        let answer = wait_for(&name(wanted), rig.timeout, || {
            Ok(next_step(link)?.filter(is_answer))
        });
        match answer.under("job_answers")? {
            JobStep::Returned => {}
            step if step == wanted => return Ok(()),
            step => {
                let why = format!("expected {}, but received {}", name(wanted), name(step));
                return broken("job_answers", why);
            }
        }
    }
    broken(
        "job_answers",
        format!("the worker has returned a job {MAX_RETURNS} times"),
    )
}

fn queue_offer(link: &mut Subscription, ask: u64, job: &[u8]) {
    link.connection.queue(&Frame::JobOffer(Event {
        id: link.id,
        via: Via::Direct,
        offset: ask,
        publication: job,
    }));
}

fn next_step(link: &mut Subscription) -> Checked<Option<JobStep>> {
    link.keep_alive();
    link.poll()?;
    match link.connection.job_steps.pop_front() {
        Some((step, id)) if id != link.id => {
            Err(format!("received {} for the id {id}", name(step)).into())
        }
        next => {
            link.asks += u64::from(matches!(next, Some((JobStep::Wanted, _))));
            Ok(next.map(|(step, _)| step))
        }
    }
}

fn name(step: JobStep) -> String {
    Frame::Job(step, 1).frame_type().to_owned()
}
