//! A network of namespaces: one for a bridge, and one for each party.
//!
//! The namespaces are removed when the test ends or panics. Faults are applied at the bridge or in
//! a party's network stack, never in the programs.

use std::process::{Command, Stdio};

/// The prefix of all namespace names. The id of the test process follows it.
const PREFIX: &str = "tidings-";
const HUB: &str = "hub";

/// The namespaces of this process.
pub(crate) struct Net {
    spaces: Vec<String>,
    netem: bool,
}

/// Runs `ip` or `tc`. The error is the tool's message.
fn run(program: &str, args: &[&str]) -> Result<String, String> {
    let output = Command::new(program)
        .args(args)
        .stdin(Stdio::null())
        .output()
        .map_err(|error| format!("{program}: {error}"))?;
    let said = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    match output.status.success() {
        true => Ok(said(&output.stdout)),
        false => Err(format!(
            "{program} {}: {}",
            args.join(" "),
            said(&output.stderr)
        )),
    }
}

/// The name of a party's namespace.
pub(crate) fn space(name: &str) -> String {
    format!("{PREFIX}{}-{name}", std::process::id())
}

impl Net {
    /// Creates a bridge and the parties. Party n has the address 10.77.0.n, counted from 1. Fails
    /// if namespaces are unavailable.
    pub(crate) fn make(parties: &[&str]) -> Result<Self, String> {
        let mut net = Self {
            spaces: Vec::new(),
            netem: false,
        };
        for name in [&[HUB], parties].concat() {
            run("ip", &["netns", "add", &space(name)])?;
            net.spaces.push(space(name));
            net.ip(name, "link set lo up")?;
        }
        net.ip(HUB, "link add name bridge type bridge")?;
        net.ip(HUB, "link set dev bridge up")?;
        for (name, number) in parties.iter().zip(1..) {
            let there = space(name);
            net.ip(
                HUB,
                &format!("link add name {name} type veth peer name eth netns {there}"),
            )?;
            // Segments go over the cables one by one, as they would over a real one.
            for (at, link) in [(HUB, *name), (*name, "eth")] {
                net.ip(at, &format!("link set dev {link} gso_max_segs 1"))?;
            }
            net.ip(HUB, &format!("link set dev {name} master bridge up"))?;
            net.ip(name, "link set eth up")?;
            net.ip(name, &format!("addr add {}/24 dev eth", address(number)))?;
        }
        net.netem = net.tc(HUB, "qdisc add dev lo root netem delay 1ms").is_ok();
        Ok(net)
    }

    /// Runs `ip` in a party's namespace.
    fn ip(&self, name: &str, command: &str) -> Result<String, String> {
        let at = space(name);
        let words: Vec<&str> = ["-n", &at].into_iter().chain(command.split(' ')).collect();
        run("ip", &words)
    }

    fn tc(&self, name: &str, command: &str) -> Result<String, String> {
        let at = space(name);
        let words: Vec<&str> = ["-n", &at].into_iter().chain(command.split(' ')).collect();
        run("tc", &words)
    }

    /// Runs a command that is expected to succeed.
    fn must(&self, name: &str, command: &str) {
        self.ip(name, command).unwrap();
    }

    /// A command that runs in a party's namespace.
    pub(crate) fn within(&self, name: &str, program: &str) -> Command {
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &space(name), program]);
        command
    }

    /// The number of established connections, according to the party's network stack.
    pub(crate) fn connections(&self, name: &str) -> usize {
        let at = space(name);
        let words = ["netns", "exec", &at, "ss", "-Htn", "state", "established"];
        run("ip", &words).unwrap().lines().count()
    }

    /// Pulls a party's cable out of the bridge, or puts it back.
    pub(crate) fn cable(&self, name: &str, plugged: bool) {
        let state = if plugged { "up" } else { "down" };
        self.must(HUB, &format!("link set dev {name} {state}"));
    }

    /// Starts or stops silently dropping a party's packets to an address.
    pub(crate) fn blackhole(&self, name: &str, to: &str, there: bool) {
        let verb = if there { "add" } else { "del" };
        self.must(name, &format!("route {verb} blackhole {to}/32"));
    }

    /// Replaces a party's address.
    pub(crate) fn readdress(&self, name: &str, from: &str, to: &str) {
        self.must(name, &format!("addr del {from}/24 dev eth"));
        self.must(name, &format!("addr add {to}/24 dev eth"));
    }

    /// Silently drops longer packets to and from a party, like a path that filters ICMP.
    pub(crate) fn narrow(&self, name: &str, mtu: u32) {
        // The bridge port drops long packets, while the party's MTU stays 1500.
        self.must(HUB, &format!("link set dev {name} mtu {mtu}"));
    }

    /// Drops and delays packets to a party, and returns a description of the fault.
    pub(crate) fn worsen(&self, name: &str) -> &'static str {
        let (how, said) = match self.netem {
            true => (
                "netem delay 40ms 20ms loss 5%",
                "netem, 40 ± 20 ms and 5 % lost",
            ),
            false => (
                "tbf rate 500kbit burst 6kb latency 60ms",
                "no netem in this kernel: a token bucket of 500 kbit/s with a queue of 60 ms, which drops the rest",
            ),
        };
        self.tc(HUB, &format!("qdisc add dev {name} root {how}"))
            .unwrap();
        said
    }

    /// Removes that fault and returns the number of dropped packets.
    pub(crate) fn better(&self, name: &str) -> u64 {
        let shown = self
            .tc(HUB, &format!("-s qdisc show dev {name} root"))
            .unwrap();
        self.tc(HUB, &format!("qdisc del dev {name} root")).unwrap();
        let (_, dropped) = shown.split_once("dropped ").expect("it is counted");
        let digits: String = dropped.chars().take_while(char::is_ascii_digit).collect();
        digits.parse().unwrap()
    }
}

/// The address of a party by its number.
pub(crate) fn address(number: u8) -> String {
    format!("10.77.0.{number}")
}

impl Drop for Net {
    fn drop(&mut self) {
        for space in &self.spaces {
            // A running process would keep its interface alive.
            for id in run("ip", &["netns", "pids", space])
                .unwrap_or_default()
                .split_whitespace()
            {
                run("kill", &["-KILL", id]).ok();
            }
            if let Err(why) = run("ip", &["netns", "del", space]) {
                eprintln!("{space} is left behind: {why}");
            }
        }
    }
}
