//! A job belongs to its sender until a worker's program has it. All these jobs are sealed.
//!
//! The slow workers are the example `on_mio`. Unless all of `cargo test --workspace` runs, build it
//! first with `cargo build --profile test --workspace --examples`.

use super::realm::{Cell, Items, Realm};
use crate::common::{TIMEOUT, example, numbers, wait_until};
use crate::daily_use::site::Process;
use crate::stories::Outcome;

promises! {
    each_job_runs_once_while_three_workers_are_replaced_in_turn,
    each_job_runs_once_while_the_stations_restart,
    a_frozen_worker_costs_at_most_one_job,
    a_frozen_worker_at_another_station_causes_no_gap,
    a_worker_that_ends_after_one_job_discards_none,
    a_local_worker_gets_all_jobs_after_another_has_died_with_its_station,
}

pub(super) const JOBS: &str = "demo/acme/jobs";
const MEMBERS: &[&str] = &["desk", "hand"];

/// `python-services.md`, "Jobs"
fn each_job_runs_once_while_three_workers_are_replaced_in_turn(cell: &mut Cell) -> Outcome {
    let realm = &cell.open("", MEMBERS)?;
    let mut workers = Vec::new();
    for _ in 0..3 {
        workers.push(start_slow(realm)?);
    }
    let sender = send(realm, 300);
    for index in 0..3 {
        wait_until(|| !workers[index].out().is_empty());
        workers[index].running.0.stdin = None;
        assert_eq!(
            workers[index].running.wait(TIMEOUT),
            0,
            "{}",
            workers[index].err()
        );
        workers.push(start_slow(realm)?);
    }
    sender.exits(0).logged("sealed for group");
    assert_eq!(
        done(workers.into_iter().map(|it| it.exits(0))),
        numbers(0, 300)
    );
    Ok(())
}

/// `mesh.md`, "Anycast"
fn each_job_runs_once_while_the_stations_restart(cell: &mut Cell) -> Outcome {
    let mut realm = cell.open("", MEMBERS)?;
    let worker = start_slow(&realm)?;
    let sender = send(&realm, 100);
    wait_until(|| !worker.out().is_empty());
    for host in realm.serving() {
        realm.stop(host);
        realm.start(host)?;
    }
    sender.exits(0);
    assert_eq!(done([worker.exits(0)]), numbers(0, 100));
    Ok(())
}

/// `mesh.md`, "Anycast"
fn a_frozen_worker_costs_at_most_one_job(cell: &mut Cell) -> Outcome {
    let realm = &cell.open("", MEMBERS)?;
    let start = |host| sub(realm, host, "--worker");
    let healthy = [start(realm.front())?, start(realm.far())?];
    freeze_during(realm, start(realm.front())?, healthy, 60)
}

/// `mesh.md`, "Anycast". A frozen worker's share of these jobs would overflow every queue.
fn a_frozen_worker_at_another_station_causes_no_gap(cell: &mut Cell) -> Outcome {
    let realm = &cell.open("", MEMBERS)?;
    let watcher = sub(realm, realm.far(), "--json --count 1")?;
    let near = sub(realm, realm.front(), "--worker")?;
    freeze_during(realm, sub(realm, realm.far(), "--worker")?, [near], 4000)?;
    realm.publish("desk", realm.front(), JOBS, "news")?;
    let seen = Items::parse(&watcher.exits(0).out());
    assert_eq!((seen.payloads(), seen.gaps()), (vec!["news"], vec![]));
    Ok(())
}

/// `command.md`, "Subscribing"
fn a_worker_that_ends_after_one_job_discards_none(cell: &mut Cell) -> Outcome {
    let realm = &cell.open("", MEMBERS)?;
    let brief = sub(realm, realm.front(), "--worker --count 1")?;
    let lasting = sub(realm, realm.far(), "--worker")?;
    send(realm, 200).exits(0);
    let workers = [brief.exits(0), lasting.stops("-TERM", 0)];
    assert_eq!(done(workers), numbers(0, 200));
    Ok(())
}

/// `mesh.md`, "Anycast". If there is only one station, the worker dies alone.
fn a_local_worker_gets_all_jobs_after_another_has_died_with_its_station(
    cell: &mut Cell,
) -> Outcome {
    let mut realm = cell.open("", MEMBERS)?;
    let (front, far) = (realm.front(), realm.far());
    let remote = sub(&realm, far, "--worker")?;
    // The job shows that the first station knows this worker.
    realm.publish("desk", front, &format!("{JOBS} --one"), "first")?;
    let remote = remote.awaits("first\n");
    let local = sub(&realm, front, "--worker")?;
    if far != front {
        realm.kill(far);
    }
    drop(remote);
    send(&realm, 200).exits(0);
    assert_eq!(done([local.stops("-TERM", 0)]), numbers(0, 200));
    Ok(())
}

/// Requires that the `healthy` workers get all jobs but one, and that the sender reports that one.
fn freeze_during<const N: usize>(
    realm: &Realm<'_>,
    frozen: Process,
    healthy: [Process; N],
    count: u64,
) -> Outcome {
    frozen.running.signal("-STOP");
    let mut sender = send(realm, count);
    let code = sender.running.wait(2 * TIMEOUT);
    let healthy = healthy.map(|it| it.stops("-TERM", 0));
    let taken = healthy.iter().map(|it| it.out().lines().count() as u64);
    let missing = count - taken.sum::<u64>();
    assert!(missing <= 1, "{missing} jobs are missing: {}", sender.err());
    assert_eq!(code, i32::from(missing == 1), "{}", sender.err());
    sender.logged(&format!("refused 0, unknown {missing}"));

    frozen.running.signal("-CONT");
    let all = done(healthy.into_iter().chain([frozen.stops("-TERM", 0)]));
    let all = Vec::from_iter(all.lines());
    assert!(all.windows(2).all(|it| it[0] != it[1]), "a job ran twice");
    Ok(())
}

/// Starts a reader that uses only this host's station.
fn sub(realm: &Realm<'_>, host: usize, flags: &str) -> Outcome<Process> {
    let hand = realm.as_member("hand", host);
    let line = format!("tidings sub {JOBS} --from invited {flags} {hand}");
    realm.shell.start("reader", &line, "carried by")
}

/// Starts a worker that uses all stations, needs 20 ms for a job, and ends with its input.
fn start_slow(realm: &Realm<'_>) -> Outcome<Process> {
    let program = example("on_mio");
    let line = format!("'{}' work hand/node.toml {JOBS}", program.display());
    realm.shell.start("worker", &line, "working")
}

/// Starts to send this many numbered jobs to the first station.
fn send(realm: &Realm<'_>, count: u64) -> Process {
    (realm.shell.site).write("jobs", numbers(0, count));
    let desk = realm.as_member("desk", realm.front());
    (realm.shell).spawn("sender", &format!("tidings pub {JOBS} jobs --one {desk}"))
}

/// The numbers that these workers have printed, in ascending order.
pub(super) fn done(workers: impl IntoIterator<Item = Process>) -> String {
    let text = String::from_iter(workers.into_iter().map(|it| it.out()));
    let mut all = Vec::from_iter(text.lines().map(|it| it.parse::<u64>().unwrap()));
    all.sort_unstable();
    String::from_iter(all.iter().map(|it| format!("{it}\n")))
}
