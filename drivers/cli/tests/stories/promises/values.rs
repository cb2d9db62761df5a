//! Promises about last values, and about facts that reach a station twice.

use tidings_faults::relay::{Frozen, Relay};

use super::realm::{Cell, Realm};
use crate::common::{TIMEOUT, numbers, wait_until};
use crate::stories::Outcome;
use crate::stories::shell::eventually;

promises! {
    a_cleared_value_is_null_for_an_hour_unless_an_outbox_has_cleared_it,
    only_a_chosen_time_to_live_ends_a_stored_fact,
    a_view_shows_the_last_write_at_any_station,
    a_kept_value_outlasts_its_log_its_key_and_its_publisher except {
        backbone: Limit(
            "history.md",
            "A backbone refuses the flag, so its last values expire with the stream, and \
             `data upload` requires `--drop-kept-values`."
        ),
    },
    a_late_copy_does_not_replace_the_last_value,
    a_resumed_reader_of_the_latest_follows_a_service_after_values_by_hand,
    readers_get_each_fact_once_although_an_outbox_sends_it_again,
}

/// `history.md`, "Last values"
fn a_cleared_value_is_null_for_an_hour_unless_an_outbox_has_cleared_it(cell: &mut Cell) -> Outcome {
    if !cell.use_shifted_clock() {
        return Ok(());
    }
    let mut realm = cell.open("", &["desk"])?;
    for topic in ["fan", "pump", "valve"] {
        realm.publish("desk", realm.front(), &format!("demo/acme/{topic}"), topic)?;
    }
    // Standard input stays open, and its line is not published.
    let clear = realm.launch("desk", realm.far(), "pub demo/acme/pump --clear");
    let mut clear = clear.feed("off\n");
    assert_eq!(clear.running.wait(TIMEOUT), 0, "{}", clear.err());
    clear.logged("sealed for").logged("published 1: routed 1");
    realm.script("desk$ read 'demo/acme/*' --last => desk:fan desk:null desk:valve")?;

    realm.stop_all();
    realm.script("desk$ pub demo/acme/valve --clear --outbox box --wait 100ms")?;
    realm.shell.shift("+2h");
    realm.await_service()?;
    realm.script(
        "$ tidings outbox send box --config desk/node.toml --wait 1m => 0 sent 1 fact
        desk$ read 'demo/acme/*' --last => desk:fan desk:null
        desk$ read demo/acme/pump --last =>",
    )
}

/// `concepts.md`, "Publishing"
fn only_a_chosen_time_to_live_ends_a_stored_fact(cell: &mut Cell) -> Outcome {
    if !cell.use_shifted_clock() {
        return Ok(());
    }
    let mut realm = cell.open("", &["desk"])?;
    realm.script(
        "desk$ pub demo/acme/a -m lasting
        desk$ pub demo/acme/b -m brief --ttl 10m
        desk$ read 'demo/acme/*' => desk:brief desk:lasting",
    )?;
    realm.shell.shift("+16m");
    realm.script(
        "desk$ read 'demo/acme/*' => desk:lasting
        desk$ read 'demo/acme/*' --last => desk:lasting",
    )?;
    // The keys of a new folder last as long as its log, also for a later member.
    realm.stop_all();
    realm.shell.shift("+7d");
    realm.await_service()?;
    realm.script("$ tidings invite team new\nnew$ read 'demo/acme/*' --last ~> desk:lasting")
}

/// `concepts.md`, "Subscribing"
fn a_resumed_reader_of_the_latest_follows_a_service_after_values_by_hand(
    cell: &mut Cell,
) -> Outcome {
    let realm = cell.open("", &["desk", "pump"])?;
    let (topic, front, far) = ("demo/acme/level", realm.front(), realm.far());
    let read_after = |value: &str| {
        eventually(|| {
            let last = realm.read("desk", far, &format!("{topic} --last"))?;
            (last.payloads() == [value])
                .then_some(())
                .ok_or_else(|| format!("{last:?}"))
        })?;
        let what = format!("{topic} --since start --mode latest_only --resume position");
        let items = realm.read("desk", far, &what)?;
        assert_eq!(items.payloads().last(), Some(&value));
        Outcome::Ok(items.notices("restarted").len())
    };
    let mut service = realm
        .launch("pump", front, &format!("pub {topic}"))
        .feed("a\n");
    read_after("a")?;
    realm.publish("pump", front, topic, "x y")?;
    read_after("y")?;
    for (value, restarts) in [("b", 1), ("c", 0), ("d", 0)] {
        service = service.feed(format!("{value}\n"));
        assert_eq!(read_after(value)?, restarts);
    }
    Ok(())
}

/// `clients.md`, "Current values"
fn a_view_shows_the_last_write_at_any_station(cell: &mut Cell) -> Outcome {
    let mut realm = cell.open("", &["desk", "ann", "bob"])?;
    let (topic, front, far) = ("demo/acme/settings/a", realm.front(), realm.far());
    realm.publish("ann", front, topic, "1")?;
    let view = (realm.shell).start("view", "settings desk/node.toml", "a is 1")?;
    realm.publish("bob", far, topic, "2")?;
    let view = view.awaits("a is 2");
    realm.all().for_each(|host| realm.kill(host));
    let view = view.awaits("Status(Offline");
    realm.await_service()?;
    realm.publish("ann", front, topic, "3")?;
    let view = view.awaits("a is 3");
    realm.script(&format!("bob$ pub {topic} --clear"))?;
    let view = view.awaits("a is gone");
    let shown = view.out().replace(&format!("{topic} is "), "");
    assert_eq!(shown, "1\n2\n3\ngone\n");
    assert!(!view.err().contains("Loss"), "{}", view.err());
    Ok(())
}

/// `history.md`, "Last values", and the start of `up.md`
fn a_kept_value_outlasts_its_log_its_key_and_its_publisher(cell: &mut Cell) -> Outcome {
    if !cell.use_shifted_clock() {
        return Ok(());
    }
    let flags = "--keep-bytes 1MiB --keep-full evict --keep-last 'demo/acme/set/**'";
    let mut realm = cell.open(flags, &["pump", "desk"])?;
    realm.script(
        "desk$ pub demo/acme/set/pump -m fast
        $ yes $(printf %0100000d 0) | head -n 11 >flood
        desk$ pub demo/acme/noise flood
        # A commit evicts only entries that were stored before it.
        desk$ pub demo/acme/noise -m end
        pump$ read demo/acme/noise --last => desk:end",
    )?;
    realm.all().for_each(|host| realm.kill(host));
    // Any entry in the log would keep the publisher's term alive too.
    realm.change_settings("--keep demo=1s")?;
    let log = realm.process(realm.far()).err();
    assert!(log.contains("1 are older than the log"), "{log}");
    realm.script(
        "pump$ read 'demo/acme/**' ~>
        $ tidings invite team --revoke desk
        $ tidings distributor rekey team/distributor.key",
    )?;
    realm.stop_all();
    // Only the logs remember the filter now.
    realm.script("$ grep keep_last team/station.toml && sed -i /^keep_last/d */station.toml")?;
    realm.shell.shift("+400d");
    realm.flags.clear();
    realm.start_all()?;
    realm.script(
        r#"$ tidings invite team new
        new$ read 'demo/acme/set/**' --last ~> desk:fast
        new$ sub 'demo/acme/set/**' --from invited --last --until-now --json => 0 "sealed":true"#,
    )
}

/// `guarantees.md`, "How it works"
fn a_late_copy_does_not_replace_the_last_value(cell: &mut Cell) -> Outcome {
    if !cell.use_shifted_clock() {
        return Ok(());
    }
    let mut realm = cell.open("", &["desk", "pump"])?;
    let service = realm.launch("pump", realm.front(), "pub demo/acme/own");
    let service = service.feed("first\n");
    realm.script("desk$ read demo/acme/own --last ~> pump:first")?;
    // The service takes one topic back from a later run of its key, and `desk` replaces another.
    for topic in ["own", "other"] {
        lose_answers(&realm, topic, 3)?;
        realm.script(&format!("desk$ read demo/acme/{topic} --last => pump:2"))?;
    }
    service.feed("second\nthird\n").exits(0);
    realm.script("desk$ pub demo/acme/other -m newer")?;
    let last = "desk$ read 'demo/acme/*' --last => desk:newer pump:third";
    realm.script(last)?;
    realm.change_settings("")?;
    realm.script(&format!(
        "$ tidings outbox send own --config pump/node.toml --wait 1m => 0 sent 2 facts
        $ tidings outbox send other --config pump/node.toml --wait 1m => 0 sent 2 facts
        {last}
        # The later of two runs without an epoch file wins too, although its clock is behind.
        $ tidings invite team office --json >office && echo -20 >behind
        $ tidings pub demo/acme/valve --config office -m open
        $ FAKETIME_TIMESTAMP_FILE=behind tidings pub demo/acme/valve --config office -m closed
        desk$ read demo/acme/valve --last ~> office:closed"
    ))
}

/// `guarantees.md`, "A number that is used twice"
fn readers_get_each_fact_once_although_an_outbox_sends_it_again(cell: &mut Cell) -> Outcome {
    if !cell.use_shifted_clock() {
        return Ok(());
    }
    let realm = cell.open("", &["desk", "pump"])?;
    // At first the outbox sends the same publications. After eleven minutes it must sign twins,
    // although the first signatures have not expired.
    for (name, later, age) in [("x", "+0", ""), ("y", "+11m", ""), ("z", "+73h", "3days")] {
        let sub = format!("sub demo/acme/{name} --from members --since start");
        let read = |flags: &str| realm.launch("desk", realm.far(), &format!("{sub} {flags}"));
        let resume = || read(&format!("--until-now --resume {name}.position")).exits(0);
        let running = read("").awaits("carried by");
        lose_answers(&realm, name, 101)?;
        assert_eq!(resume().out(), numbers(0, 101));
        // It then stores more without a network, where it also dies once.
        let closed = format!("--station tcp://{}", realm.socket(3));
        let offline = format!("--config pump/node.toml {closed}");
        let store = format!("tidings pub demo/acme/{name} {offline} --outbox {name}");
        let killed = realm.shell.spawn("pump", &store).feed(numbers(101, 151));
        realm.script(&format!("$ tidings outbox status {name} ~> 0 waiting: 150"))?;
        drop(killed);
        realm.script(&format!(
            "$ seq 151 200 | {store} --wait 0s => 0 not sent yet: 200…stored 50;
            $ tidings outbox send {name} {offline} --wait 100ms => 3 yet: 200 (cannot connect
            $ echo $(stat -c %a {name} {name}/outbox.sqlite) => 0 700 600"
        ))?;
        realm.shell.shift(later);
        realm.script(&format!(
            r#"$ tidings outbox status {name} => 0 demo/acme/{name}: 200, the oldest for {age}
            pump$ pub demo/acme/{name} --outbox {name} --wait 1m
            $ tidings outbox status {name} => 0 waiting: 0 facts
            desk$ {sub} --until-now --json --signed >all
            $ grep -c '"sealed":true' all => 0 201
            $ tidings verify all --from invited --config desk/node.toml => 0 verified 201, late 0"#
        ))?;
        let running = running.awaits("\n200\n").stops("-TERM", 0);
        assert_eq!(running.out(), numbers(0, 201));
        assert_eq!(resume().out(), numbers(101, 201));
        assert_eq!(read("--until-now").exits(0).out(), numbers(0, 201));
    }
    Ok(())
}

/// `pump` publishes the numbers below `end` on `demo/acme/NAME`, through the outbox `NAME`. It dies
/// after the first station has stored them, but before it has an answer to any but the first.
fn lose_answers(realm: &Realm<'_>, name: &str, end: u64) -> Outcome {
    let relay = Relay::start(&[realm.socket(realm.front())]);
    let at = realm.address(realm.front(), relay.addresses[0]);
    let flags = format!("--config pump/node.toml --station {at} --outbox {name}");
    let line = format!("tidings pub demo/acme/{name} {flags}");
    let publisher = realm.shell.spawn("pump", &line).feed("0\n");
    let sub = format!("sub demo/acme/{name} --from invited --since start");
    let reader = realm.launch("desk", realm.far(), &sub);
    wait_until(|| reader.out().ends_with("0\n"));
    realm.script(&format!("$ tidings outbox status {name} ~> 0 waiting: 0"))?;
    relay.freeze(Frozen::Answers);
    let _publisher = publisher.feed(numbers(1, end));
    wait_until(|| reader.out().ends_with(&numbers(0, end)));
    let file = realm.shell.site.folder.join(name).join("outbox.sqlite");
    let outbox = rusqlite::Connection::open(file).unwrap();
    let signed = outbox.query_row("SELECT count(*) FROM signed", [], |row| {
        row.get::<_, u32>(0)
    });
    assert_eq!(u64::from(signed.unwrap()), end - 1);
    Ok(())
}
