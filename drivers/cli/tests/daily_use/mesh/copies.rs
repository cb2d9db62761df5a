//! The backup of a mesh station, started beside its original.

use super::{silent_peer, station};
use crate::common::{numbers, wait_until};
use crate::daily_use::site::{Process, Site};

struct Mesh {
    site: Site,
    /// The station whose data folder is `b` has the backup `copy`.
    stations: [(Process, String); 2],
}

impl Mesh {
    fn with_backup() -> Self {
        let site = Site::new();
        site.keygen("a.key");
        let (_listener, silent_b) = silent_peer(&site, "b.key");
        let flags = format!("--key a.key --data a --keep demo=1d --peer {silent_b}");
        let a = station(&site, &flags);
        let config = format!(
            "[station]\nkey = 'b.key'\nkeep = ['demo=1d']\npeers = ['{}']",
            a.1
        );
        site.write("b.toml", config);
        let b = station(&site, "--config b.toml --data b");
        let stations = [a, b].map(|(station, at)| (station.awaits("connected to 1 of 1"), at));
        let mesh = Self { site, stations };
        mesh.publish(0, 5);
        mesh.site.start("data backup b copy").exits(0);
        mesh.publish(5, 10);
        wait_until(|| mesh.history(&mesh.stations[0].1) == numbers(0, 10));
        mesh
    }

    fn publish(&self, from: u64, to: u64) {
        let line = format!("pub demo/a --station {}", self.stations[1].1);
        self.site.start(&line).feed(numbers(from, to)).exits(0);
    }

    /// Fails at a gap.
    fn history(&self, at: &str) -> String {
        self.replay(at).exits(0).logged("gaps 0,").out()
    }

    fn replay(&self, at: &str) -> Process {
        let line = format!("sub demo/a --from open --since start --until-now --station {at}");
        self.site.start(&line)
    }
}

#[test]
#[ignore = "slow"]
fn the_running_station_wins_and_the_copy_says_why() {
    let mesh = Mesh::with_backup();
    let (copy, _) = station(&mesh.site, "--config b.toml --data copy");
    let _copy = copy.awaits("key_in_use. stop one of the two stations");
    mesh.publish(10, 15);
    for (_, at) in &mesh.stations {
        assert_eq!(mesh.history(at), numbers(0, 15));
    }
}

#[test]
#[ignore = "slow"]
fn a_station_takes_the_place_of_its_frozen_predecessor() {
    let mesh = Mesh::with_backup();
    mesh.stations[1].0.running.signal("-STOP");
    let (successor, _) = station(&mesh.site, "--config b.toml --data copy");
    let log = successor.awaits("connected to 1 of 1").err();
    assert!(!log.contains("key_in_use"), "{log}");
}

#[test]
#[ignore = "slow"]
fn a_drill_serves_the_backup_on_loopback_and_leaves_the_mesh_alone() {
    let mesh = Mesh::with_backup();
    let (_, taken) = mesh.stations[1].1.rsplit_once(':').unwrap();
    let ports = format!("listen = 'tls://0.0.0.0:{taken}'\nmetrics = '0.0.0.0:1'");
    let config = format!("{}\n{ports}", mesh.site.read("b.toml"));
    mesh.site.write("b.toml", config);
    let drill = mesh
        .site
        .start("station --config b.toml --data copy --alone");
    let drill = drill.awaits("pub demo/hello").logged("this is a drill");
    let out = drill.out();
    let at = out.split_whitespace().find(|word| word.contains('@'));
    assert!(out.contains("listening on tls://127.0.0.1:"), "{out}");
    // The drill lacks what the peer has accepted since the backup, and says so.
    let reader = mesh.replay(at.unwrap()).exits(1).logged("peer_interrupted");
    assert_eq!(reader.out(), numbers(0, 5));
    let log = drill.stops("-TERM", 0).err();
    assert!(!log.contains("peer ") && !log.contains("metrics"), "{log}");
    assert_eq!(mesh.history(&mesh.stations[0].1), numbers(0, 10));
}
