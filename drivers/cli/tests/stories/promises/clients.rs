//! Promises that each client keeps, on a backbone. The columns are the programs in
//! `vectors/conformance/programs`, whose README describes the roles that they play.

use std::path::Path;

use serde_json::{Value, json};

use super::Column;
use super::jobs::{JOBS, done};
use super::realm::{Cell, Realm};
use crate::common::{TIMEOUT, numbers, wait_until};
use crate::daily_use::site::Process;
use crate::stories::Outcome;
use crate::stories::layouts::Backbone;
use crate::stories::shell::{Finished, eventually};

const NEWS: &str = "demo/acme/news";

table! {
    {
        tokio: "the stage `clients` plays it" => Client("TARGET/debug/examples/on_tokio"),
        mio: "the stage `clients` plays it" => Client("TARGET/debug/examples/on_mio"),
        python: "the stage `clients` plays it" =>
            Client("env PYTHONPATH=TARGET/python/site python3 PROGRAMS/on_python.py"),
        javascript: "the stage `clients` plays it" => Client("node PROGRAMS/on_javascript.mjs"),
        c: "the stage `clients` plays it" => Client("TARGET/c/on_c"),
        command: "the stage `clients` plays it" => Client("PROGRAMS/on_command.sh"),
    }
    a_lost_fact_fails_the_program,
    a_waiting_sender_learns_that_the_log_is_full,
    an_unsealed_topic_needs_the_setting,
    a_revoked_reader_is_told,
    a_reader_resumes_after_an_hour,
    a_restore_gives_each_reader_one_gap,
    a_pass_reads_its_filter_until_its_site_is_revoked,
    a_stopping_worker_loses_no_job,
    a_view_follows_the_values_through_crashes except {
        c: NoMeaning("the library has no views"),
        command: NoMeaning("the command has no views"),
    },
    a_deploy_fails_no_call except {
        c: NoMeaning("the library neither calls nor serves"),
        command: NoMeaning("the command neither calls nor serves"),
    },
}

/// `clients.md`, "Sending"
fn a_lost_fact_fails_the_program(cell: &mut Cell, client: Client) -> Outcome {
    let realm = open(cell, &format!("--may-publish {NEWS}=name:user"))?;
    for role in ["send", "submit"] {
        let sender = |topic| client.start(&realm, &format!("{role} user.json {topic}"));
        sender(NEWS).feed(format!("{role}\n")).exits(0);
        let run = finish(sender("demo/acme/forbidden").feed("lost\n"));
        let names_reason = run.err.contains("not_permitted");
        assert!(run.code != 0 && names_reason, "{run:?}");
    }
    let stored = realm.read("writer", realm.far(), "demo/acme/** --since start")?;
    assert_eq!(stored.payloads(), ["send", "submit"]);
    Ok(())
}

/// `history.md`, "A full realm"
fn a_waiting_sender_learns_that_the_log_is_full(cell: &mut Cell, client: Client) -> Outcome {
    let mut realm = open(cell, "--keep-bytes 1MiB")?;
    (realm.shell).must("seq -f %060000.0f 20 >lines")?;
    let sender = client.start(&realm, &format!("send user.json {NEWS} <lines"));
    let sender = sender.awaits("not_stored");
    realm.change_settings("--keep-bytes 64MiB")?;
    sender.exits(0);
    let stored = realm.read("writer", 0, &format!("{NEWS} --since start"))?;
    assert_eq!(stored.payloads().len(), 20);
    Ok(())
}

/// `security.md`, "Sealed groups". This station would accept each of these facts.
fn an_unsealed_topic_needs_the_setting(cell: &mut Cell, client: Client) -> Outcome {
    let realm = open(cell, "--sealed 'demo/acme/**'")?;
    let mut invitation: Value = serde_json::from_str(&realm.shell.read("user.json")).unwrap();
    let allowed = invitation.as_object_mut().unwrap().remove("unsealed");
    (realm.shell.site).write("strict.json", invitation.to_string());
    let send = |arguments, line| {
        client
            .start(&realm, &format!("send {arguments}"))
            .feed(line)
    };
    for arguments in [
        "strict.json demo/open",
        "strict.json demo/acne/pay demo/open",
    ] {
        let run = finish(send(arguments, "salaries\n"));
        let names_step = run.err.contains("not_sealed") && run.err.contains("unsealed");
        assert!(run.code != 0 && names_step, "{run:?}");
    }
    assert_eq!(allowed, Some(json!(["demo/**"])));
    send("user.json demo/open", "invited\n").exits(0);
    send("strict.json demo/open 'demo/*'", "allowed\n").exits(0);
    let stored = realm.read("writer", realm.far(), "'demo/**' --since start")?;
    assert_eq!(stored.payloads(), ["invited", "allowed"]);
    Ok(())
}

/// `clients.md`, "Errors"
fn a_revoked_reader_is_told(cell: &mut Cell, client: Client) -> Outcome {
    let realm = open(cell, "")?;
    write(&realm, "first")?;
    let reader = client.start(&realm, &format!("follow user.json {NEWS}"));
    let reader = reader.awaits("first\n");
    realm.shell.must("tidings invite team --revoke user")?;
    let reader = reader.awaits("not_allowed");
    write(&realm, "second")?;
    let again = client.resume(&realm);
    // The station refuses the subscription, and the distributor refuses the keys.
    let is_told = again.err.contains("not_allowed") || again.err.contains("not_a_member");
    assert!(again.code != 0 && is_told, "{again:?}");
    assert_eq!(reader.out() + &again.out, "first\n");
    Ok(())
}

/// `clients.md`, "Committing". In a realm that is not kept, these facts would have expired.
fn a_reader_resumes_after_an_hour(cell: &mut Cell, client: Client) -> Outcome {
    if !cell.use_shifted_clock() {
        return Ok(());
    }
    let mut realm = open(cell, "")?;
    write(&realm, "0")?;
    assert_whole(&client.resume(&realm), "0\n");
    write(&realm, "$(seq 10)")?;
    realm.stop_all();
    realm.shell.shift("+1h");
    realm.await_service()?;
    assert_whole(&client.resume(&realm), &numbers(1, 11));
    assert_whole(&client.resume(&realm), "");
    Ok(())
}

/// `history.md`, "Restoring"
fn a_restore_gives_each_reader_one_gap(cell: &mut Cell, client: Client) -> Outcome {
    let mut realm = open(cell, "")?;
    write(&realm, "saved")?;
    assert_whole(&client.resume(&realm), "saved\n");
    realm.back_up(0, "backup")?;
    write(&realm, "lost")?;
    realm.layout.restore(&mut realm, 0, "backup")?;
    realm.await_service()?;
    write(&realm, "later")?;
    for expected in ["later\n", "saved\nlater\n"] {
        let run = client.resume(&realm);
        assert_eq!((run.code, &*run.out), (1, expected), "{}", run.err);
        let gaps = run.err.lines().filter(|line| line.contains("(restored"));
        assert_eq!(gaps.count(), 1, "{}", run.err);
        assert_whole(&client.resume(&realm), "");
        realm.shell.must("rm user.json.position")?;
    }
    Ok(())
}

/// `dashboards.md`, "What a pass allows"
fn a_pass_reads_its_filter_until_its_site_is_revoked(cell: &mut Cell, client: Client) -> Outcome {
    let realm = cell.open("", &["writer"])?;
    invite(&realm, "site", "--inviter 'demo/acme/**'")?;
    let page = realm.shell.must("tidings keygen page.key")?;
    let sign = |filter| client.start(&realm, &format!("sign site.json {filter} {}", page.trim()));
    assert_ne!(finish(sign("demo/other")).code, 0);
    (realm.shell.site).write("pass.json", sign(NEWS).exits(0).out());
    let follow = |filter| client.start(&realm, &format!("follow pass.json {filter} page.key"));
    write(&realm, "first")?;
    assert_eq!(follow("'demo/acme/*'").awaits("not_permitted").out(), "");
    let reader = follow(NEWS).awaits("first\n");
    write(&realm, "second")?;
    let reader = reader.awaits("second\n");
    realm.shell.must("tidings invite team --revoke site")?;
    assert_eq!(reader.awaits("not_allowed").out(), "first\nsecond\n");
    Ok(())
}

/// `mesh.md`, "Anycast". The jobs come faster than all programs but the command finish them.
fn a_stopping_worker_loses_no_job(cell: &mut Cell, client: Client) -> Outcome {
    let realm = open(cell, "")?;
    let work = || client.start(&realm, &format!("work user.json {JOBS}"));
    let old = work();
    eventually(|| realm.publish("writer", 0, &format!("{JOBS} --one"), "0"))?;
    (realm.shell.site).write("jobs", numbers(1, 100));
    let writer = realm.as_member("writer", 0);
    let line = format!("tidings pub {JOBS} jobs --one --rate 200 {writer}");
    let sender = realm.shell.spawn("sender", &line);
    wait_until(|| old.out().lines().count() > 5);
    let (old, new) = (old.exits(0), work());
    sender.exits(0);
    // The sender may have needed no second worker, which then may not have started yet.
    eventually(|| realm.publish("writer", 0, &format!("{JOBS} --one"), "100"))?;
    assert_eq!(done([old, new.exits(0)]), numbers(0, 101));
    Ok(())
}

/// `clients.md`, "Current values"
fn a_view_follows_the_values_through_crashes(cell: &mut Cell, client: Client) -> Outcome {
    let mut realm = open(cell, "")?;
    realm.publish("writer", 0, "demo/acme/door", "shut")?;
    realm.publish("writer", 0, "demo/acme/valve", "shut")?;
    let view = client.start(&realm, "view user.json 'demo/acme/*'");
    let view = view.awaits("live\n");
    realm.kill(0);
    realm.publish("writer", 1, "demo/acme/valve", "half")?;
    let view = view.awaits("valve is half\n");
    realm.kill(1);
    let view = view.awaits("offline\n");
    // The view sleeps through the next changes, and returns to the station that crashed first.
    view.running.signal("-STOP");
    realm.stop_nats();
    realm.start_nats()?;
    realm.start(0)?;
    realm.publish("writer", 0, "demo/acme/valve", "open")?;
    realm.publish("writer", 0, "demo/acme/door --json", "null")?;
    view.running.signal("-CONT");
    let view = view.awaits("valve is open\n").awaits("door is gone\n");
    wait_until(|| view.out().ends_with("live\n"));
    let out = view.out();
    let valve = out.lines().filter_map(|it| it.split_once("valve is "));
    assert!(valve.map(|it| it.1).eq(["shut", "half", "open"]), "{out}");
    assert!(!out.contains("loss"), "{out}");
    Ok(())
}

/// `calls.md`, "Deploying without a failed call"
fn a_deploy_fails_no_call(cell: &mut Cell, client: Client) -> Outcome {
    let realm = open(cell, "")?;
    invite(&realm, "service", "")?;
    let id = realm.shell.read("team/members/service.id");
    let serve = || (client.start(&realm, "serve service.json echo")).awaits("serving");
    let old = serve();
    let caller = client.start(&realm, &format!("call user.json echo {}", id.trim()));
    let caller = caller.feed(numbers(0, 50)).awaits("5\n");
    let old = old.exits(0);
    let caller = caller.feed(numbers(50, 55));
    let new = serve();
    assert_eq!(caller.exits(0).out(), numbers(0, 55));
    assert_eq!(old.out() + &new.exits(0).out(), numbers(0, 55));
    Ok(())
}

/// The command line of a client's program.
#[derive(Clone, Copy)]
struct Client(&'static str);

impl Column for Client {
    type Row = fn(&mut Cell, Self) -> Outcome;

    fn play(self, row: Self::Row) {
        Cell::play(&Backbone, |cell| row(cell, self));
    }
}

impl Client {
    fn start(self, realm: &Realm<'_>, arguments: &str) -> Process {
        let target = Path::new(env!("CARGO_BIN_EXE_tidings")).ancestors().nth(2);
        let programs = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../vectors/conformance/programs"
        );
        let line = (self.0).replace("TARGET", &format!("'{}'", target.unwrap().display()));
        let line = line.replace("PROGRAMS", &format!("'{programs}'"));
        realm.shell.spawn("client", &format!("{line} {arguments}"))
    }

    fn resume(self, realm: &Realm<'_>) -> Finished {
        finish(self.start(realm, &format!("resume user.json {NEWS}")))
    }
}

/// Starts a realm in which the command is the member `writer`, and the client has `user.json`.
fn open<'a>(cell: &'a Cell, flags: &str) -> Outcome<Realm<'a>> {
    let realm = cell.open(flags, &["writer"])?;
    invite(&realm, "user", "")?;
    Ok(realm)
}

fn invite(realm: &Realm<'_>, name: &str, flags: &str) -> Outcome {
    let line = format!("tidings invite team {name} {flags} --host 127.0.0.1 --json >{name}.json");
    realm.shell.must(&line).map(drop)
}

fn write(realm: &Realm<'_>, words: &str) -> Outcome {
    realm.publish("writer", realm.far(), NEWS, words)
}

fn finish(mut process: Process) -> Finished {
    process.running.0.stdin = None;
    let code = process.running.wait(TIMEOUT);
    let (out, err) = (process.out(), process.err());
    Finished { code, out, err }
}

/// A reader that has met a loss exits with 1.
#[track_caller]
fn assert_whole(run: &Finished, expected: &str) {
    assert_eq!((run.code, &*run.out), (0, expected), "{}", run.err);
}
