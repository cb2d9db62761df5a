//! Runs the test vectors in `slow_links.json`, which check that a real client or station (server)
//! keeps a slow connection while bytes still advance on it. They cover its timeouts, and the frames
//! in which it reports how many bytes it has received.

use serde_json::{Value, json};
use tidings::pump::Machine;
use tidings::wire::capability::SLOW_LINKS;
use tidings::wire::cbor::Writer;
use tidings::wire::{DEFAULT_MAX_FRAME, Frame, PREFIX};
use tidings::{Duration, Publish, RealmId, StationConfig};

use crate::entry::{Fields, Result, at, ensure, key, millis};
use crate::peer::{self, Peer, advance, framed};

/// The latest time of a step. It stops traces with absurd times.
const MAX_TIME_MS: u64 = 86_400_000;

pub(crate) fn run(entry: &Value) -> Result<Value> {
    let config = &entry["config"];
    let every = Duration::from_millis(config.int("probe_every_ms")?);
    let capabilities = config.int("peer_capabilities")?;
    if config.text("side")? == "station" {
        let config = StationConfig::new(key(3)).probe_every(every);
        let mut station = peer::probing_station(config, 1, at(0))?;
        let peer = Peer::node(&mut station, at(0), &key(1), capabilities)?;
        let mut far = FarEnd::new(peer);
        entry.each_step(|step| {
            far.advance(&mut station, step)?;
            far.play(&mut station, step)
        })?;
        return Ok(json!({ "up": far.is_up }));
    }
    let config = peer::config(key(1)).probe_every(every);
    let mut client = peer::probing_client(config, 1, [3; 32], at(0))?;
    let mut far = FarEnd::new(Peer::answer(&mut client, at(0), 0, capabilities, None)?);
    entry.each_step(|step| {
        far.advance(&mut client, step)?;
        if step.field("publish").is_some() {
            let mut payload = Vec::new();
            Writer::new(&mut payload).bytes(&zeros(step.size("publish")?)?);
            let request = Publish::raw(RealmId::of_name("io.example"), "photos", payload);
            client.publish(step.now()?, request)?;
        }
        far.play(&mut client, step)
    })?;
    Ok(json!({ "up": far.is_up }))
}

/// The scripted end of the link. It reads all output at once, as a kernel's buffer does.
struct FarEnd {
    peer: Peer,
    now_ms: u64,
    /// The rest of the frame that it has begun.
    unsent: Vec<u8>,
    last_probe: [u8; 16],
    /// The frames that it has read during this step.
    out: Vec<String>,
    is_up: bool,
}

impl FarEnd {
    fn new(peer: Peer) -> Self {
        Self {
            peer,
            now_ms: 0,
            unsent: Vec::new(),
            last_probe: [0; 16],
            out: Vec::new(),
            is_up: true,
        }
    }

    /// Moves to the time of a step, and reads after each deadline on the way.
    fn advance(&mut self, machine: &mut dyn Machine, step: &Value) -> Result<()> {
        let to = step.int("at_ms")?;
        ensure!(to <= MAX_TIME_MS, "at_ms is later than {MAX_TIME_MS}");
        self.read(machine)?;
        while self.now_ms < to {
            let due = machine.poll_timeout().map_or(to, millis);
            self.now_ms = due.clamp(self.now_ms + 1, to);
            advance(machine, at(self.now_ms))?;
            self.read(machine)?;
        }
        Ok(())
    }

    /// Sends the bytes of a step, and checks its output.
    fn play(&mut self, machine: &mut dyn Machine, step: &Value) -> Result<()> {
        match step.kind(&["begin", "more", "hex", "pong", "publish", "timeout"])? {
            "begin" => self.unsent = unknown_frame(step.size("begin")?)?,
            "hex" => self.unsent = framed(&step.bytes("hex")?),
            "pong" => Frame::Pong(&self.last_probe).encode_framed(&mut self.unsent),
            _ => {}
        }
        if step.field("bytes").is_some() {
            let count = step.size("bytes")?;
            let piece = self.unsent.get(..count).ok_or("the frame is shorter")?;
            self.peer.send_bytes(machine, step.now()?, piece)?;
            self.unsent.drain(..count);
            advance(machine, step.now()?)?;
        }
        self.read(machine)?;
        step.check("out", std::mem::take(&mut self.out))
    }

    fn read(&mut self, machine: &mut dyn Machine) -> Result<()> {
        let mut bodies = std::mem::take(&mut self.peer.early);
        bodies.extend(self.peer.receive(machine, at(self.now_ms))?);
        for body in bodies {
            let frame = match Frame::decode_with(&body, SLOW_LINKS)? {
                Frame::Received(bytes) => format!("received {bytes}"),
                Frame::Keepalive { interval_ms, .. } => format!("keepalive {interval_ms}"),
                Frame::Progress(_) => "progress".into(),
                Frame::Ping(nonce) => {
                    self.last_probe = *nonce;
                    "ping".into()
                }
                Frame::Goodbye(goodbye) => {
                    self.is_up = false;
                    format!("goodbye {}", goodbye.detail)
                }
                _ => continue,
            };
            self.out.push(format!("{} {frame}", self.now_ms));
        }
        Ok(())
    }
}

/// A frame of an unknown type that has `length` bytes with its prefix.
fn unknown_frame(length: usize) -> Result<Vec<u8>> {
    let body = |padding: &[u8]| {
        let mut body = Vec::new();
        let mut writer = Writer::new(&mut body);
        writer.map(3).text("pad").bytes(padding);
        writer.text("version").unsigned(1);
        writer.text("frame_type").text("filler");
        body
    };
    let padding = zeros(length)?;
    let overhead = PREFIX + body(&padding).len() - length;
    Ok(framed(&body(padding.get(overhead..).unwrap_or_default())))
}

fn zeros(count: usize) -> Result<Vec<u8>> {
    ensure!(
        count <= DEFAULT_MAX_FRAME as usize,
        "{count} bytes exceed a frame"
    );
    Ok(vec![0; count])
}
