//! Promises about who is a member, and about the keys of members.

mod rights;
mod script;

use serde_json::Value;

use super::realm::Cell;
use crate::common::wait_until;
use crate::stories::Outcome;
use crate::stories::shell::eventually;

/// Lets a station accept plaintext outside the group, so that it judges a member without a key.
const NARROW_SEAL: &str = "--sealed 'demo/acme/**'";

promises! {
    a_revoked_member_is_locked_out_and_its_facts_stay_readable,
    a_station_that_was_away_learns_of_revocations,
    a_theft_removes_the_facts_from_its_time_on_and_bars_the_key,
    a_guest_ends_by_itself_and_its_facts_stay_readable,
    a_rekey_changes_the_key_and_leaves_the_history_readable,
    a_rekey_names_a_station_that_is_away except {
        alone: NoMeaning("it has no other station"),
        backbone: NoMeaning("each host has its own secret, so no station hears of another's"),
    },
    a_member_follows_each_state_of_the_others,
    a_mistyped_topic_leaves_no_plaintext,
}

/// `up.md`, "Members"
fn a_revoked_member_is_locked_out_and_its_facts_stay_readable(cell: &mut Cell) -> Outcome {
    let mut realm = cell.open(NARROW_SEAL, &["desk", "eve"])?;
    let reader = realm.launch("eve", realm.far(), "sub demo/acme/a --from members");
    let reader = reader.awaits("carried by 1");
    realm.publish("eve", realm.front(), "demo/acme/a", "1 2")?;
    wait_until(|| reader.out() == "1\n2\n");
    realm.script("$ cp -a team older\n$ tidings invite team --revoke eve => 0 data backup team")?;
    reader.awaits("not_allowed").stops("-TERM", 4);
    let eve = realm.shell.id("eve", "eve/node.key")?;
    realm.script(&format!(
        r#"eve$ pub demo/plain -m late ~> 4 not_allowed
        eve$ pub demo/acme/a -m late => 4 not_a_member
        desk$ read demo/acme/a --from members => withdrawn
        desk$ sub demo/acme/a --from members --since start --until-now --json => 0 source 2…{eve}
        desk$ sub demo/acme/a --from org:acme --since start --until-now >out 2>log
        $ grep -c 'source_refused: the facts of publisher {eve} .*(not_delegated: ' log => 0 1
        $ test ! -s out
        # An older copy of the folder renews nothing. The second time, its own list knows why.
        $ cp eve/node.grant grant
        $ tidings invite older --renew eve => 2 no member
        $ tidings invite older --renew eve => 2 no member
        $ cmp grant eve/node.grant
        $ seq 10 | tidings pub demo/acme/a --config eve/node.toml --outbox box --wait 0s; true
        $ tidings outbox send box --config eve/node.toml --wait 1s => 4 sent yet: 10…not_a_member
        $ tidings outbox status box --json => 0 "waiting":10…not_a_member"#
    ))?;
    realm.all().for_each(|host| realm.kill(host));
    realm.await_service()?;
    realm.script(
        "eve$ pub demo/plain -m late => 4 not_allowed
        desk$ read demo/acme/a => eve:1 eve:2",
    )
}

/// `up.md`, "Members" and "A station that you need not trust"
fn a_station_that_was_away_learns_of_revocations(cell: &mut Cell) -> Outcome {
    let mut realm = cell.open("", &["desk", "ann", "bob", "eve"])?;
    realm.script("bob$ pub demo/acme/a -m hi\neve$ pub demo/acme/a -m hi")?;
    let far = realm.far();
    realm.stop(far);
    let code = if realm.is_running(0) { 0 } else { 3 };
    realm.script(&format!("$ tidings invite team --revoke ann => {code}"))?;
    // A station that has missed the revocation does not keep the name taken.
    realm.stop(0);
    realm.start(far)?;
    realm.script("$ mv ann former && tidings invite team ann")?;
    realm.stop_all();
    let changes = ["--revoke bob/", "--revoke eve --stolen", "carol"];
    let changes = changes.map(|it| (realm.shell).spawn("it", &format!("tidings invite team {it}")));
    for (change, code) in changes.into_iter().zip([3, 3, 0]) {
        change.exits(code).logged("takes effect when");
    }
    realm.await_service()?;
    realm.script(
        "former$ sub demo/acme/a --from open --until-now --last ~> 4 not_a_member
        bob$ sub demo/acme/a --from open --until-now --last ~> 4 not_a_member
        bob$ pub demo/acme/a -m late => 4
        $ tidings invite team --renew bob => 2 no member
        $ tidings invite team bob => 2 ./bob exists
        ann$ pub demo/acme/a -m hi
        carol$ pub demo/acme/a -m hi
        desk$ read demo/acme/a ~> ann:hi bob:hi carol:hi stolen",
    )
}

/// `membership.md`, "Stolen keys"
fn a_theft_removes_the_facts_from_its_time_on_and_bars_the_key(cell: &mut Cell) -> Outcome {
    if !cell.use_shifted_clock() {
        return Ok(());
    }
    let realm = cell.open("", &["desk", "bob", "eve"])?;
    realm.script("bob$ pub demo/acme/a -m early\neve$ pub demo/acme/a -m early")?;
    realm.shell.shift("+3m");
    realm.script(
        r#"eve$ pub demo/acme/a -m late
        $ cp -a team older && tidings id eve/node.key >eve.id
        $ tidings invite team --revoke eve --stolen=1m
        $ tidings invite team --revoke bob
        bob$ sub demo/acme/a --from open --until-now --last ~> 4 not_a_member
        desk$ read demo/acme/a ~> bob:early eve:early stolen
        # An older copy of the folder undoes no theft, and moves no revocation.
        $ tidings realm admit older/realm.key $(cat eve.id) --config older/operator.toml => 2 stolen
        $ tidings invite older --revoke bob && tidings invite older --revoke eve
        $ for it in team older; do tidings record list $it/realm.key --terms --json >$it.terms; done
        $ grep -h '"bob"' *.terms | grep -o '"spans":[][0-9,]*' | uniq -c => 0 2 "spans":[[
        desk$ read demo/acme/a => bob:early eve:early stolen
        # A theft may come to light after the revocation, and a later date does not undo it.
        $ tidings invite team --revoke eve --stolen=1s
        $ tidings invite team --revoke eve
        $ tidings invite team --revoke bob --stolen
        desk$ read demo/acme/a ~> eve:early stolen stolen
        $ tidings invite team again --id $(cat eve.id) => 2 revoked as stolen
        $ tidings realm admit team/realm.key $(cat eve.id) --config team/operator.toml => 2 stolen
        $ test ! -e again
        $ tidings invite team desk --stolen => 2"#,
    )
}

/// `up.md`, "Guests"
fn a_guest_ends_by_itself_and_its_facts_stay_readable(cell: &mut Cell) -> Outcome {
    if !cell.use_shifted_clock() {
        return Ok(());
    }
    let realm = cell.open(NARROW_SEAL, &["desk"])?;
    realm.script(
        "$ tidings invite team guest --for 31d => 2 30d
        $ tidings invite team month --for 30d && tidings invite team guest --for 2m
        $ tidings invite team --renew month => 2 ends by itself
        $ tidings invite team --renew guest => 2 ends by itself
        guest$ pub demo/acme/a -m order",
    )?;
    realm.shell.shift("+10m");
    realm.script(
        "$ tidings invite team --list | grep ^guest => 0 ended
        guest$ pub demo/plain -m late => 4
        desk$ read demo/acme/a --from members => expired
        desk$ read demo/acme/a => guest:order
        month$ pub demo/acme/a -m hello
        $ tidings invite team guest --id $(tidings id guest/node.key) --for 1h --json
        guest$ pub demo/plain -m again ~> 0",
    )
}

/// `security.md`, "Sealed groups"
fn a_mistyped_topic_leaves_no_plaintext(cell: &mut Cell) -> Outcome {
    cell.open("", &["desk"])?.script(
        r#"# A node without the group relies on the station.
        $ cp -a desk bare && sed -i /^gr/d bare/node.toml
        bare$ pub demo/acne/pay -m salaries => 4 not_sealed
        bare$ pub acme/pay --realm demo -m salaries => 4 not_sealed
        desk$ pub demo/acne/pay -m salaries => 4 not_sealed…the group "demo/acme"…--unsealed
        desk$ pub acme/pay --realm demo -m salaries => 4 not_sealed…--unsealed
        desk$ pub dmeo/acme/pay -m salaries => 4 not_sealed…the group "demo/acme"…--unsealed
        $ echo 'realm = "demo"' >>desk/node.toml
        desk$ pub dmeo/acme/pay -m salaries => 4 not_sealed…--unsealed
        desk$ pub dmeo/acme/pay -m salaries --unsealed '**' => 4 the station accepts only sealed
        desk$ pub demo/acme/pay -m salaries
        desk$ read '**' ~> desk:salaries
        # The logs hold topics in the clear, but not this payload.
        $ grep -rl --include '*.sqlite*' --include '*.blk' demo/acme/pay .
        $ grep -rl --include '*.sqlite*' --include '*.blk' salaries . => 1"#,
    )
}

/// `membership.md`, "Changing the secret"
fn a_rekey_changes_the_key_and_leaves_the_history_readable(cell: &mut Cell) -> Outcome {
    let mut realm = cell.open("", &["desk"])?;
    realm.script(
        "desk$ pub demo/acme/a -m old
        $ cp team/distributor.key.secret older.secret
        $ tidings distributor rekey team/distributor.key ~> 0 the stations have heard
        $ find . -name distributor.key.secret -exec cp -u team/distributor.key.secret {} \\;",
    )?;
    for host in realm.serving() {
        let topic = format!("demo/acme/{host}");
        let seal = |what: &str| {
            let items = realm.read("desk", host, &format!("{what} --last"))?;
            Outcome::Ok(items.0[0]["seal_key_id"].as_str().unwrap().to_owned())
        };
        eventually(|| {
            realm.publish("desk", host, &topic, "new")?;
            let has_changed = seal(&topic)? != seal("demo/acme/a")?;
            (has_changed.then_some(())).ok_or_else(|| format!("host {host} seals with the old key"))
        })?;
    }
    realm.script("desk$ read demo/acme/a => desk:old")?;
    realm.stop_all();
    realm.script(
        "$ cp older.secret team/distributor.key.secret
        $ tidings up team => 2 it is from before the last rekey
        $ tidings data check team => 1 it is from before the last rekey",
    )
}

/// `membership.md`, "Changing the secret"
fn a_rekey_names_a_station_that_is_away(cell: &mut Cell) -> Outcome {
    let mut realm = cell.open("", &["desk"])?;
    let (far, rekey) = (
        realm.far(),
        "$ tidings distributor rekey team/distributor.key",
    );
    realm.stop(far);
    let away = realm.socket(far);
    realm.script(&format!(
        "{rekey} => 3 added a secret…has not reached the…{away}"
    ))?;
    realm.start(far)?;
    realm.script(&format!("{rekey} => 0 the stations have heard"))
}

/// `presence.md`
fn a_member_follows_each_state_of_the_others(cell: &mut Cell) -> Outcome {
    let mut realm = cell.open("--presence members", &["desk", "007"])?;
    // A watcher must list every station that members use, and so must the operator.
    let stations = format!("s|^stations = .*|stations = {}|", realm.list(realm.all()));
    realm.script(&format!("$ sed -i \"{stations}\" team/operator.toml"))?;
    let line = "tidings who --config desk/node.toml --json --follow";
    let follower = realm.shell.start("who", line, ", offline 1")?;
    let shows = |row| wait_until(|| states(&follower.out()).last() == Some(&String::from(row)));
    let silent = |time| {
        let line = format!("tidings who team --json --offline-for {time}");
        states(&realm.shell.must(&line).unwrap())
    };
    let unseen = "007 offline not_seen";
    assert_eq!(states(&follower.out()), [unseen, "desk online"]);
    assert_eq!(silent("1h"), [unseen]);

    let device = realm.launch("007", realm.far(), "sub demo/acme/a --from invited");
    shows("007 online");
    device.awaits("carried by").stops("-TERM", 0);
    shows("007 offline closed");
    assert_eq!(silent("1h"), [""; 0]);
    wait_until(|| silent("1s") == ["007 offline closed"]);

    realm.script("$ tidings invite team --revoke 007\n007$ who ~> 4 not_allowed")?;
    shows("007 removed");
    realm.all().for_each(|host| realm.kill(host));
    shows("desk unknown");
    let count = realm.serving().len();
    let follower = follower.stops("-TERM", 0).logged("no list from ");
    follower.logged(&format!(" of {count}"));
    realm.script("$ tidings who team --wait 100ms => 3")
}

/// The name, state and reason of both members in `who --json`, which lists invited hosts too.
fn states(lines: &str) -> Vec<String> {
    let rows = lines.lines().flat_map(str::parse::<Value>);
    let describe = |row: Value| {
        let words = ["name", "state", "reason"].map(|field| row[field].as_str());
        let is_ours = matches!(words[0], Some("desk" | "007"));
        is_ours.then(|| Vec::from_iter(words.into_iter().flatten()).join(" "))
    };
    rows.filter_map(describe).collect()
}
