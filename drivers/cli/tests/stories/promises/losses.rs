//! Promises about lost logs, copies and orderly stops.

use super::realm::{Cell, Items, Realm};
use super::witness::{MEMBERS, TOPIC, Witness};
use crate::common::numbers;
use crate::stories::shell::eventually;
use crate::stories::{Outcome, layouts};

promises! {
    a_lost_log_gives_one_gap,
    a_copy_of_a_running_folder_gives_a_gap_if_it_lacks_facts,
    a_backup_a_crash_a_restart_and_a_move_give_no_gap,
    a_drill_serves_the_backup_and_leaves_the_realm_alone,
    a_drain_of_each_station_loses_nothing,
    tallies_prove_a_history_and_reveal_what_a_restore_lacks,
}

/// A realm with two facts that the reader has got, and with a revoked member.
fn in_use<'a>(cell: &'a Cell) -> Outcome<(Realm<'a>, Witness)> {
    let (realm, mut witness) = (cell.open("", MEMBERS)?, Witness::default());
    witness.write(&realm, "a b")?;
    witness.read_on(&realm)?;
    witness.revoke(&realm)?;
    Ok((realm, witness))
}

/// `history.md`, "Restoring"
fn a_lost_log_gives_one_gap(cell: &mut Cell) -> Outcome {
    let (mut realm, mut witness) = in_use(cell)?;
    let far = realm.far();
    realm.layout.lose(&mut realm, far)?;
    realm.await_service()?;
    // `--last` gives no gap for a topic whose only value was lost (`guarantees.md`).
    witness.write(&realm, "c")?;
    let seen = witness.check(&mut realm)?.pop().unwrap();
    let gaps = [seen.replay.gaps(), seen.resume.gaps()];
    assert_eq!(gaps, [["restored"]; 2], "{seen:?}");
    realm.stop_all();
    let seen = witness.check(&mut realm)?.pop().unwrap();
    assert_eq!(seen.replay.gaps(), ["restored"], "a restart adds none");
    Ok(())
}

/// `history.md`, "Backups"
fn a_copy_of_a_running_folder_gives_a_gap_if_it_lacks_facts(cell: &mut Cell) -> Outcome {
    let (mut realm, mut witness) = in_use(cell)?;
    let (front, name) = (realm.front(), realm.name(realm.front()).unwrap());
    realm.await_refusal("former", front)?;
    // A temporary file may vanish under `cp`.
    eventually(|| (realm.shell).must(&format!("rm -rf copy && cp -a {name} copy")))?;
    witness.write(&realm, "c")?;
    realm.replace_folder(front, "copy")?;
    let replay = &witness.check(&mut realm)?[0].replay;
    let gap = (!replay.payloads().contains(&"c")).then_some("restored");
    assert_eq!(replay.gaps(), gap.as_slice(), "{replay:?}");
    Ok(())
}

/// `history.md`, "Backups"
fn a_backup_a_crash_a_restart_and_a_move_give_no_gap(cell: &mut Cell) -> Outcome {
    let (mut realm, mut witness) = in_use(cell)?;
    realm.back_up(realm.front(), "running")?;
    realm.all().for_each(|host| realm.kill(host));
    realm.await_service()?;
    witness.write(&realm, "c")?;
    realm.stop_all();
    realm.back_up(realm.front(), "stopped")?;
    // A move to another file system creates new files too.
    for host in realm.all() {
        let name = realm.name(host).unwrap();
        (realm.shell).must(&format!("cp -a {name} moved-{name}"))?;
        realm.replace_folder(host, &format!("moved-{name}"))?;
    }
    witness.check_whole(&mut realm)?;
    let logs = Vec::from_iter(realm.all().map(|host| realm.process(host).err())).concat();
    assert!(!logs.contains("is a backup"), "{logs}");
    Ok(())
}

/// `up.md`, "Backups"
fn a_drill_serves_the_backup_and_leaves_the_realm_alone(cell: &mut Cell) -> Outcome {
    let (mut realm, mut witness) = in_use(cell)?;
    let shell = realm.shell;
    realm.back_up(realm.front(), "relay-monday")?;
    realm.back_up(0, "team-monday")?;
    let settings = || shell.must("cat team-monday/station.toml team-monday/operator.toml");
    let before = settings()?;
    let line = "tidings up team-monday --alone --data relay-monday/data";
    let drill = shell.start("drill", line, "--until-now")?;
    witness.write(&realm, "c")?;
    let printed = drill.out().replace("NAME", "reader");
    let (_, flags) = printed.split_once(" sub ").unwrap();
    let replay = Items::parse(
        &shell
            .run(&format!("tidings sub {} --json", flags.trim()))
            .out,
    );
    assert_eq!(replay.payloads(), ["a", "b"], "{replay:?}");
    // A drill lacks what its peers have accepted since the backup, and says so.
    assert!(replay.gaps().iter().all(|gap| *gap == "peer_interrupted"));
    shell.stop("drill", drill);
    assert_eq!(settings()?, before);
    witness.check_whole(&mut realm)
}

/// `operations.md`, "Upgrading"
fn a_drain_of_each_station_loses_nothing(cell: &mut Cell) -> Outcome {
    let (mut realm, witness) = in_use(cell)?;
    let (shell, count) = (realm.shell, 100 * (realm.serving().len() as u64 + 1));
    let line = "tidings sub demo/acme/flow --config reader/node.toml --from members";
    let reader = shell.start("reader", &format!("{line} --count {count}"), "carried by")?;
    let line = "tidings pub demo/acme/flow --config writer/node.toml --wait 100s";
    let (mut writer, mut sent) = (shell.spawn("writer", line).feed(numbers(0, 50)), 50);
    let reader = reader.awaits("\n49\n");
    for host in realm.serving() {
        writer = writer.feed(numbers(sent, sent + 100));
        sent += 100;
        realm.stop(host);
        realm.start(host)?;
    }
    writer.feed(numbers(sent, count)).exits(0);
    let reader = reader.exits(0);
    assert_eq!(reader.out(), numbers(0, count));
    assert!(!reader.err().contains("refused"), "{}", reader.err());
    witness.check_whole(&mut realm)
}

/// `audit.md`, "The recipe", and `hosts.md`, "Accidents"
fn tallies_prove_a_history_and_reveal_what_a_restore_lacks(cell: &mut Cell) -> Outcome {
    let (mut realm, witness) = in_use(cell)?;
    let front = realm.front();
    realm.invite("app", "--tally 15m")?;
    let audit = "sub 'demo/acme/audit/*' --from invited --since start --until-now --complete";
    realm.publish("app", front, "demo/acme/audit/a", "opened paid")?;
    for host in realm.serving() {
        let run = realm.run("reader", host, audit);
        assert_eq!((run.code, &*run.out), (0, "opened\npaid\n"), "{run:?}");
        assert!(run.err.contains("from the beginning until"), "{run:?}");
    }
    realm.back_up(front, "backup")?;
    realm.publish("app", front, "demo/acme/audit/b", "refunded")?;
    realm.layout.restore(&mut realm, front, "backup")?;
    realm.await_service()?;
    realm.publish("app", front, "demo/acme/audit/a", "closed")?;
    let run = realm.run("reader", front, &format!("{audit} --json"));
    let items = Items::parse(&run.out);
    assert_eq!(items.payloads(), ["opened", "paid", "closed"], "{run:?}");
    assert!(
        run.code == 1 && !items.notices("unproven").is_empty(),
        "{run:?}"
    );
    witness.check(&mut realm).map(drop)
}

/// `backbone.md`, "What NATS is trusted with". An earlier copy of the store of NATS stands for a
/// power cut.
#[test]
#[ignore = "slow"]
fn facts_that_nats_has_acknowledged_and_lost_give_one_gap() {
    Cell::play(&layouts::Backbone, |cell| {
        let (mut realm, mut witness) = in_use(cell)?;
        let shell = realm.shell;
        realm.await_refusal("former", realm.far())?;
        realm
            .all()
            .for_each(|host| realm.process(host).running.signal("-STOP"));
        shell.must("cp -a nats synced")?;
        realm
            .all()
            .for_each(|host| realm.process(host).running.signal("-CONT"));
        let since = tidings_common::formats::times::utc(shell.now());
        let saved = |name| shell.read(&format!("{name}/streams.json"));
        for word in ["c", "d", "e"] {
            let before = ["team", "b"].map(|name| (name, saved(name)));
            witness.write(&realm, word)?;
            let is_saved = || before.iter().all(|(name, old)| saved(name) != *old);
            eventually(|| {
                is_saved()
                    .then_some(())
                    .ok_or_else(|| "no new bookmark".into())
            })?;
        }
        realm.all().for_each(|host| realm.kill(host));
        realm.stop_nats();
        shell.must("rm -r nats && mv synced nats")?;
        realm.start_nats()?;
        // The second host starts after the lost numbers have been used again.
        realm.start(0)?;
        (0..4).try_for_each(|_| realm.publish("writer", 0, "demo/acme/other", "x"))?;
        for seen in witness.check(&mut realm)? {
            assert_eq!(seen.replay.gaps().len(), 1, "{seen:?}");
        }
        for host in realm.all() {
            let late = realm.read("reader", host, &format!("{TOPIC} --since {since}"))?;
            assert_eq!(late.gaps().len(), 1, "{late:?}");
            assert!(realm.process(host).err().contains("lost the last entries"));
        }
        Ok(())
    });
}
