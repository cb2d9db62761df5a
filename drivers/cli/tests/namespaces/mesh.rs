//! Partitions a mesh of three stations while 30 nodes publish and subscribe.
//!
//! Each namespace holds a station, two publishers and eight subscribers. The partitions separate A
//! from B, so C always keeps its peers. By default, the long partition overflows a small peer ring.
//! With `TIDINGS_LONG_PARTITION=1`, it outlasts the two minutes for which a station awaits a peer.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use crate::balance;
use crate::common::{self, Running, run, stdout, wait_until};
use crate::net::{Net, address};
use crate::party::{self, Driver, Pace, Reader, Writer};

pub(crate) const SITES: [&str; 3] = ["site-a", "site-b", "site-c"];
const TOPICS: [[&str; 2]; 3] = [
    ["faults/a1", "faults/a2"],
    ["faults/b1", "faults/b2"],
    ["faults/c1", "faults/c2"],
];
const SUBSCRIBERS: usize = 8;
const PACE: Pace = Pace {
    interval: Duration::from_millis(30),
    limit: 0,
};

// Load is counted per publisher, so the machine's speed cannot decide whether a ring overflows.
const SMALL_RING: u64 = 300;
/// Two publishers fit this load and twice [`WHILE_HEALING`] into the small ring.
const FITS: u64 = 100;
const OVERFLOWS: u64 = 200;
const WHILE_HEALING: u64 = 24;
/// Takes at least 135 s at [`PACE`].
const OVER_TWO_MINUTES: u64 = 4500;

/// A station and its nodes.
struct Site {
    name: &'static str,
    folder: PathBuf,
    _station: Running,
    readers: Vec<Reader>,
    writers: Vec<Writer>,
}

impl Site {
    fn start(net: &Net, name: &'static str, root: &Path) -> Self {
        let folder = root.join(name);
        fs::create_dir(&folder).unwrap();
        let mut command = net.within(name, party::command());
        command.args([
            "station",
            "--config",
            "mesh.toml",
            "--key",
            &format!("{name}.key"),
        ]);
        command.current_dir(root).stdout(Stdio::null());
        command.stderr(File::create(folder.join("log")).unwrap());
        Self {
            name,
            folder,
            _station: Running::start(&mut command),
            readers: Vec::new(),
            writers: Vec::new(),
        }
    }

    fn start_nodes(&mut self, net: &Net, station: &str, topics: [&'static str; 2]) {
        let at = [station.to_owned()];
        let mut folders = (0..)
            .map(|node| self.folder.join(format!("node-{node}")))
            .inspect(|folder| fs::create_dir(folder).unwrap());
        for folder in folders.by_ref().take(SUBSCRIBERS) {
            self.readers
                .push(Reader::start(net, self.name, Driver::Tokio, &at, &folder));
        }
        for (topic, folder) in topics.into_iter().zip(folders) {
            self.writers.push(Writer::start(
                net,
                self.name,
                Driver::Tokio,
                topic,
                &at,
                &folder,
                PACE,
            ));
        }
        wait_until(|| {
            self.readers
                .iter()
                .all(|reader| reader.carried() == Some(1))
        });
    }

    #[track_caller]
    fn await_peers(&self, peers: usize) {
        let expected = format!("connected to {peers} of 2 peers");
        wait_until(|| {
            let log = fs::read_to_string(self.folder.join("log")).unwrap();
            let last = log.lines().rfind(|line| line.contains("connected to"));
            last.is_some_and(|line| line.ends_with(&expected))
        });
    }

    /// Lets each publisher send `count` more facts.
    fn publish(&self, count: u64) {
        self.writers.iter().for_each(|writer| writer.allow(count));
    }

    /// Waits until this site's subscribers have the last fact of each publisher at `origin`.
    fn await_facts_of(&self, origin: &Self) {
        for writer in &origin.writers {
            let last = writer.await_limit() - 1;
            for reader in &self.readers {
                wait_until(|| reader.has_ever_heard(writer.topic, last));
            }
        }
    }

    /// Asserts that each subscriber has either lost facts and got a gap, or got all and no gap.
    fn check(&self, published: u64, expect_gap: bool) {
        for reader in &self.readers {
            let output = reader.output();
            let (notices, facts): (Vec<_>, Vec<_>) = output
                .lines()
                .partition(|line| line.contains("\"notice\":"));
            let gaps: Vec<_> = notices
                .iter()
                .filter(|line| line.contains("\"gap\""))
                .collect();
            let context = format!("{}: {} of {published}, {notices:?}", self.name, facts.len());
            assert_eq!(!gaps.is_empty(), expect_gap, "{context}");
            assert_eq!(facts.len() as u64 != published, expect_gap, "{context}");
            assert!(
                gaps.iter().all(|gap| gap.contains("peer_interrupted")),
                "{context}"
            );
        }
    }
}

/// Writes the stations' keys and the one configuration that they share. Returns their addresses.
fn configure(root: &Path, ring: u64) -> Vec<String> {
    let peers = SITES.iter().zip(1..).map(|(name, number)| {
        let key = root.join(format!("{name}.key"));
        let id = stdout(&run(&["keygen", key.to_str().unwrap()]));
        format!("tls://{}@{}:7400", id.trim(), address(number))
    });
    let peers: Vec<_> = peers.collect();
    let config = format!(
        "[station]\nlisten = 'tls://0.0.0.0:7400'\nmesh_name = 'test'\npeers = {peers:?}\n\
         admit = ['open']\nprobe_every = '{}'\nlimits.peer_ring_items = {ring}\n",
        party::PROBE
    );
    fs::write(root.join("mesh.toml"), config).unwrap();
    peers
}

/// Separates A from B while each site publishes its `load`. Then heals the mesh and checks it.
fn partition(net: &Net, sites: &[Site; 3], load: [u64; 3], expect_gaps: [bool; 3]) {
    let [a, b, c] = sites;
    let separate = |separated| {
        net.blackhole(a.name, &address(2), separated);
        net.blackhole(b.name, &address(1), separated);
    };
    sites
        .iter()
        .zip(load)
        .for_each(|(site, count)| site.publish(count));
    // Cut the link while facts are flowing.
    std::thread::sleep(PACE.interval * 5);
    let began = Instant::now();
    separate(true);
    for site in [a, b] {
        site.await_peers(1);
        c.await_facts_of(site);
    }
    separate(false);
    println!("healed after {:.1?}", began.elapsed());

    sites.iter().for_each(|site| site.publish(WHILE_HEALING));
    sites.iter().for_each(|site| site.await_peers(2));
    // All earlier facts may lie in a gap, so the subscribers need later ones to wait for.
    sites.iter().for_each(|site| site.publish(WHILE_HEALING));
    let writers = sites.iter().flat_map(|site| &site.writers);
    let published = writers.map(Writer::await_limit).sum();
    for (site, expect_gap) in sites.iter().zip(expect_gaps) {
        sites.iter().for_each(|origin| site.await_facts_of(origin));
        site.check(published, expect_gap);
    }
    println!("all caught up after {:.1?}", began.elapsed());
}

pub(crate) fn partitions_end_in_a_replay_or_a_gap(net: &Net) {
    let (ring, long_load, gaps) = match common::setting("TIDINGS_LONG_PARTITION", 0) {
        // Only A's ring overflows, so only B's subscribers miss anything.
        0 => (SMALL_RING, [OVERFLOWS, FITS, FITS], [false, true, false]),
        _ => (100_000, [OVER_TWO_MINUTES; 3], [true, true, false]),
    };
    let root = common::folder("mesh");
    let addresses = configure(&root, ring);
    let mut sites = SITES.map(|name| Site::start(net, name, &root));
    for ((site, address), topics) in sites.iter_mut().zip(&addresses).zip(TOPICS) {
        site.await_peers(2);
        site.start_nodes(net, address, topics);
    }

    partition(net, &sites, [FITS; 3], [false; 3]);
    partition(net, &sites, long_load, gaps);

    let writers = sites.iter_mut().flat_map(|site| site.writers.drain(..));
    let written: Vec<_> = writers.map(Writer::end).collect();
    for reader in sites.iter_mut().flat_map(|site| site.readers.drain(..)) {
        balance::check(&reader.end(), &written);
    }
    fs::remove_dir_all(root).ok();
}
