//! Promises about workers, services and waits.
//!
//! The deploys run the example `service`. Unless all of `cargo test --workspace` runs, build it
//! first with `cargo build --profile test --workspace --examples`.

use std::io::Write;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{scope, sleep};
use std::time::Duration;

use tidings::call::{Call, CallError};
use tidings::code::PublishRefusal;
use tidings::{NodeId, RealmId};
use tidings_mio::Node;

use super::realm::Cell;
use crate::common::{TIMEOUT, example, numbers, wait_until};
use crate::daily_use::site::Process;
use crate::stories::Outcome;
use crate::stories::layouts::Alone;
use crate::stories::shell::eventually;

promises! {
    a_job_without_a_worker_fails_and_a_station_warns_of_a_mere_reader,
    no_call_fails_while_two_members_are_replaced_in_turn,
    each_message_about_a_wait_quotes_the_refusal_and_its_next_step,
}

const JOBS: &str = "demo/acme/jobs";
const CALLERS: u64 = 20;

/// `mesh.md`, "Anycast".
fn a_job_without_a_worker_fails_and_a_station_warns_of_a_mere_reader(cell: &mut Cell) -> Outcome {
    let realm = &cell.open("", &["desk", "hand"])?;
    let (front, far) = (realm.front(), realm.far());
    let sub = |name, flags| {
        let hand = realm.as_member("hand", far);
        let line = format!("tidings sub {JOBS} --from invited {flags} {hand}");
        realm.shell.start(name, &line, "carried by")
    };
    let lose = |topic, host| {
        let desk = realm.as_member("desk", host);
        let run = (realm.shell).run(&format!("echo lost | tidings pub {topic} --one {desk}"));
        let has_step = run.err.contains("no_worker") && run.err.contains("tidings sub --worker");
        assert!(run.code == 4 && has_step, "{run:?}");
    };
    let warnings = |host| {
        let log = realm.process(host).err();
        let lines = log.lines().filter(|it| it.contains("has --worker"));
        Vec::from_iter(lines.map(String::from))
    };
    let watcher = sub("watcher", "--count 1")?;
    lose("demo/acme/unread", front);
    // The reader's station, and then another one. A station warns once in ten seconds.
    for host in [far, front] {
        let earlier = Vec::from_iter(realm.serving().map(warnings));
        lose(JOBS, host);
        eventually(|| match Vec::from_iter(realm.serving().map(warnings)) {
            now if now == earlier => Err(format!("no warning of the job at host {host}")),
            _ => Ok(()),
        })?;
        if front == far {
            break;
        }
    }
    for warning in realm.serving().flat_map(warnings) {
        assert!(warning.contains(JOBS), "{warning}");
    }

    let worker = sub("worker", "--worker --count 100")?;
    let jobs = numbers(0, 100);
    realm.publish(
        "desk",
        front,
        &format!("{JOBS} --one"),
        &jobs.replace('\n', " "),
    )?;
    // An anycast is not ordered.
    let done = worker.exits(0).out();
    let mut done = Vec::from_iter(done.lines().map(|it| it.parse::<u64>().unwrap()));
    done.sort_unstable();
    assert_eq!(done, Vec::from_iter(0..100));
    realm.publish("desk", front, JOBS, "news")?;
    assert_eq!(watcher.exits(0).out(), "news\n");
    Ok(())
}

/// `concepts.md`, "Resending".
fn each_message_about_a_wait_quotes_the_refusal_and_its_next_step(cell: &mut Cell) -> Outcome {
    let realm = &cell.open("--keep demo=forever --keep-bytes 1MiB", &["camera", "pump"])?;
    let shell = realm.shell;
    shell.must("head -c 1200000 /dev/urandom | base64 -w 50000 >lines")?;
    let publish = |name: &str, flags: &str| {
        let line = format!("tidings pub demo/acme/{name} --config {name}/node.toml {flags}");
        shell.spawn(name, &line)
    };
    let stored = publish("pump", "lines --outbox outbox");
    // `pub` shows its progress only until its input ends.
    let mut direct = publish("camera", "");
    let input = direct.running.0.stdin.as_mut().unwrap();
    input.write_all(shell.read("lines").as_bytes()).unwrap();
    let cause = format!(
        "(not_stored); {}",
        PublishRefusal::NotStored.explain().advice
    );
    let await_cause = |start: &str, output: &dyn Fn() -> String| {
        let quotes = |line: &str| line.contains(start) && line.contains(&cause);
        eventually(|| match output() {
            text if text.lines().any(quotes) => Ok(()),
            text => Err(format!("{start:?} lacks the cause:\n{text}")),
        })
    };
    await_cause("waiting up to 5 min", &|| direct.err())?;
    await_cause("stay in", &|| stored.err())?;
    await_cause("last attempt", &|| {
        shell.run("tidings outbox status outbox").out
    })?;
    await_cause("draining the outbox", &|| stored.err())?;
    await_cause("unanswered", &|| direct.err())?;
    stored.running.signal("-TERM");
    await_cause("not sent yet", &|| stored.err())
}

/// `calls.md`, "Deploying without a failed call".
fn no_call_fails_while_two_members_are_replaced_in_turn(cell: &mut Cell) -> Outcome {
    deploy(cell, &["blue", "green"], 2)
}

#[test]
#[ignore = "slow"]
fn no_call_fails_while_the_only_process_is_replaced_twenty_times() {
    Cell::play(&Alone, |cell| deploy(cell, &["blue"], 20));
}

/// Replaces the process of each of these `members` in turn, `count` times in all.
fn deploy(cell: &Cell, members: &[&str], count: usize) -> Outcome {
    let realm = cell.open("", &[&["desk"][..], members].concat())?;
    let start = |member: &str| {
        let line = format!("'{}' {member}/node.toml", example("service").display());
        realm.shell.start(member, &line, "serving as ")
    };
    let services = members.iter().map(|member| start(member));
    let mut services = services.collect::<Outcome<Vec<_>>>()?;
    let targets = Vec::from_iter(services.iter().map(id_of));
    let node = Node::open(realm.shell.site.folder.join("desk/node.toml")).unwrap();

    let (is_over, placed) = (AtomicBool::new(false), AtomicU64::new(0));
    let keep_calling = || {
        let _stop = Stop(&is_over);
        while !is_over.load(Ordering::Relaxed) {
            assert_eq!(order(&node, &targets, "a kettle"), Ok(b"placed".to_vec()));
            placed.fetch_add(1, Ordering::Relaxed);
        }
    };
    let await_orders = || {
        let wanted = placed.load(Ordering::Relaxed) + 2 * CALLERS;
        wait_until(|| placed.load(Ordering::Relaxed) >= wanted || is_over.load(Ordering::Relaxed));
    };
    scope(|scope| {
        let _stop = Stop(&is_over);
        for _ in 0..CALLERS {
            scope.spawn(keep_calling);
        }
        for member in members.iter().cycle().take(count) {
            await_orders();
            services.remove(0).stops("-TERM", 0);
            services.push(start(member)?);
        }
        await_orders();
        Ok(())
    })
}

/// The caller's part of the recipe.
fn order(node: &Node, targets: &[NodeId], body: &'static str) -> Result<Vec<u8>, CallError> {
    for _ in 0..TIMEOUT.as_millis() / 100 {
        for target in targets {
            let call = Call::new(RealmId::of_name("demo"), *target, "order", body);
            match node.call(&call.timeout(TIMEOUT / 2)) {
                Err(CallError::NoResponder) => {}
                result => return result,
            }
        }
        sleep(Duration::from_millis(100));
    }
    Err(CallError::NoResponder)
}

fn id_of(service: &Process) -> NodeId {
    // The service writes its line in several parts.
    wait_until(|| service.err().ends_with('\n'));
    let log = service.err();
    let (_, rest) = log.split_once("serving as ").unwrap();
    rest.lines().next().unwrap().parse().unwrap()
}

/// Stops the callers, also if the test fails.
struct Stop<'a>(&'a AtomicBool);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}
