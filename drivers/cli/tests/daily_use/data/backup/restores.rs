//! A start on a backup gives each reader one gap, and nothing else does.

use tidings::WallMs;
use tidings_store::internal::backups::backup_date;

use super::{Kept, filled};
use crate::common::raw_publisher::wall;
use crate::common::wait_until;
use crate::daily_use::mesh::{silent_peer, station};
use crate::daily_use::site::{Process, Site};

const NO_GAP: [&str; 0] = [];

/// Runs `sub` until it has caught up, and returns the reasons of its gaps.
fn gaps(site: &Site, flags: &str) -> Vec<String> {
    let mut sub = site.start(&format!("sub {flags} --until-now --json"));
    let code = sub.running.0.wait().unwrap().code();
    let out = sub.out();
    assert!(out.contains("caught_up"), "{out}{}", sub.err());
    let items = out.lines().map(|line| line.parse().unwrap());
    let gaps = items.filter(|item: &serde_json::Value| item["notice"] == "gap");
    let reasons = Vec::from_iter(gaps.map(|gap| gap["reason"].as_str().unwrap().to_owned()));
    assert_eq!(code, Some(i32::from(!reasons.is_empty())), "{out}");
    reasons
}

impl Kept {
    pub(super) fn gaps(&self, site: &Site, flags: &str) -> Vec<String> {
        gaps(site, &format!("demo/a --from open {} {flags}", self.at))
    }

    #[track_caller]
    fn gives_no_gap(&self, site: &Site) {
        for flags in ["--since start", "--last", "--since start --resume position"] {
            assert_eq!(self.gaps(site, flags), NO_GAP, "{flags}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn a_drill_gives_no_gap_and_leaves_the_mark_to_the_real_start() {
    let (site, station) = filled(5);
    let before = WallMs::new(wall());
    site.start("data backup data copy").exits(0);
    station.stop();
    let date_of = |folder| backup_date(&site.folder.join(folder));
    let date = date_of("copy");
    assert!((Some(before)..=Some(WallMs::new(wall()))).contains(&date));

    let drill = Kept::of(site.start(&format!("station {} --data copy --alone", Kept::FLAGS)));
    drill.publish(&site, 5, 6);
    drill.gives_no_gap(&site);
    drill.stop();
    site.start("data backup copy again").exits(0);
    for folder in ["copy", "again"] {
        assert_eq!(date_of(folder), date);
        let station = Kept::start(&site, folder);
        assert_eq!(station.gaps(&site, "--since start"), ["restored"]);
        assert!(station.process.err().contains("log_lost_entries"));
        station.stop();
        assert_eq!(date_of(folder), None);
    }
}

/// Two stations that keep the last values of `demo/set/**`.
struct Mesh {
    site: Site,
    a: (Process, String),
    flags: String,
    _silent_b: std::net::TcpListener,
}

impl Mesh {
    /// Only `a` runs, and has the value `old` on two topics.
    fn new(age: &str) -> Self {
        let site = Site::new();
        site.keygen("a.key");
        let (listener, b) = silent_peer(&site, "b.key");
        let flags = format!("--keep demo={age} --keep-last demo/set/**");
        let a = station(&site, &format!("{flags} --key a.key --data a --peer {b}"));
        let mesh = Self {
            site,
            a,
            flags,
            _silent_b: listener,
        };
        mesh.set("old");
        mesh
    }

    fn start_b(&self, flags: &str) -> (Process, String) {
        let (keep, a) = (&self.flags, &self.a.1);
        station(
            &self.site,
            &format!("{keep} --key b.key --peer {a} {flags}"),
        )
    }

    fn set(&self, value: &str) {
        for topic in ["x", "y"] {
            let line = format!("pub demo/set/{topic} -m {value} --station {}", self.a.1);
            self.site.start(&line).exits(0);
        }
    }

    fn gaps(&self, at: &str, flags: &str) -> Vec<String> {
        gaps(
            &self.site,
            &format!("demo/set/* --from open --station {at} {flags}"),
        )
    }
}

#[test]
#[ignore = "slow"]
fn a_station_that_joins_a_mesh_gives_no_gap() {
    let mesh = Mesh::new("7d");
    let b = mesh.start_b("--data b");
    for at in [&b.1, &mesh.a.1] {
        assert_eq!(mesh.gaps(at, "--last"), NO_GAP);
        assert_eq!(mesh.gaps(at, "--since start"), NO_GAP);
    }

    // A drill loses its peers, which says nothing about its last values.
    mesh.site.start("data backup b copy").exits(0);
    let drill = mesh.start_b("--data copy --alone");
    assert_eq!(mesh.gaps(&drill.1, "--since start"), ["peer_interrupted"]);
    assert_eq!(mesh.gaps(&drill.1, "--last"), NO_GAP);
}

#[test]
#[ignore = "slow"]
fn values_that_a_station_has_missed_give_a_gap_until_they_are_written_again() {
    let mesh = Mesh::new("1s");
    let b = mesh.start_b("--data b");
    let b = (b.0.awaits("connected to 1 of 1"), b.1);
    mesh.set("copied");
    wait_until(|| mesh.gaps(&b.1, "--last").is_empty());
    b.0.stops("-TERM", 0);

    mesh.set("missed");
    let replay = format!(
        "sub demo/** --from open --since start --station {}",
        mesh.a.1
    );
    wait_until(|| {
        let mut sub = mesh.site.start(&format!("{replay} --until-now --wait 1s"));
        sub.running.0.wait().unwrap();
        !sub.out().contains("missed")
    });
    let b = mesh.start_b("--data b");
    // The hole itself has gone from the log by the last of these.
    for _ in 0..3 {
        wait_until(|| mesh.gaps(&b.1, "--last") == ["peer_interrupted"]);
        std::thread::sleep(std::time::Duration::from_millis(1500));
    }
    assert_eq!(mesh.gaps(&mesh.a.1, "--last"), NO_GAP);
    mesh.set("new");
    wait_until(|| mesh.gaps(&b.1, "--last").is_empty());
}
