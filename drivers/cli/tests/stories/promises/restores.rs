//! Promises about restores.

use super::realm::{Cell, Items, Realm};
use super::witness::{MEMBERS, TOPIC, Witness};
use crate::stories::Outcome;
use crate::stories::shell::eventually;

const RESTORED: [&str; 1] = ["restored"];
const NO_GAP: [&str; 0] = [];

promises! {
    a_restore_gives_a_replay_and_a_resume_one_gap,
    a_restored_value_gives_a_gap_until_it_is_written_again,
    a_restore_keeps_the_revocations_of_its_backup_and_lets_the_others_be_repeated,
    a_restore_onto_a_full_disk_gives_one_gap,
}

/// `history.md#restoring`
fn a_restore_gives_a_replay_and_a_resume_one_gap(cell: &mut Cell) -> Outcome {
    let (mut realm, mut witness) = backed_up(cell)?;
    let (shell, front) = (realm.shell, realm.front());
    shell.must("cp -a position behind")?;
    witness.write(&realm, "lost also_lost")?;
    witness.read_on(&realm)?;
    realm.restore()?;
    realm.await_service()?;
    // These facts get the offsets that the reader has seen.
    let new = ["c", "d", "e"];
    new.iter().try_for_each(|it| witness.write(&realm, it))?;
    let seen = witness.check(&mut realm)?;
    assert_eq!(seen[0].replay.gaps(), RESTORED);
    assert_eq!(seen[0].replay.payloads(), ["kept", "c", "d", "e"]);
    for position in ["behind", "position"] {
        for (gaps, facts) in [(&RESTORED[..], &new[..]), (&NO_GAP, &[])] {
            let resume = realm.read("reader", front, &format!("{TOPIC} --resume {position}"))?;
            assert_eq!(resume.gaps(), gaps, "{position}");
            assert_eq!(resume.payloads(), facts, "{position}");
        }
    }
    let later = format!("{TOPIC} --since $(date -u +%FT%T.%3NZ)");
    assert_eq!(realm.read("reader", front, &later)?.gaps(), NO_GAP);
    Ok(())
}

/// `history.md#restoring`, and `clients.md` for a view.
fn a_restored_value_gives_a_gap_until_it_is_written_again(cell: &mut Cell) -> Outcome {
    let (mut realm, witness) = backed_up(cell)?;
    let (shell, front, topic) = (realm.shell, realm.front(), "demo/acme/settings/valve");
    realm.publish("writer", front, topic, "open")?;
    shell.must("rm -r backup")?;
    realm.back_up(front, "backup")?;
    // A station of a mesh copies this value again, after the hole of its restore.
    realm.publish("writer", realm.far(), topic, "half")?;
    realm.publish("writer", front, topic, "closed")?;
    realm.restore()?;
    witness.check(&mut realm)?;

    let last = format!("{topic} --last");
    assert_eq!(realm.read("reader", front, &last)?.gaps(), RESTORED);
    let command = format!("sub {last} --from invited --until-now");
    let run = realm.run("reader", front, &command);
    let is_named = run.err.contains(&format!("{topic:?} may be outdated"));
    assert!(run.code == 1 && is_named, "{run:?}");
    assert!(
        shell
            .must("tidings explain restored")?
            .contains("written again")
    );
    let view = shell.start("view", "settings reader/node.toml", "Status(Live)")?;
    let is_current = view.out().trim_end().ends_with("is closed");
    assert!(
        is_current || view.err().contains("Loss(Gap"),
        "{}",
        view.err()
    );

    realm.publish("writer", front, topic, "again")?;
    for host in realm.serving() {
        let items = realm.read("reader", host, &last)?;
        assert_eq!((items.payloads(), items.gaps()), (vec!["again"], vec![]));
    }
    Ok(())
}

/// `history.md#restoring`
fn a_restore_keeps_the_revocations_of_its_backup_and_lets_the_others_be_repeated(
    cell: &mut Cell,
) -> Outcome {
    let (mut realm, witness) = backed_up(cell)?;
    let revoke = "tidings invite team --revoke writer";
    realm.shell.must(revoke)?;
    realm.restore()?;
    witness.check(&mut realm)?;
    realm.shell.must(revoke)?;
    (realm.serving()).try_for_each(|host| realm.await_refusal("writer", host).map(drop))
}

/// `history.md#restoring`
fn a_restore_onto_a_full_disk_gives_one_gap(cell: &mut Cell) -> Outcome {
    let (mut realm, mut witness) = backed_up(cell)?;
    let (shell, front) = (realm.shell, realm.front());
    witness.write(&realm, "lost")?;
    realm.restore()?;
    // No database can write beyond this size, while the station's output still fits.
    let command = realm.layout.command(front, &realm.flags);
    let line = format!("env --ignore-signal=XFSZ prlimit --fsize=16000: {command}");
    let full = shell.spawn("full", &line);
    let member = realm.as_member("reader", front);
    let line = format!("tidings sub {TOPIC} --since start --from invited --json {member}");
    let replay = shell.start("replay", &line, "\"kept\"")?;
    let await_text = |text: &str| {
        eventually(|| match replay.out() {
            out if out.contains(text) && out.ends_with('\n') => Ok(Items::parse(&out)),
            out => Err(format!("the replay lacks {text}:\n{out}")),
        })
    };
    await_text("\"gap\"")?;

    let id = full.running.0.id();
    shell.must(&format!("prlimit --pid {id} --fsize=unlimited:"))?;
    witness.write(&realm, "later")?;
    assert_eq!(await_text("\"later\"")?.gaps(), RESTORED);
    assert!(!full.err().contains("damaged"), "{}", full.err());
    shell.stop("full", full);
    witness.check(&mut realm).map(drop)
}

/// A realm whose `backup` has a fact and a revocation. The witness has read that fact.
fn backed_up(cell: &Cell) -> Outcome<(Realm<'_>, Witness)> {
    let (realm, mut witness) = (cell.open("", MEMBERS)?, Witness::default());
    witness.write(&realm, "kept")?;
    witness.read_on(&realm)?;
    witness.revoke(&realm)?;
    realm.await_refusal("former", realm.front())?;
    realm.back_up(realm.front(), "backup")?;
    Ok((realm, witness))
}

impl Realm<'_> {
    fn restore(&mut self) -> Outcome {
        let front = self.front();
        self.layout.restore(self, front, "backup")
    }
}
