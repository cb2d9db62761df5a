//! `invite --names` invites all members of a list.

use std::fs;

use super::{publish, realm, sub, up};
use crate::common::{setting, wait_until};
use crate::daily_use::site::{Process, Site, utf16};

fn invite(site: &Site, list: impl AsRef<[u8]>) -> Process {
    site.write("names.csv", list);
    site.start("invite team --names names.csv")
}

#[test]
fn a_spreadsheet_gives_each_member_a_folder_that_works() {
    let (site, _up) = realm(&["desk"]);
    let id = site.start("keygen node.key").exits(0).out();
    let id = id.trim();
    let list = format!("Name\tID\r\n\"ann\"\t\r\n\r\nbob\t{id}\r\nann\t\r\ndesk\t\r\n");
    let run = invite(&site, utf16(&list, u16::to_le_bytes)).exits(0);
    let out = run.logged("line 5, which repeats").out();
    assert!(out.starts_with("invited 2, already members 1\n"), "{out}");
    assert_eq!(site.read("ann/node.toml"), site.read("desk/node.toml"));
    site.shell("mv node.key node.key.epoch bob").exits(0);
    for name in ["ann", "bob"] {
        publish(&site, name, "-m hi").exits(0);
    }
    let line = "sub demo/acme/news --config ann/node.toml --from invited --since start --until-now";
    let out = site
        .start(&format!("{line} --format {{name}}"))
        .exits(0)
        .out();
    assert!(["ann\nbob\n", "bob\nann\n"].contains(&&*out), "{out}");
}

#[test]
fn the_total_below_a_table_becomes_no_member() {
    let (site, _up) = realm(&[]);
    let [ann, bob] = ["ann.key", "bob.key"].map(|file| site.keygen(file));
    let table = format!("Name,Room,ID\r\nann,Hall,{ann}\r\nbob,Attic,{bob}\r\n");
    invite(&site, format!("{table}Total,2,\r\n"))
        .exits(2)
        .logged("line 4 of names.csv, so nobody was invited: it counts the rows above it");
    assert!(!site.folder.join("Total").exists());
    let run = invite(&site, format!("{table}cy,Hall,\r\n")).exits(0);
    let out = run.logged("line 4 is the only one without an id").out();
    assert!(out.starts_with("invited 3"), "{out}");
}

#[test]
#[ignore = "slow"]
fn a_bad_line_is_named_before_anything_changes() {
    let (site, _up) = realm(&["ann", "eve"]);
    site.start("invite team --revoke eve").exits(0);
    fs::remove_dir_all(site.folder.join("eve")).unwrap();
    fs::create_dir(site.folder.join("photos")).unwrap();
    let [ann, eve] = ["ann", "eve"].map(|name| site.read(&format!("team/members/{name}.id")));
    let before = site.start("invite team --list --former").exits(0).out();
    for (line, why) in [
        ("../up".to_owned(), "no path"),
        ("photos".to_owned(), "never overwritten"),
        (format!("ann {}", "ab".repeat(32)), "has this name"),
        (format!("bob {ann}"), "by another name"),
        (format!("eve {eve}"), "was revoked"),
        ("eve".to_owned(), "with this name was revoked"),
    ] {
        let run = invite(&site, format!("first\n{line}")).exits(2);
        run.logged("line 2 of names.csv").logged(why);
    }
    assert!(!site.folder.join("first").exists());
    assert_eq!(
        site.start("invite team --list --former").exits(0).out(),
        before
    );
}

#[test]
#[ignore = "slow"]
fn an_old_list_gives_a_stolen_name_only_to_a_new_id() {
    let (site, _up) = realm(&[]);
    let run = invite(&site, "Fleet\nRoom,Name\nHall,eve\nAttic,#N/A\n").exits(0);
    run.logged("new members: eve").logged("have no name: 4");
    site.start("invite team --revoke eve --stolen").exits(0);
    fs::remove_dir_all(site.folder.join("eve")).unwrap();
    invite(&site, "eve\nbob\n").exits(2).logged("was revoked");
    let list = format!("eve {}\nbob\n", site.keygen("new.key"));
    assert!(invite(&site, list).exits(0).out().starts_with("invited 2"));
    let too_long = invite(&site, "a\n".repeat(1_000_001)).exits(2);
    too_long.logged("over 1,000,000 lines");
}

#[test]
#[ignore = "slow"]
fn a_killed_run_is_completed_with_the_keys_that_it_wrote() {
    let members = setting("TIDINGS_NAMES", 40);
    let (site, service) = realm(&[]);
    service.stops("-TERM", 0);
    // Without a station, the run cannot end for 5 s.
    let list = String::from_iter((0..members).map(|number| format!("pump{number}\n")));
    let mut run = invite(&site, &list);
    wait_until(|| site.folder.join("pump0").exists());
    run.running.signal("-KILL");
    run.running.0.wait().unwrap();
    let key = site.read("pump0/node.key");

    let _up = up(&site, "");
    invite(&site, &list).exits(0);
    let again = invite(&site, &list).exits(0).out();
    assert!(again.starts_with("invited 0,"), "{again}");
    assert_eq!(site.read("pump0/node.key"), key);
    let listed = site.start("invite team --list --former").exits(0).out();
    let active = listed.matches(" active ").count();
    assert_eq!([active, listed.lines().count()], [members as usize; 2]);
    publish(&site, "pump0", "-m hi").exits(0);
    let last = sub(
        &site,
        &format!("pump{}", members - 1),
        "--since start --until-now",
    );
    assert_eq!(last.exits(0).out(), "hi\n");
    assert!(!site.shell("ls -A").exits(0).out().contains(".tidings-"));
}

#[test]
fn a_space_in_a_name_is_not_taken_for_a_column() {
    let (site, _up) = realm(&[]);
    let id = "ab".repeat(32);
    for (list, why) in [
        (format!("Name,ID\nBob Li,{id}"), "name has a space"),
        (format!("Name;ID\n\"Li, Bob\";{id}"), "name has a space"),
        (format!("ann\nBob Li,{id}"), "name has a space"),
        (format!("ann\nBob Li {id}"), "name has a space"),
        ("Room,Name\nHall,Bob Li".into(), "name has a space"),
        (format!("Name,ID\n,{id}"), "an id, but no name"),
        ("Name\nBob van Dam".into(), "name has a space"),
        ("Name,A,B\nbob,1,2,3".into(), "more columns than the header"),
    ] {
        invite(&site, list).exits(2).logged("line 2 of").logged(why);
    }
}

#[test]
fn a_list_gives_the_right_members_or_invites_nobody() {
    let (site, _up) = realm(&[]);
    for (list, why) in [
        (
            "Standort;Gerät;ID\nhalle;p1;",
            "call the column of names Name",
        ),
        ("Name,Count\np1,1\np2,2\nTotal,3", "as a total does"),
        ("Pumps\np1\np2", "it may be a title"),
    ] {
        invite(&site, list).exits(2).logged(why);
    }
    invite(&site, "host\nguest").exits(0);
    invite(&site, "Name,\"Place; room\"\nann,hall; 2").exits(0);
    let listed = site.start("invite team --list").exits(0).out();
    let names = listed.lines().filter_map(|line| line.split(' ').next());
    let mut names = Vec::from_iter(names);
    names.sort_unstable();
    assert_eq!(names, ["ann", "guest", "host"]);
}

#[test]
fn a_total_or_an_unknown_header_gets_no_key() {
    let (site, _up) = realm(&[]);
    for (list, line, why) in [
        ("Name,Desks\nAnn,2\nBob,5\nTotal,7", 4, "as a total does"),
        (
            "Name;kW\nnord;1.200,5\nost;0,75\nsumme;1.201,25",
            4,
            "as a total does",
        ),
        (
            "Room,Serial,kW\nHall,11,2\nAttic,12,5\nTotal,23,7",
            4,
            "as a total does",
        ),
        ("Name\nAnn\nTotal\nBob", 3, "may be a total"),
        ("Name,Room\nann,Hall\ntotal,", 3, "may be a total"),
        ("c-1\nc-2\ntotal", 3, "may be a total"),
        ("Device-ID\nc-1\nc-2", 1, "change it to Name"),
        ("serial_number\nc-1\nc-2", 1, "change it to Name"),
        ("deviceId\nann\nbob", 1, "change it to Name"),
        ("hostname\nann\nbob", 1, "change it to Name"),
    ] {
        let run = invite(&site, list).exits(2);
        run.logged(&format!("line {line} of")).logged(why);
    }
    assert_eq!(site.start("invite team --list").exits(0).out(), "");
}

#[test]
fn capitals_and_chance_sums_below_a_header_are_members() {
    let (site, _up) = realm(&[]);
    for list in [
        "Name\nGateway\nc-1\nc-2",
        "Name,Room\nd-1,Hall\nd-2,Hall\nRouter,Attic",
        "Number,Name\n1,ann\n2,bob\n3,cy",
        "Name,Volts\np1,110\np2,120\np3,230",
    ] {
        let out = invite(&site, list).exits(0).out();
        assert!(out.starts_with("invited 3,"), "{list}: {out}");
    }
}

#[test]
fn a_column_of_row_numbers_called_id_must_be_renamed() {
    let (site, _up) = realm(&[]);
    let rows = "Name,Room\n1,ann,Hall\n2,bob,Attic";
    let run = invite(&site, format!("ID,{rows}")).exits(2);
    assert!(
        !run.logged("rename it, such as to Number")
            .err()
            .contains("NAME ID")
    );
    let nameless = format!("Name,ID\nann,{}\n,7", "ab".repeat(32));
    invite(&site, nameless).exits(2).logged("line 3 of");
    let out = invite(&site, format!("Number,{rows}")).exits(0).out();
    assert!(out.starts_with("invited 2,"), "{out}");
}

#[test]
fn a_serial_that_an_export_has_reformatted_gets_a_warning() {
    let (site, _up) = realm(&[]);
    for name in ["1001.0", "1.002", "１００３", "NaN"] {
        let run = invite(&site, format!("Serial,Watts\n7,20\n{name},35")).exits(0);
        run.logged(&format!("line 3 has the name {name}, which may be"));
    }
    let plain = invite(&site, "Serial\n8\n1.2\n10.0.0.1").exits(0).err();
    assert!(!plain.contains("warning"), "{plain}");
}

#[test]
fn an_endless_list_is_refused_at_its_first_limit() {
    let (site, _up) = realm(&[]);
    for (source, why) in [
        ("yes a | tr -d '\\n'", "a line exceeds 64 KiB"),
        ("yes ''", "over 1,000,000 lines"),
    ] {
        let line = format!("env | {source} | $T invite team --names /dev/stdin");
        site.shell(&line).exits(2).logged(why);
    }
    let wide = format!("Name{}\nann", ",".repeat(1000));
    invite(&site, wide).exits(2).logged("over 1,000 columns");
}

#[test]
fn a_host_that_is_no_name_or_address_invites_nobody() {
    let (site, _up) = realm(&[]);
    for host in [r#"'a"b'"#, "'a\nb'", "\"a'b\"", &"a".repeat(300)] {
        let run = site.shell(&format!("$T invite team ann --host {host}"));
        run.exits(2).logged("write only a name or an IP address");
    }
    assert_eq!(site.start("invite team --list").exits(0).out(), "");
}
