//! A proxy rewrites frames, so that our station or subscriber seems to break one rule.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::thread;
use std::time::Duration;

use tidings::WallMs;
use tidings::code::{OutcomeCode, PublishRefusal};
use tidings::wire::capability::{CREDIT, HISTORY, JOBS, RUNS};
use tidings::wire::{CreditLimits, Frame, History, JobStep, Pace, SubscribePaced};

use super::{is_delayed, keeping};
use crate::common::{Station, run, stderr, stdout};

/// Changes a frame of either direction. Frames that it pushes follow that frame.
type Fault = for<'a> fn(&mut Frame<'a>, &mut Vec<Frame<'a>>);

const MANY: u64 = 1 << 40;
/// A station ignores this frame, and a subscriber ignores the other.
const NO_REQUEST: Frame<'_> = Frame::Unsubscribe(MANY);
const NO_ANSWER: Frame<'_> = Frame::Progress(tidings::wire::Progress {
    id: 1,
    offset: 0,
    behind_ms: 0,
});
/// Both sides ignore this frame.
const NOTHING: Frame<'_> = Frame::Pong(&[0xff; 16]);

/// A case, a part of its failure, and the fault.
const FAULTS: &[(&str, &str, Fault)] = &[
    ("workers", "no_subscriber", take_everybody_for_a_worker),
    ("credit_items", "no event beyond", ignore_limits),
    ("credit_items", "fact 3", ignore_grants),
    ("credit_items", "fact 7", stop_at_a_lower_limit),
    ("credit_bytes", "no event beyond", ignore_limits),
    ("credit_bytes", "fact 2", never_exceed_the_bytes),
    ("shared_link", "for the second", starve_the_link),
    ("paced_replay", "no event beyond", ignore_limits),
    ("paced_replay", "fact 7", limit_after_the_replay),
    ("paced_replay", "expected caught_up within", omit_caught_up),
    ("runs", "expected routed", answer_a_run_once),
    ("runs", "fact 5 at an offset above", misplace_a_run),
    ("forged_run", "signature_invalid", trust_runs),
    ("run_credit", "no event beyond", count_a_run_once),
    ("history_start", "fact 1", start_now),
    ("history_start", "replayed before caught_up", omit_replayed),
    ("history_start", "replayed after 5", send_replayed_first),
    ("history_start", "received CaughtUp", repeat_caught_up),
    ("history_since", "fact 3", ignore_since),
    ("last_values", "fact 3 of each", start_now),
    ("last_values", "fact 3 of each", send_all_values),
    ("history_to_live", "no event beyond", ignore_limits),
    ("history_to_live", "caught_up after 6", catch_up_early),
    ("history_to_live", "fact 5", lose_fact_5),
    ("history_to_live", "fact 6", repeat_fact_5),
    ("not_kept", "the refusal not_kept", ignore_history),
];

const JOB_FAULTS: &[(&str, &str, Fault)] = &[
    ("jobs", "received Published", answer_at_the_offer),
    ("jobs", "second offer", offer_unasked),
    ("job_requests", "after 2 requests", number_every_offer_1),
    ("job_requests", "withdrawn request", confirm_a_returned_job),
    ("job_credit", "an offer of the job", offer_only_with_credit),
    ("busy_workers", "expected queue_full", overlook_busy_workers),
    (
        "returned_jobs",
        "after job_returned",
        confirm_a_returned_job,
    ),
    ("returned_jobs", "after unsubscribe", confirm_at_unsubscribe),
    ("returned_jobs", "after goodbye", take_goodbye_for_a_break),
    (
        "refused_jobs",
        "expected worker_refused",
        return_a_refused_job,
    ),
    (
        "unconfirmed_jobs",
        "expected unconfirmed",
        return_an_unconfirmed_job,
    ),
    ("pushed_jobs", "the job in an event", drop_pushed_jobs),
];

/// The same for a worker.
#[cfg(unix)]
const WORKER_FAULTS: &[(&str, &str, Fault)] = &[
    ("jobs", "rule job_requests", never_ask),
    ("jobs", "expected job_taken", never_confirm),
    ("jobs", "without an open offer", confirm_twice),
    (
        "refused_jobs",
        "but received job_taken",
        confirm_a_dropped_job,
    ),
    (
        "crossed_jobs",
        "rule crossed_offers",
        ignore_the_number_of_a_request,
    ),
    ("pushed_jobs", "rule pushed_jobs", drop_pushed_jobs),
];

/// The same for a subscriber.
#[cfg(unix)]
const SUBSCRIBER_FAULTS: &[(&str, &str, Fault)] = &[
    ("credit", "fact 12", grant_ten_items_once),
    ("runs", "fact 2", skip_runs),
    ("runs", "offset: 17", ignore_the_step),
    ("forged_run", "fact 2", remember_a_forged_run),
    ("history_start", "fact 1", take_progress_for_the_present),
    ("history_start", "caught_up", never_catch_up),
    ("history_floor", "fact 4", keep_the_floor),
    ("history_resume", "offset: 4", ignore_checkpoints),
    ("history_resume", "or earlier", resume_since_now),
    ("history_gap", "gap", ignore_skipped),
];

#[test]
#[ignore = "slow"]
fn a_station_that_breaks_a_rule_of_credit_runs_or_history_fails() {
    expect_failures(&keeping("conformance"), FAULTS);
}

#[test]
#[ignore = "slow"]
fn a_station_that_breaks_a_rule_of_jobs_fails() {
    expect_failures(&Station::start(&[]), JOB_FAULTS);
}

fn expect_failures(station: &Station, faults: &[(&str, &str, Fault)]) {
    let socket = station.address.rsplit(['@', '/']).next().unwrap();
    thread::scope(|scope| {
        for (case, message, fault) in faults {
            let socket = socket.to_owned();
            scope.spawn(move || {
                let address = proxy(move || socket.clone(), *fault);
                let flags = [
                    "--timeout=5s",
                    "--seed=1",
                    "--case",
                    case,
                    "--station",
                    &address,
                ];
                let output = run(&[&["conformance"], &flags[..]].concat());
                let report = stdout(&output) + &stderr(&output);
                assert_eq!(output.status.code(), Some(1), "{message}: {report}");
                assert!(report.contains(message), "{message}: {report}");
            });
        }
    });
}

/// A station may keep the topics of an earlier case for two minutes.
#[test]
fn a_case_waits_until_the_station_has_room_for_its_topic() {
    static ANSWERS: AtomicU64 = AtomicU64::new(0);
    let station = Station::start(&[]);
    let socket = station
        .address
        .rsplit(['@', '/'])
        .next()
        .unwrap()
        .to_owned();
    let refuse_twice: Fault = |frame, _| {
        if let Frame::Published(answer) = frame
            && ANSWERS.fetch_add(1, Relaxed) < 2
        {
            (answer.outcome, answer.subscribers) = (OutcomeCode::Refused, 0);
            answer.reason = Some(PublishRefusal::TopicsFull);
        }
    };
    let address = proxy(move || socket.clone(), refuse_twice);
    let cases = ["--seed=1", "--case=resend", "--case=credit_items"];
    let output = run(&[&["conformance", "--station", &address], &cases[..]].concat());
    let words = stdout(&output);
    let words: Vec<_> = words.split_whitespace().collect();
    assert_eq!(words, ["credit_items", "ok", "resend", "ok"]);
}

#[test]
#[cfg(unix)]
#[ignore = "slow"]
fn a_subscriber_that_breaks_a_rule_of_credit_runs_or_history_fails() {
    expect_failures_of_sub(SUBSCRIBER_FAULTS);
}

#[test]
#[cfg(unix)]
#[ignore = "slow"]
fn a_worker_that_breaks_a_rule_of_jobs_fails() {
    expect_failures_of_sub(WORKER_FAULTS);
}

#[cfg(unix)]
fn expect_failures_of_sub(faults: &[(&str, &str, Fault)]) {
    thread::scope(|scope| {
        for (case, message, fault) in faults {
            scope.spawn(move || {
                let (code, report) = test_sub(case, "--timeout=5s", *fault);
                assert_eq!(code, Some(1), "{case} {message}: {report}");
                assert!(report.contains(message), "{case} {message}: {report}");
            });
        }
    });
}

/// A subscriber that reads slowly would otherwise end the link as `subscription_silent`.
#[test]
#[cfg(unix)]
#[ignore = "slow"]
fn the_flood_of_pings_has_progress_in_between() {
    static IN_A_ROW: AtomicU64 = AtomicU64::new(0);
    static LONGEST: AtomicU64 = AtomicU64::new(0);
    let (code, report) = test_sub("slow_reader", "--timeout=20s", |frame, _| match frame {
        Frame::Ping(_) => _ = LONGEST.fetch_max(IN_A_ROW.fetch_add(1, Relaxed) + 1, Relaxed),
        Frame::Progress(_) => IN_A_ROW.store(0, Relaxed),
        _ => {}
    });
    assert_eq!(code, Some(0), "{report}");
    assert!((100..200).contains(&LONGEST.load(Relaxed)));
}

/// Runs one case for `tidings sub` behind a proxy. Returns the exit code and the report.
#[cfg(unix)]
fn test_sub(case: &str, timeout: &str, fault: Fault) -> (Option<i32>, String) {
    let (profile, role) = match case {
        _ if case.starts_with("history") => (&["--profile=history"][..], "--since start"),
        _ if case.ends_with("jobs") => (&[][..], "--worker"),
        _ => (&[][..], ""),
    };
    let file = crate::common::folder("port").join("port");
    let script = format!(
        "echo {{port}} >\"$1\"; exec \"$0\" sub conformance/facts --from open --json {role} --station {}",
        proxy(
            {
                let file = file.clone();
                move || {
                    format!(
                        "127.0.0.1:{}",
                        std::fs::read_to_string(&file).unwrap().trim()
                    )
                }
            },
            fault
        )
    );
    let flags = ["conformance", "--seed=1", timeout, "--case", case];
    let binary = env!("CARGO_BIN_EXE_tidings");
    let program = ["--", "sh", "-c", &script, binary, file.to_str().unwrap()];
    let output = run(&[&flags[..], profile, &program].concat());
    (output.status.code(), stdout(&output) + &stderr(&output))
}

/// Forwards each connection to the socket that `target` names. Returns the proxy's address.
fn proxy(target: impl Fn() -> String + Send + 'static, fault: Fault) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("tcp://{}", listener.local_addr().unwrap());
    thread::spawn(move || {
        for near in listener.incoming().flatten() {
            let Ok(far) = TcpStream::connect(target()) else {
                continue;
            };
            for (from, to) in [(&near, &far), (&far, &near)] {
                let (mut from, mut to) = (from.try_clone().unwrap(), to.try_clone().unwrap());
                to.set_nodelay(true).unwrap();
                thread::spawn(move || {
                    while forward(&mut from, &mut to, fault).is_ok() {}
                    to.shutdown(Shutdown::Both).ok();
                });
            }
        }
    });
    address
}

fn forward(from: &mut TcpStream, to: &mut TcpStream, fault: Fault) -> io::Result<()> {
    let mut length = [0; 4];
    from.read_exact(&mut length)?;
    let mut body = vec![0; u32::from_be_bytes(length) as usize];
    from.read_exact(&mut body)?;
    if is_delayed() {
        thread::sleep(Duration::from_millis(50));
    }
    let mut bytes = Vec::new();
    match Frame::decode_with(&body, CREDIT | HISTORY | JOBS | RUNS) {
        // The handshake is signed, so it must pass unchanged.
        Err(_) | Ok(Frame::Unknown(_)) => bytes = [&length[..], &body].concat(),
        Ok(mut frame) => {
            let mut further = Vec::new();
            fault(&mut frame, &mut further);
            frame.encode_framed(&mut bytes);
            further.iter().for_each(|one| one.encode_framed(&mut bytes));
        }
    }
    to.write_all(&bytes)
}

fn change_request(frame: &mut Frame<'_>, change: impl FnOnce(&mut SubscribePaced<'_>)) {
    if let Frame::SubscribePaced(request) = frame {
        change(request);
    }
}

fn is_fact(frame: &Frame<'_>, text: &[u8; 6]) -> bool {
    matches!(frame, Frame::Event(event) if has_text(event.publication, text))
}

fn has_text(bytes: &[u8], text: &[u8; 6]) -> bool {
    bytes.windows(6).any(|part| part == text)
}

fn take_everybody_for_a_worker(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    if let Frame::Subscribe(request) = frame {
        request.worker = true;
    }
}

/// The case lets its worker ping between the offer and the answer.
fn answer_at_the_offer<'a>(frame: &mut Frame<'a>, further: &mut Vec<Frame<'a>>) {
    if let Frame::Ping(_) = frame {
        further.push(std::mem::replace(frame, Frame::Job(JobStep::Taken, 1)));
    }
}

fn offer_unasked(frame: &mut Frame<'_>, further: &mut Vec<Frame<'_>>) {
    if let Frame::Job(JobStep::Taken, id) = frame {
        further.push(Frame::Job(JobStep::Wanted, *id));
    }
}

fn number_every_offer_1(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    if let Frame::JobOffer(offer) = frame {
        offer.offset = 1;
    }
}

/// The worker takes the crossed offer of job 2 for the answer to its next request.
fn ignore_the_number_of_a_request(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    if let Frame::JobOffer(offer) = frame
        && has_text(offer.publication, b"fact 2")
    {
        offer.offset += 1;
    }
}

/// The subscription of `job_credit` has no credit left for its second job.
fn offer_only_with_credit(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    if matches!(frame, Frame::JobOffer(offer) if has_text(offer.publication, b"fact 2")) {
        *frame = NO_ANSWER;
    }
}

fn overlook_busy_workers(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    if let Frame::Published(answer) = frame
        && answer.reason == Some(PublishRefusal::QueueFull)
    {
        (answer.outcome, answer.reason, answer.limit) = (OutcomeCode::NoSubscriber, None, None);
    }
}

fn replace_step(frame: &mut Frame<'_>, old: JobStep, new: JobStep) {
    if let Frame::Job(step, _) = frame
        && *step == old
    {
        *step = new;
    }
}

fn confirm_a_returned_job(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    replace_step(frame, JobStep::Returned, JobStep::Taken);
}

fn confirm_at_unsubscribe(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    if let Frame::Unsubscribe(id) = *frame {
        *frame = Frame::Job(JobStep::Taken, id);
    }
}

fn take_goodbye_for_a_break(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    if let Frame::Goodbye(_) = frame {
        *frame = NOTHING;
    }
}

fn return_a_refused_job(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    replace_step(frame, JobStep::Refused, JobStep::Returned);
}

fn return_an_unconfirmed_job(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    if let Frame::Published(answer) = frame
        && answer.reason == Some(PublishRefusal::Unconfirmed)
    {
        answer.reason = Some(PublishRefusal::QueueFull);
    }
}

fn drop_pushed_jobs(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    if let Frame::Event(_) = frame {
        *frame = NO_ANSWER;
    }
}

fn never_ask(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    if let Frame::Job(JobStep::Wanted, _) = frame {
        *frame = Frame::Ping(&[0xff; 16]);
    }
}

fn never_confirm(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    replace_step(frame, JobStep::Taken, JobStep::Wanted);
}

fn confirm_twice<'a>(frame: &mut Frame<'a>, further: &mut Vec<Frame<'a>>) {
    if let Frame::Job(JobStep::Taken, _) = frame {
        further.push(*frame);
    }
}

fn confirm_a_dropped_job(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    replace_step(frame, JobStep::Refused, JobStep::Taken);
}

fn ignore_limits(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    change_request(frame, |request| {
        (request.limits.items, request.limits.bytes) = (MANY, MANY);
    });
}

fn ignore_grants(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    if let Frame::Credit(_) = frame {
        *frame = NO_REQUEST;
    }
}

fn grant_ten_items_once(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    match frame {
        Frame::SubscribePaced(request) => request.limits.items = 10,
        Frame::Credit(credit) => credit.limits.items = 10,
        _ => {}
    }
}

fn stop_at_a_lower_limit(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    if matches!(frame, Frame::Credit(credit) if credit.limits.items == 1) {
        *frame = Frame::Unsubscribe(1);
    }
}

fn never_exceed_the_bytes(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    change_request(frame, |request| request.limits.bytes -= 1);
}

fn starve_the_link(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    if let Frame::Subscribe(subscribe) = *frame {
        *frame = Frame::SubscribePaced(SubscribePaced {
            subscribe,
            limits: CreditLimits::default(),
            paced: Pace::Always,
            since: WallMs::new(0),
            history: None,
        });
    } else if let Frame::CaughtUp(2) = frame {
        *frame = NO_ANSWER;
    }
}

fn limit_after_the_replay(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    change_request(frame, |request| request.paced = Pace::Always);
}

fn omit_caught_up(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    if let Frame::CaughtUp(_) = frame {
        *frame = NO_ANSWER;
    }
}

fn omit_replayed(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    if let Frame::Replayed(_) = frame {
        *frame = NO_ANSWER;
    }
}

fn send_replayed_first(frame: &mut Frame<'_>, further: &mut Vec<Frame<'_>>) {
    omit_replayed(frame, further);
    if let Frame::Subscribed(_) = frame {
        further.push(Frame::Replayed(1));
    }
}

fn repeat_caught_up(frame: &mut Frame<'_>, further: &mut Vec<Frame<'_>>) {
    if let Frame::CaughtUp(id) = frame {
        further.push(Frame::CaughtUp(*id));
    }
}

fn catch_up_early(frame: &mut Frame<'_>, further: &mut Vec<Frame<'_>>) {
    omit_replayed(frame, further);
    omit_caught_up(frame, further);
    if is_fact(frame, b"fact 4") {
        further.extend([Frame::Replayed(1), Frame::CaughtUp(1)]);
    }
}

fn start_now(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    change_request(frame, |request| request.history = Some(History::Now));
}

fn send_all_values(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    change_request(frame, |request| request.history = Some(History::Since));
    if let Frame::Event(event) = frame {
        event.offset = 0;
    }
}

fn ignore_since(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    change_request(frame, |request| request.since = WallMs::new(0));
}

fn ignore_history(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    change_request(frame, |request| request.history = None);
}

fn lose_fact_5(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    if is_fact(frame, b"fact 5") {
        *frame = NO_ANSWER;
    }
}

fn repeat_fact_5<'a>(frame: &mut Frame<'a>, further: &mut Vec<Frame<'a>>) {
    if is_fact(frame, b"fact 5") {
        further.push(*frame);
    }
}

fn answer_a_run_once(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    match frame {
        Frame::PublishedRun(run) if run.id == 1 && run.count > 2 => run.count = 2,
        Frame::PublishedRun(run) if run.id > 1 => *frame = NO_ANSWER,
        Frame::Published(answer) if answer.id > 1 => *frame = NO_ANSWER,
        _ => {}
    }
}

/// Only the members of a run are affected, so the subscriber without `runs` passes.
fn misplace_a_run(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    if let Frame::EventRun(run) = frame
        && has_text(run.publication, b"fact 4")
    {
        run.offset += MANY;
    }
}

fn trust_runs(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    if let Frame::Published(answer) = frame {
        (answer.outcome, answer.reason, answer.subscribers) = (OutcomeCode::Routed, None, 1);
    }
}

fn count_a_run_once(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    change_request(frame, |request| request.limits.items *= 4);
}

fn skip_runs(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    if let Frame::EventRun(_) = frame {
        *frame = NOTHING;
    }
}

/// The subscriber resumes as if the offsets of a run always rose by 1.
fn ignore_the_step(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    if let Frame::Subscribe(request) = frame
        && let Some(position) = &mut request.resume
    {
        position.offset = 11;
    }
}

/// The subscriber takes the genuine run for a copy of the forged one.
fn remember_a_forged_run(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    if matches!(frame, Frame::EventRun(run) if has_text(run.publication, b"fact 2")) {
        *frame = NOTHING;
    }
}

fn take_progress_for_the_present(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    if let Frame::Progress(progress) = frame {
        progress.behind_ms = 0;
    }
}

fn never_catch_up(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    if let Frame::Replayed(_) | Frame::CaughtUp(_) = frame {
        *frame = NOTHING;
    }
}

fn keep_the_floor(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    if let Frame::Progress(progress) = frame {
        progress.behind_ms = MANY;
    }
}

fn ignore_checkpoints(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    if let Frame::Checkpoint(_) = frame {
        *frame = NOTHING;
    }
}

fn resume_since_now(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    change_request(frame, |request| {
        if request.subscribe.resume.is_some() {
            request.since = request.since.saturating_add(86_400_000);
        }
    });
}

fn ignore_skipped(frame: &mut Frame<'_>, _: &mut Vec<Frame<'_>>) {
    if let Frame::Skipped(_) = frame {
        *frame = NOTHING;
    }
}
