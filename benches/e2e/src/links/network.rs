//! A device's network in three namespaces: the device, a router and the server.
//!
//! The router has the faults. On a host of its own, TCP would notice the queue and hold back.

use std::net::Ipv4Addr;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};

use crate::Result;
use crate::process::run_in;

pub(super) const SERVER: Ipv4Addr = Ipv4Addr::new(10, 0, 2, 2);
/// The router drops all packets to this address.
pub(super) const DEAD_HOST: Ipv4Addr = Ipv4Addr::new(10, 0, 2, 9);

#[derive(Clone, Copy)]
pub(super) enum Place {
    Device,
    Router,
    Server,
}

/// Dropping it deletes the namespaces.
pub(super) struct Network {
    name: String,
}

impl Network {
    pub(super) fn new() -> Result<Self> {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let number = COUNT.fetch_add(1, Ordering::Relaxed);
        let network = Self {
            name: format!("tidings-{}-{number}", std::process::id()),
        };
        for place in [Place::Device, Place::Router, Place::Server] {
            let mut add = Command::new("ip");
            let added = run_in(
                Path::new("/"),
                add.args(["netns", "add", &network.namespace(place)]),
            );
            added.map_err(|error| format!("{error}. install iproute2, and run as root"))?;
            network.run(place, "ip link set lo up")?;
        }
        for (place, wire, net) in [(Place::Device, "device", 1), (Place::Server, "server", 2)] {
            let host = network.namespace(place);
            network.run(
                Place::Router,
                &format!(
                    "ip link add name {wire} type veth peer name wire netns {host}
                 ip address add 10.0.{net}.1/24 dev {wire}
                 ip link set {wire} up"
                ),
            )?;
            // Without offloading, the router sees packets as a real wire would carry them.
            network.run(
                place,
                &format!(
                    "ip address add 10.0.{net}.2/24 dev wire
                 ip link set wire gso_max_segs 1 up
                 ip route add default via 10.0.{net}.1 congctl cubic"
                ),
            )?;
        }
        network.run(
            Place::Router,
            &format!(
                "sysctl -q net.ipv4.ip_forward=1
             nft add table ip faults
             nft 'add chain ip faults lasting {{ type filter hook forward priority 0; }}'
             nft 'add chain ip faults outage {{ type filter hook forward priority 1; }}'
             nft add rule ip faults lasting ip daddr {DEAD_HOST} drop"
            ),
        )?;
        Ok(network)
    }

    fn namespace(&self, place: Place) -> String {
        format!("{}-{}", self.name, place as u8)
    }

    /// A command that starts `program` in a namespace. If its folder has a `resolv.conf`, a program
    /// on the device uses that.
    pub(super) fn command(&self, place: Place, program: &Path) -> Command {
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &self.namespace(place)]);
        if matches!(place, Place::Device) {
            // `ip` has given this process mounts of its own.
            let script = "[ ! -e resolv.conf ] || mount --bind resolv.conf /etc/resolv.conf
                          exec \"$@\"";
            command.args(["sh", "-ec", script, "sh"]);
        }
        command.arg(program);
        command
    }

    fn run(&self, place: Place, script: &str) -> Result<()> {
        let mut shell = self.command(place, Path::new("sh"));
        run_in(Path::new("/"), shell.args(["-ec", script]))
    }

    /// Limits both directions, with a queue of this many bytes for each.
    pub(super) fn limit(&self, bits_per_second: u32, queue: u32) -> Result<()> {
        ["device", "server"].iter().try_for_each(|wire| {
            let limit = format!("rate {bits_per_second}bit burst 1600 limit {queue}");
            self.run(
                Place::Router,
                &format!("tc qdisc add dev {wire} root tbf {limit}"),
            )
        })
    }

    /// Drops all packets, or stops doing so.
    pub(super) fn set_outage(&self, is_down: bool) -> Result<()> {
        self.run(
            Place::Router,
            match is_down {
                true => "nft add rule ip faults outage drop",
                false => "nft flush chain ip faults outage",
            },
        )
    }

    /// Makes the router forget a connection that is idle for this time, and drop its packets.
    pub(super) fn forget_connections_after(&self, seconds: u32) -> Result<()> {
        self.run(
            Place::Router,
            &format!(
                "nft add rule ip faults lasting ct state invalid drop
             sysctl -q net.netfilter.nf_conntrack_tcp_loose=0
             sysctl -q net.netfilter.nf_conntrack_tcp_timeout_established={seconds}"
            ),
        )
    }

    /// Drops longer packets without a word, and lets both hosts search for the size that passes.
    pub(super) fn drop_packets_above(&self, bytes: u32) -> Result<()> {
        let rule = format!("nft add rule ip faults lasting meta length gt {bytes} drop");
        self.run(Place::Router, &rule)?;
        let probe = |host| self.run(host, "sysctl -q net.ipv4.tcp_mtu_probing=1");
        [Place::Device, Place::Server]
            .into_iter()
            .try_for_each(probe)
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        for place in [Place::Device, Place::Router, Place::Server] {
            let mut delete = Command::new("ip");
            delete
                .args(["netns", "delete", &self.namespace(place)])
                .output()
                .ok();
        }
    }
}
