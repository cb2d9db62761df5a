//! Example firmware that runs a tidings node (client) on a Cortex-M4, without an operating system
//! or an allocator.
//!
//! It logs the facts (messages) of four publishers, and publishes a running count for each sealed
//! (encrypted) one. To port it, replace `board.rs`, `host.rs` and `memory.x`. The feature `tls`
//! adds TLS and an allocator. See `docs/embedding.md`.

#![no_std]
#![no_main]

mod board;
#[cfg_attr(feature = "tls", path = "tls.rs")]
mod channel;
mod escape;
#[cfg(feature = "tls")]
mod heap;
mod host;
#[cfg(feature = "tls")]
mod random;
mod serial;

use channel::Channel;
use host::log;
use serial::Serial;
use tidings::code::{SealPolicy, UnopenedReason};
use tidings::crypto::SecretKey;
use tidings::embedded::{Config, Event, Node, Refusal, Sources, Storage};
use tidings::keyring::{AnswerReader, KeyPeriod, KeySelector, MOST_PERIODS};
use tidings::wire::cbor::{Reader, SliceSink, Writer};
use tidings::{Duration, Entropy, NodeId, Now, RealmId};

const REALM: &str = "plant";
const FILTER: &str = "plant/**";
const GROUP: &str = "plant/sealed";
const TOPIC: &str = "plant/open/firmware";

/// The longest frame, in bytes.
const FRAME: usize = 512;
#[cfg(feature = "tls")]
const HEAP_BYTES: usize = 64 * 1024;
const RESEND_FOR: Duration = Duration::from_secs(300);

#[cortex_m_rt::entry]
fn main() -> ! {
    // 4 lanes and 2 buffered publications.
    static mut STORAGE: Storage<FRAME, 4, 2> = Storage::new();

    let (uart, mut clock) = board::init();
    let station = NodeId::new(host::load(c"station"));
    let (channel, key) = Channel::new(SecretKey::from_seed(host::load(c"key")), station);
    let publishers = [c"source-0", c"source-1", c"source-2", c"source-3"]
        .map(|name| NodeId::new(host::load(name)));
    let config = Config::new(&key)
        .station(station)
        .stored_epoch(u64::from_be_bytes(host::load(c"epoch")))
        .allow_local(Channel::IS_LOCAL)
        .unsealed(&[TOPIC])
        // Only the keepalive can detect a cut serial line.
        .probe_every(Channel::PROBE_EVERY);
    let mut unsettled = [0; FRAME];
    let mut node = Node::new(config, STORAGE, Entropy::from_hardware(host::random()));
    // A link can end before the station's answer, for example behind a replay on a slow line.
    node.resend_for(RESEND_FOR, &mut unsettled);

    let (now, realm) = (clock.now(), RealmId::of_name(REALM));
    let subscription = node
        .join_group(now, realm, GROUP)
        .and_then(|()| node.subscribe(now, realm, FILTER, Sources::Nodes(&publishers)))
        .unwrap_or_else(|refusal| host::fail!("{refusal}"));

    let mut serial = Serial::new(uart, channel);
    let (mut opened, mut published, mut subscribed) = (0, 0, false);
    loop {
        let now = clock.now();
        let mut busy = serial.turn(now, &mut node);
        node.handle_timeout(now);
        while let Some(event) = node.poll_event() {
            busy = true;
            log_event(&event);
            match event {
                Event::ClocksDisagree { .. } => node.adopt_station_time(now),
                Event::Dial => serial.dial(now),
                Event::Close { .. } => serial.close(now, &mut node),
                Event::KeysWanted(which) => supply_keys(now, &mut node, which),
                Event::Fact(_, fact) if fact.sealed => opened += 1,
                _ => {}
            }
        }
        if !subscribed && node.is_subscribed(subscription) {
            subscribed = true;
            log!("subscribed");
        }
        if published < opened && publish(now, &mut node, realm, published + 1) {
            published += 1;
        } else if !busy {
            board::sleep();
        }
    }
}

/// Returns `false` if the caller must try again.
fn publish(now: Now, node: &mut Node<'_>, realm: RealmId, count: u64) -> bool {
    let text = heapless::format!(32; "fact {count}").unwrap_or_default();
    let mut payload = [0; 34];
    let mut sink = SliceSink::new(&mut payload);
    Writer::new(&mut sink).text(&text);
    let len = sink.finish().unwrap_or(0);
    match node.publish(now, realm, TOPIC, &payload[..len]) {
        Ok(_ticket) => return true,
        Err(Refusal::EpochNotKept(epoch)) => {
            host::store(c"epoch", &epoch.to_be_bytes());
            node.epochs_kept(epoch);
        }
        Err(Refusal::NoStation | Refusal::WouldBlock) => {}
        Err(refusal) => host::fail!("{refusal}"),
    }
    false
}

#[inline(never)]
fn supply_keys(now: Now, node: &mut Node<'_>, which: KeySelector) {
    let stored = stored_keys();
    let answer = match &stored {
        Some((policy, periods)) => Ok((*policy, periods.as_slice())),
        None => Err(UnopenedReason::NoDistributor),
    };
    if let Err(fault) = node.handle_keys(now, which, answer) {
        log!("keys {fault}");
    }
}

/// Reads the current keys in the format of a distributor's answer.
fn stored_keys() -> Option<(SealPolicy, heapless::Vec<KeyPeriod, MOST_PERIODS>)> {
    let mut buffer = [0; 384];
    let mut answer = AnswerReader::new(host::read(c"group", &mut buffer)?, GROUP).ok()?;
    let mut periods = heapless::Vec::new();
    while let Some(period) = answer.next_period() {
        periods.push(period.ok()?).ok()?;
    }
    Some((answer.policy(), periods))
}

#[inline(never)]
fn log_event(event: &Event<'_>) {
    log!("stack {}", board::stack_used());
    #[cfg(feature = "tls")]
    log!("heap {}", heap::peak());
    match event {
        Event::Fact(_, fact) => {
            let text = Reader::new(fact.payload).text().unwrap_or_default();
            let [topic, text] = [fact.topic, text].map(|text| text.as_bytes().escape_ascii());
            let late = if fact.late { " late" } else { "" };
            log!("fact {topic} {} {text}{late}", fact.seq);
        }
        Event::Notice(_, notice) => log!("notice {}", notice.code()),
        Event::Settled { outcome, .. } => log!("settled {outcome}"),
        Event::Close { reason, .. } => log!("closed {reason}"),
        _ => {}
    }
}
