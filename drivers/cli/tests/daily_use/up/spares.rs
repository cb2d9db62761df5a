//! The station returns with another key: a spare that its members know, or an unknown one.

use tidings_common::files::NodeConfig;
use tidings_faults::pipeline::reserve_port;

use super::{publish, sub};
use crate::daily_use::name_lookup::{COUNTING_RESOLVER, with_resolver};
use crate::daily_use::site::{Process, Site};

const ANOTHER_KEY: &str = "has another key than the one that was named";

fn up_on(site: &Site, port: u16) -> Process {
    let line = format!("up team --group demo/acme --keep 7d --listen tls://127.0.0.1:{port}");
    site.start(&line).awaits("invite team")
}

fn stations(site: &Site, file: &str) -> Vec<String> {
    NodeConfig::load(site.folder.join(file)).unwrap().stations
}

#[test]
fn invitations_keep_the_other_spares_when_one_is_installed() {
    let (site, reserved) = (Site::new(), [reserve_port(), reserve_port()]);
    let [port, last_port] = [0, 1].map(|n| reserved[n].local_addr().unwrap().port());
    up_on(&site, site.port()).stops("-TERM", 0);
    let [next, last] = ["next.key", "last.key"].map(|file| site.keygen(file));
    let installed = format!("tls://{next}@localhost:{port}");
    let spare = format!("tls://{last}@localhost:{last_port}");
    let listed = format!("\", \"{installed}\", \"{spare}\"]");
    let operator = site.read("team/operator.toml").replacen("\"]", &listed, 1);
    site.write("team/operator.toml", operator);

    site.shell("mv next.key team/station.key").exits(0);
    let service = up_on(&site, port);
    site.start("invite team alice --host localhost").exits(0);
    assert_eq!(stations(&site, "alice/node.toml"), [&*installed, &*spare]);
    publish(&site, "alice", "-m hello").exits(0);
    let log = service.logged("now has the key of").stops("-TERM", 0).err();
    assert!(!log.contains("each earlier member"), "{log}");

    // The spares also outlast a change of the station's own address.
    let _up = up_on(&site, site.port()).logged("each earlier member");
    assert_eq!(stations(&site, "team/operator.toml")[1..], [spare]);
}

#[test]
fn absent_spares_cost_one_line_and_no_warning() {
    let site = Site::new();
    up_on(&site, site.port()).stops("-TERM", 0);
    let [b, c] = ["b.key", "c.key"].map(|file| site.keygen(file));
    // One name does not resolve, and the other address leads to the present station.
    let (unknown, early) = (format!("{b}@b.test"), format!("{c}@127.0.0.1"));
    let listed = format!(
        "\", \"tls://{unknown}:{0}\", \"tls://{early}:{0}\"]",
        site.port()
    );
    let operator = site.read("team/operator.toml").replacen("\"]", &listed, 1);
    site.write("team/operator.toml", operator);

    let start = with_resolver(&site, COUNTING_RESOLVER);
    let service = start("up team").awaits("invite team");
    let log = start("who team").exits(0).logged("2 of 3 stations").err();
    assert!(
        log.lines().count() == 1 && !log.contains("warning"),
        "{log}"
    );
    let log = service.stops("-TERM", 0).err();
    assert_eq!(log.matches("connected to 1 of 3").count(), 1, "{log}");
}

#[test]
#[ignore = "slow"]
fn running_commands_say_once_that_their_station_has_another_key() {
    let site = Site::new();
    let service = up_on(&site, site.port());
    site.start("invite team alice").exits(0);
    let reader = sub(&site, "alice", "").awaits("carried by");
    let writer = publish(&site, "alice", "").feed("first\n");
    let reader = reader.awaits("first");
    service.stops("-TERM", 0);
    site.keygen("other.key");
    site.shell("mv other.key team/station.key").exits(0);
    let _up = up_on(&site, site.port());

    let reader = reader.awaits(ANOTHER_KEY);
    let writer = writer.feed("second\n").awaits(ANOTHER_KEY);
    // A new process takes five seconds to give up, in which the others dial again.
    sub(&site, "alice", "").exits(3).logged(ANOTHER_KEY);
    for log in [reader.err(), writer.err()] {
        assert_eq!(log.matches(ANOTHER_KEY).count(), 1, "{log}");
    }
}
