//! A proxy rewrites frames, so that our station or subscriber seems to break one rule.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::thread;

use tidings::WallMs;
use tidings::wire::capability::{CREDIT, HISTORY};
use tidings::wire::{CreditLimits, Frame, History, Pace, SubscribePaced};

use super::keeping;
use crate::common::{run, stderr, stdout};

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

/// A case, a part of its failure, and the fault.
const FAULTS: &[(&str, &str, Fault)] = &[
    ("credit_items", "no event beyond", ignore_limits),
    ("credit_items", "fact 3", ignore_grants),
    ("credit_items", "fact 7", stop_at_a_lower_limit),
    ("credit_bytes", "no event beyond", ignore_limits),
    ("credit_bytes", "fact 2", never_exceed_the_bytes),
    ("shared_link", "for the second", starve_the_link),
    ("paced_replay", "no event beyond", ignore_limits),
    ("paced_replay", "fact 7", limit_after_the_replay),
    ("paced_replay", "expected caught_up within", omit_caught_up),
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

#[test]
fn a_station_that_breaks_a_rule_of_credit_or_history_fails() {
    let station = keeping("conformance");
    let socket = station.address.rsplit(['@', '/']).next().unwrap();
    thread::scope(|scope| {
        for (case, message, fault) in FAULTS {
            let socket = socket.to_owned();
            scope.spawn(move || {
                let address = proxy(move || socket.clone(), *fault);
                let flags = ["--timeout=5s", "--case", case, "--station", &address];
                let output = run(&[&["conformance"], &flags[..]].concat());
                let report = stdout(&output) + &stderr(&output);
                assert_eq!(output.status.code(), Some(1), "{message}: {report}");
                assert!(report.contains(message), "{message}: {report}");
            });
        }
    });
}

#[test]
#[cfg(unix)]
fn a_subscriber_that_grants_no_more_credit_fails() {
    let file = crate::common::folder("port").join("port");
    let script = format!(
        "echo {{port}} >\"$1\"; exec \"$0\" sub conformance/facts --from open --json --station {}",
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
            grant_ten_items_once
        )
    );
    let flags = ["conformance", "--timeout=5s", "--case=credit", "--"];
    let binary = env!("CARGO_BIN_EXE_tidings");
    let program = ["sh", "-c", &script, binary, file.to_str().unwrap()];
    let output = run(&[&flags[..], &program].concat());
    let report = stdout(&output) + &stderr(&output);
    assert_eq!(output.status.code(), Some(1), "{report}");
    assert!(report.contains("fact 12"), "{report}");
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
    let mut bytes = Vec::new();
    match Frame::decode_with(&body, CREDIT | HISTORY) {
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
    matches!(frame, Frame::Event(event) if event.publication.windows(6).any(|part| part == text))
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
