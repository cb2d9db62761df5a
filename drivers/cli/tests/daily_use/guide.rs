//! The programs of the guide, and `own_loop`, beside the command.
//!
//! These tests run examples of other crates. Unless all of `cargo test --workspace` runs, build
//! them first with `cargo build --profile test --workspace --examples`.

use std::thread::sleep;
use std::time::Duration;

use crate::common::{example, numbers, setting, shifted_clock, wait_until};
use crate::daily_use::site::{Process, Site};

/// The examples `read` and `send` of each driver end in this.
const DRIVERS: [&str; 2] = ["", "_blocking"];

/// A folder of `up` with the members alice and bob. Its services run together or apart.
struct Team(Site);

impl Team {
    fn new() -> (Self, Process) {
        let team = Self(Site::new());
        let up = team.up();
        for name in ["alice", "bob"] {
            team.0.start(&format!("invite team {name}")).exits(0);
        }
        (team, up)
    }

    fn up(&self) -> Process {
        // One test also reads a topic outside the group.
        let up = "up team --group demo/acme --keep 7d --listen tcp://127.0.0.1:PORT --sealed demo/acme/**";
        self.0.start(up).awaits("invite team")
    }

    fn station(&self) -> Process {
        let station = self.0.start("station --config team/station.toml");
        station.awaits("listening on")
    }

    fn distributor(&self) -> Process {
        let files = "--key team/distributor.key --data team/data --config team/operator.toml";
        self.0.start(&format!("distributor run acme {files}"))
    }

    fn run(&self, name: &str, arguments: &str) -> Process {
        self.run_ahead(0, name, arguments)
    }

    fn run_ahead(&self, minutes: u32, name: &str, arguments: &str) -> Process {
        let line = format!(
            "{}'{}' {arguments}",
            ahead(minutes),
            example(name).display()
        );
        self.0.shell(&line)
    }

    /// The arguments with which `own_loop` reads the news as alice.
    fn own_loop(&self) -> String {
        let table = self.0.read("alice/node.toml");
        let stations = table.lines().find(|line| line.starts_with("stations"));
        let port = stations.unwrap().rsplit(':').next().unwrap();
        let port = port.trim_end_matches(['"', ']']);
        format!("{port} demo/acme/news own alice/node.toml")
    }

    /// Every program that reads the news as alice, each with a position file of its own.
    fn readers(&self, minutes: u32) -> [Process; 3] {
        let [tokio, mio] = DRIVERS.map(|driver| {
            let home = format!("home{driver}");
            std::fs::create_dir_all(self.0.folder.join(&home)).unwrap();
            let read = example(&format!("read{driver}"));
            let line = format!("env -C {home} {}'{}'", ahead(minutes), read.display());
            self.0.shell(&format!("{line} ../alice/node.toml"))
        });
        [
            tokio,
            mio,
            self.run_ahead(minutes, "own_loop", &self.own_loop()),
        ]
    }

    /// Gives each reader a position after one fact.
    fn start_reading(&self) {
        let readers = self.readers(0);
        wait_until(|| self.positions().iter().all(|text| text.contains(STATION)));
        self.publish("first\n");
        let _readers = readers.map(|reader| reader.awaits("first"));
        let topic = "64656d6f2f61636d652f6e657773";
        wait_until(|| self.positions().iter().all(|text| text.contains(topic)));
    }

    fn positions(&self) -> [String; 3] {
        let read = |name| std::fs::read_to_string(self.0.folder.join(name)).unwrap_or_default();
        ["home/positions", "home_blocking/positions", "own"].map(read)
    }

    fn publish(&self, lines: &str) {
        let publisher = self.0.start("pub demo/acme/news --config bob/node.toml");
        publisher.feed(lines).exits(0);
    }
}

/// The key `mesh` of a station's position, in hex.
const STATION: &str = "646d657368";

/// The start of a shell command whose wall clock is this many minutes ahead.
fn ahead(minutes: u32) -> String {
    if minutes == 0 {
        return String::new();
    }
    let library = shifted_clock::library().unwrap();
    format!("env LD_PRELOAD={library} FAKETIME=+{minutes}m DONT_FAKE_MONOTONIC=1 ")
}

/// Checks that a reader prints exactly these lines, and no notice of a loss.
#[track_caller]
fn assert_reads(reader: &Process, lines: &str) {
    let printed = || {
        let out = reader.out();
        let facts = out
            .lines()
            .filter_map(|line| match line.parse::<serde_json::Value>() {
                Ok(item) if item.is_object() => match item["notice"].as_str() {
                    Some("interrupted" | "resumed" | "restarted" | "caught_up" | "delayed") => None,
                    _ => Some(item["payload"].as_str().unwrap_or(line).to_owned() + "\n"),
                },
                _ => Some(line.to_owned() + "\n"),
            });
        facts.collect::<String>()
    };
    wait_until(|| printed().len() >= lines.len() || reader.err().contains("Error"));
    assert_eq!(printed(), lines, "{}", reader.err());
}

#[test]
fn the_readers_have_at_most_fifteen_lines_and_the_service_fifty() {
    let lines = |path: &str| {
        let file = format!("{}/../{path}.rs", env!("CARGO_MANIFEST_DIR"));
        let text = std::fs::read_to_string(file).unwrap();
        let is_code = |line: &&str| !line.is_empty() && !line.trim().starts_with("//");
        text.lines().filter(is_code).count()
    };
    for name in ["read", "send"] {
        assert!(lines(&format!("tokio/examples/{name}")) <= 15);
        assert!(lines(&format!("mio/examples/{name}_blocking")) <= 15);
    }
    assert!(lines("tokio/examples/totals") <= 50);
}

#[test]
#[ignore = "slow"]
fn a_reader_that_was_away_for_twenty_minutes_gets_the_expired_facts() {
    if shifted_clock::library().is_none() {
        return;
    }
    let (team, up) = Team::new();
    team.start_reading();
    team.publish(&numbers(0, 5));
    up.stops("-TERM", 0);
    let line = format!("{}$T up team", ahead(20));
    let _up = team.0.shell(&line).awaits("invite team");
    for reader in team.readers(20) {
        assert_reads(&reader, &numbers(0, 5));
    }
}

#[test]
#[ignore = "slow"]
fn sealed_facts_wait_for_a_late_distributor() {
    let (team, up) = Team::new();
    team.start_reading();
    team.publish(&numbers(0, 5));
    up.stops("-TERM", 0);
    let _station = team.station();
    let readers = team.readers(0).map(|reader| reader.awaits("delayed"));
    let _distributor = team.distributor();
    for reader in readers {
        assert_reads(&reader, &numbers(0, 5));
    }
}

#[test]
#[ignore = "slow"]
fn a_stopped_sub_counts_the_facts_that_wait_for_a_key() {
    let (team, up) = Team::new();
    team.publish(&numbers(0, 5));
    up.stops("-TERM", 0);
    let _station = team.station();
    let line = "sub demo/** --from open --since start --config alice/node.toml";
    let sub = team.0.start(line).awaits("delayed");
    sub.stops("-TERM", 1).logged("still waiting 5,");
}

#[test]
#[ignore = "slow"]
fn facts_that_wait_for_a_lookup_outlast_a_restart_of_up() {
    let (team, up) = Team::new();
    let sub = "sub demo/acme/news --from members --config alice/node.toml --resume positions";
    let readers = [team.0.start(sub), team.run("own_loop", &team.own_loop())];
    wait_until(|| readers[0].err().contains("carried by") && team.positions()[2].contains(STATION));
    // The facts reach the sockets of the readers, and the station is gone before their lookups.
    readers.iter().for_each(|it| it.running.signal("-STOP"));
    team.publish(&numbers(0, 50));
    up.stops("-TERM", 0);
    readers.iter().for_each(|it| it.running.signal("-CONT"));
    // A lookup without a station fails after 3 s.
    sleep(Duration::from_secs(5));
    let _up = team.up();
    for reader in readers {
        assert_reads(&reader, &numbers(0, 50));
    }
}

#[test]
#[ignore = "slow"]
fn a_reader_that_sleeps_during_five_thousand_facts_gets_them_all() {
    let (team, _up) = Team::new();
    team.start_reading();
    let readers = team.readers(0);
    team.publish("awake\n");
    let readers = readers.map(|reader| reader.awaits("awake"));
    readers.iter().for_each(|it| it.running.signal("-STOP"));
    team.publish(&numbers(0, 5000));
    for reader in readers {
        reader.running.signal("-CONT");
        assert_reads(&reader, &format!("awake\n{}", numbers(0, 5000)));
    }
}

#[test]
#[ignore = "slow"]
fn a_refused_publisher_fails_and_says_why() {
    let (team, up) = Team::new();
    up.stops("-TERM", 0);
    let up = "up team --may-publish demo/acme/orders=members";
    let _up = team.0.start(up).awaits("invite team");
    for driver in DRIVERS {
        let publisher = team.run(&format!("send{driver}"), "bob/node.toml");
        let publisher = publisher.feed("one\ntwo\n").exits(1);
        publisher
            .logged("refused 2 publications")
            .logged("not_permitted");
    }
    let own_loop = team.run("own_loop", &team.own_loop());
    own_loop.exits(1).logged("refused 1 publication");
}

#[test]
#[ignore = "slow"]
fn a_revoked_reader_fails_and_says_why() {
    let (team, _up) = Team::new();
    let [tokio, mio, _] = team.readers(0);
    let readers = [tokio, mio].map(|reader| reader.awaits("reading as"));
    team.0.start("invite team --revoke alice").exits(0);
    for reader in readers {
        reader
            .exits(1)
            .logged("refused the subscription: not_allowed");
    }
}

#[test]
fn the_command_and_a_program_share_a_position_file() {
    let (team, _up) = Team::new();
    team.start_reading();
    team.publish("second\n");
    let sub = "sub demo/acme/news --config alice/node.toml --from members --until-now";
    let sub = team.0.start(&format!("{sub} --resume home/positions"));
    assert_eq!(sub.exits(0).out(), "second\n");
    team.publish("third\n");
    let [tokio, ..] = team.readers(0);
    assert_reads(&tokio, "third\n");
}

#[test]
#[ignore = "slow"]
fn one_filter_reads_the_history_of_sealed_and_unsealed_topics() {
    let (team, _up) = Team::new();
    team.publish("sealed\n");
    let plain = team
        .0
        .start("pub demo/public -m plain --config bob/node.toml");
    plain.exits(0);
    let history = team.run("history", "alice/node.toml").exits(0);
    let mut lines = Vec::from_iter(history.out().lines().map(str::to_owned));
    lines.sort();
    assert_eq!(lines, ["demo/acme/news 1", "demo/public 1"]);
    assert_eq!(history.err(), "");
}

#[test]
#[ignore = "slow"]
fn a_total_is_exact_after_kills_of_the_service_and_restarts_of_up() {
    const KILLS: u64 = 25;
    const BATCH: u64 = 40;
    let (team, mut up) = Team::new();
    let order = |cents| format!("{{\"cents\":{cents}}}\n");
    // Publishers that run at the same time need a key each.
    team.0.start("invite team carol").exits(0);
    let publish = |name: &str, flags: &str| {
        let line = format!("pub demo/acme/orders --json --config {name}/node.toml {flags}");
        team.0.start(&line)
    };
    let assert_no_error = |service: &Process| {
        let log = service.err();
        assert!(!log.contains("Error"), "the service failed: {log}");
    };
    let scatter = setting("TIDINGS_SEED", 1);
    let (mut stream, mut total) = (publish("carol", "--rate 200"), 0);
    for kill in 0..KILLS {
        let service = team.run("totals", "alice/node.toml");
        stream = stream.feed(String::from_iter((1..=BATCH).map(order)));
        // Each of these runs begins an epoch, which a position must also remember.
        for cents in [1000, 2000, 3000] {
            publish("bob", "").feed(order(cents)).exits(0);
        }
        total += BATCH * (BATCH + 1) / 2 + 6000;
        if kill % 8 == 7 {
            drop(up);
            up = team.up();
        }
        sleep(Duration::from_millis(
            (kill * scatter * 2_654_435_761) % 150,
        ));
        assert_no_error(&service);
        // Dropping a process sends SIGKILL.
        drop(service);
    }
    stream.exits(0);
    publish("bob", "").feed(order(1_000_000)).exits(0);
    total += 1_000_000;
    let service = team.run("totals", "alice/node.toml").awaits("serving as");
    let alice = team.0.start("id alice/node.key").exits(0).out();
    let ask = || {
        assert_no_error(&service);
        let answer = team.run("ask", &format!("bob/node.toml {alice}")).exits(0);
        answer.out().trim().parse::<u64>().unwrap()
    };
    wait_until(|| ask() >= total);
    assert_eq!(ask(), total);
}

#[test]
#[ignore = "slow"]
fn a_total_is_exact_after_two_services_have_overlapped_under_load() {
    const ORDERS: i64 = 4000;
    const LAST: i64 = 1_000_000_000;
    let (team, _up) = Team::new();
    let start = || team.run("totals", "alice/node.toml");
    let stored = || {
        let db = rusqlite::Connection::open(team.0.folder.join("totals.db")).unwrap();
        let cents = db.query_row("SELECT cents FROM totals", [], |row| row.get::<_, i64>(0));
        cents.unwrap()
    };
    // A supervisor restarts whichever service fails.
    let mut failures = 0;
    let mut supervise = |service: &mut Process| {
        if service.running.0.try_wait().unwrap().is_some() {
            let failed = std::mem::replace(service, start());
            failed.exits(1).logged("another process has saved orders");
            failures += 1;
        }
    };
    let orders = (1..=ORDERS).chain([LAST]);
    let orders = String::from_iter(orders.map(|cents| format!("{{\"cents\":{cents}}}\n")));
    team.0.write("orders", orders);
    let mut old = start().awaits("serving as");
    let line = "pub demo/acme/orders orders --json --rate 400 --config bob/node.toml";
    let stream = team.0.start(line);
    wait_until(|| stored() > 0);

    let mut new = start().awaits("serving as");
    for _ in 0..100 {
        supervise(&mut old);
        supervise(&mut new);
        sleep(Duration::from_millis(50));
    }
    drop(old);
    stream.exits(0);
    wait_until(|| {
        supervise(&mut new);
        stored() >= LAST
    });
    assert_eq!(stored(), ORDERS * (ORDERS + 1) / 2 + LAST);
    assert!(failures > 0);
}
