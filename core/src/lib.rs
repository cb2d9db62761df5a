//! A sans-IO publish/subscribe core.
//!
//! A subscriber gets each publication once, in its publisher's order or marked late. Otherwise it
//! gets a [`Notice`] that says what may be missing and why. Nothing unverified, unwanted or
//! unreadable is delivered. The repository's `docs/guarantees.md` lists the exceptions, such as a
//! station that withholds a publisher's last publications.
//!
//! This crate has every rule of the protocol, but no sockets, clocks or threads. Its [`Endpoint`]
//! is a whole *node*, which publishes and subscribes. A *driver* passes it bytes and the time, and
//! carries out each step that it returns. This is the loop of the example `member`, which joins a
//! private realm over TLS:
//!
// The example is tested against a real station, and does not compile without its other files.
#![cfg_attr(
    not(doctest),
    doc = concat!("```\n", include_str!("../examples/member/driver.rs"), "```")
)]
//!
//! | To do this | Start with |
//! |---|---|
//! | Run a node on your own runtime or transport | [`endpoint`] and [`manual::driver`] |
//! | Test a program against a whole realm in memory | `testbed`, with the feature of that name |
//! | Run a node without a heap | [`embedded`] |
//! | Use a finished driver | `tidings-tokio`, or `tidings-mio` without async |
//! | Run a station in your own loop | `PollDriver` in `tidings-mio`, or [`Station`] |
//! | Judge the security of a deployment | [`manual::threats`] |
//!
//! A signed message is a *publication*, and a subscriber gets it as a *fact* ([`Delivery`]). The
//! glossary in the repository's `docs/concepts.md` explains the other terms.
//!
//! The next four sections describe the lower level. [`Client`] is the state machine inside an
//! endpoint, and [`Station`] is that of the server which relays between nodes. Both return
//! [`Action`]s. A [`Pump`](pump::Pump) is a client with link buffers, but without TLS or storage.
//!
//! # Four kinds of methods
//!
//! | Kind | Names | Takes the time | On failure |
//! |---|---|---|---|
//! | Getters | `status`, `memory`, `poll_timeout` | no | cannot fail |
//! | Inputs | `handle_…` | yes | pauses or ends the link |
//! | Commands | `subscribe`, `publish`, … | yes | returns the argument and changes nothing |
//! | Outputs | `poll_action`, `poll_item`, `poll_transmit` | no | returns `None` when empty |
//!
//! Any call order is valid. [`Action::Ready`] announces output on a link or subscription once, and
//! repeats only after that output was drained. A loop that polls everything on every turn can
//! ignore it.
//!
//! # Clocks
//!
//! [`Now::mono`] drives timers, and is clamped if it goes backwards. [`Now::wall`] drives expiry
//! and displayed times, and may jump. After `handle_timeout` returns [`Turn::Done`] and the outputs
//! are drained, `poll_timeout` returns `None` or a future time.
//!
//! # Limits and back-pressure
//!
//! [`ClientLimits`] and [`StationLimits`] bound every table, queue and buffer, and `memory()`
//! reports their use. Reaching a limit causes a refusal, a notice or back-pressure.
//!
//! By default a slow reader delays nobody: one [`Notice::Lagged`] replaces its oldest items. With
//! [`OnFull::Pause`], the node withholds credit instead, so the backlog stays at the station. The
//! link pauses ([`Intake::Paused`]) only if the station lacks or ignores credit. A link also pauses
//! when its peer does not read the answers it asked for.
//!
//! A station returns [`Intake::Later`] when a frame over 64 KiB begins while other links use all of
//! [`StationLimits::read_bytes`]. It may also do so while a publication would overrun a
//! subscriber.
//!
//! # The driver loop
//!
//! An [`Endpoint`] runs this loop for a node, and `PollDriver` in `tidings-mio` runs it for a
//! station on sockets. The driver of a bare [`Station`] or [`Client`] runs it itself. Each turn
//! handles **input first, then output, then sleeps**:
//!
//! 1. Read both clocks once, as a [`Now`].
//! 2. Pass in what happened: `handle_input`, `handle_link`, `handle_dial_failed`, `handle_timeout`
//!    or an application's command.
//! 3. Call `poll_action` until it returns `None`, and carry out each [`Action`].
//! 4. For each ready link, call `poll_transmit`, write the bytes and call `handle_written`.
//! 5. For each ready subscription whose reader has room, call `poll_item`.
//! 6. Repeat from step 3 until no new action appears. Then sleep until a socket is ready, a command
//!    arrives or the deadline from `poll_timeout` passes.
//!
//! [`LinkIo`](pump::LinkIo) provides the buffering for steps 2 and 4. This example connects a
//! station and two nodes through memory:
//!
//! ```
//! use tidings::crypto::SecretKey;
//! use tidings::pump::{LinkIo, Machine};
//! use tidings::{
//!     Action, Binding, Client, ClientConfig, Entropy, Instant, Item, LinkEvent, Now, Publish,
//!     RealmId, Seed, Sources, Station, StationConfig, StationRef, Subscribe, WallMs,
//! };
//!
//! // A real driver reads the system clocks, and gets keys, seeds and entropy from the OS.
//! let mut now = Now::new(Instant::ORIGIN, WallMs::new(1_790_000_000_000));
//! let key = |n| SecretKey::from_seed([n; 32]);
//! let (seed, entropy) = (|n| Seed::new([n; 32]), |n| Entropy::from_os([n; 32]));
//!
//! let config = StationConfig::new(key(1)).allow_local(true).build()?;
//! let mut station = Station::new(config, seed(1), entropy(1), now);
//! let mut nodes = Vec::new();
//! for n in [2, 3] {
//!     let config = ClientConfig::new(key(n)).allow_local(true).station(Some(station.id()));
//!     nodes.push(Client::new(config.build()?, seed(n), entropy(n), now));
//! }
//!
//! // Each node asks to dial its station. The transport here is a pair of buffers.
//! let mut links = Vec::new();
//! for node in &mut nodes {
//!     assert!(matches!(node.poll_action(), Some(Action::Dial { station: StationRef(0) })));
//!     let up = |dialled| LinkEvent::Up { dialled, binding: Binding::Local };
//!     let here = node.handle_link(now, up(Some(StationRef(0))))?;
//!     let there = station.handle_link(now, up(None))?;
//!     links.push((LinkIo::new(here), LinkIo::new(there)));
//! }
//!
//! type End<'a> = (&'a mut LinkIo, &'a mut dyn Machine);
//!
//! // Copies one end's output to the other end's input.
//! fn transfer(now: Now, from: End<'_>, to: End<'_>) {
//!     while from.0.fill(from.1) {
//!         let mut slices: [&[u8]; 8] = [&[]; 8];
//!         let count = from.0.chunks(&mut slices);
//!         let bytes = slices[..count].concat();
//!         from.0.wrote(from.1, now, bytes.len());
//!         to.0.input().extend_from_slice(&bytes);
//!         let _intake = to.0.handle_read(to.1, now).expect("valid frames");
//!     }
//! }
//!
//! let realm = RealmId::of_name("io.example");
//! let topic = "io.example/acme/shop/orders/placed_v1";
//! let stream = nodes[0].subscribe(now, Subscribe::new(realm, topic, Sources::Open))?;
//! for round in 0..20 {
//!     now = Now::new(Instant::from_millis(round * 20), now.wall.saturating_add(20));
//!     for (node, (here, there)) in nodes.iter_mut().zip(&mut links) {
//!         transfer(now, (here, node), (there, &mut station));
//!         transfer(now, (there, &mut station), (here, node));
//!     }
//!     if round == 10 {
//!         nodes[1].publish(now, Publish::new(realm, topic, "a kettle")?)?;
//!     }
//!     // A real driver sleeps until `poll_timeout` instead of checking on every turn.
//!     while nodes.iter_mut().any(|node| node.handle_timeout(now) == tidings::Turn::More) {}
//! }
//!
//! let Some(Item::Fact(delivery)) = nodes[0].poll_item(stream) else { panic!("the fact") };
//! assert_eq!(delivery.decode::<&str>()?, "a kettle");
//! assert_eq!(delivery.publisher(), nodes[1].id());
//! # Ok::<(), Box<dyn core::error::Error>>(())
//! ```
//!
//! # Building blocks
//!
//! Those types need `alloc`. The modules below also work without a heap. Types that
//! keep a table take their storage from the caller, as an array or a `Vec` of slots.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`embedded`] | a whole node in fixed memory, built from the modules below |
//! | [`wire`], [`topic`] | frames, publications, topics and filters |
//! | [`crypto`] | keys, signatures and payload encryption |
//! | [`link`] | the handshake and deadlines of one link |
//! | [`inbound`] | deduplication, publisher admission, ordering and reader queues |
//! | [`keyring`] | key rotation for a sealed (end-to-end encrypted) group |
//!
//! # Features
//!
//! | Feature | Adds |
//! |---|---|
//! | `std` (default) | the standard library, and `alloc` |
//! | `alloc` | [`Endpoint`], [`Client`], [`Station`] and growable storage |
//! | `tls` | [TLS](tls) for nodes, without a C compiler or `std` |
//! | `tls-aws-lc` | TLS for nodes and stations, on AWS-LC; implies `aws-lc` and `fast` |
//! | `testbed` | stations and a private realm in memory, on a clock that a test advances |
//! | `fast` | precomputed tables for faster signing (30 KB) |
//! | `simd` | hashing several publications at once, in optimised builds with AVX2; implies `std` |
//! | `aws-lc` | sealing with AWS-LC, about five times as fast; needs a C compiler; implies `std` |
//! | `sim` | the simulator, which draws whole systems and their faults from a seed |
//! | `aes-gcm` | decryption of payloads sealed with AES-256-GCM (scheme 1) |
//! | `defmt` | `defmt::Format` for the events and refusals of [`embedded`] |
//!
//! # Build settings
//!
//! Signature verification dominates CPU time. A library cannot select the backends of its
//! cryptography crates, so put this in your binary's `.cargo/config.toml`:
//!
//! ```toml
//! [target.'cfg(all(target_arch = "x86_64", target_pointer_width = "64"))']
//! rustflags = [
//!     "--cfg", 'curve25519_dalek_backend="avx512"',
//!     "--cfg", 'poly1305_backend="soft"',
//! ]
//! ```
//!
//! The first flag adds an AVX-512 IFMA backend, which can make verification up to 1.7 times as
//! fast. The backend is selected at run time, so the binary still runs on processors without IFMA.
//! That is not true of `-C target-feature=+avx512ifma`. Keep the flag in the target table, because
//! it fails the build on other architectures.
//!
//! The second flag matters little with the feature `aws-lc`, which the native drivers enable.
//! Without that feature, it makes short sealed payloads decrypt about three times as fast, because
//! Poly1305's AVX2 backend is not inlined when it is selected at run time. Omit the flag if you
//! build the whole binary for AVX2, or if most sealed payloads exceed 4 KiB.
//!
//! `codegen-units = 1` and thin LTO also help.
#![no_std]

#[cfg(any(feature = "alloc", feature = "__rustls"))]
extern crate alloc;
#[cfg(feature = "std")]
extern crate std;

mod api;
#[cfg(feature = "alloc")]
pub mod backbone;
mod base;
#[cfg(feature = "alloc")]
pub mod call;
#[cfg(feature = "testbed")]
mod checker;
#[cfg(feature = "alloc")]
mod client;
pub mod code;
pub mod collections;
pub mod crypto;
mod deprecated;
#[cfg(feature = "alloc")]
pub mod diagnostic;
#[cfg(feature = "alloc")]
pub mod distributor;
pub mod embedded;
#[cfg(feature = "alloc")]
pub mod endpoint;
#[cfg(feature = "__fakes")]
mod fakes;
#[cfg(feature = "alloc")]
pub mod grant;
#[cfg(feature = "alloc")]
pub mod hub;
pub mod inbound;
#[cfg(feature = "alloc")]
#[doc(hidden)]
pub mod internal;
#[cfg(feature = "alloc")]
mod issuer;
pub mod keyring;
#[cfg(feature = "alloc")]
pub mod latest;
pub mod link;
#[cfg(all(doc, feature = "alloc"))]
pub mod manual;
#[cfg(feature = "alloc")]
#[doc(hidden)]
pub mod outbox;
#[cfg(feature = "alloc")]
pub mod pass;
#[cfg(feature = "alloc")]
pub mod presence;
#[cfg(feature = "alloc")]
pub mod pump;
#[cfg(feature = "alloc")]
#[doc(hidden)]
pub mod reader;
#[cfg(feature = "alloc")]
pub mod record;
mod rules;
#[cfg(feature = "sim")]
pub mod sim;
#[cfg(feature = "alloc")]
mod station;
#[cfg(feature = "alloc")]
pub mod store;
pub mod table;
#[cfg(feature = "alloc")]
pub mod tally;
#[cfg(feature = "testbed")]
pub mod testbed;
#[cfg(any(feature = "alloc", feature = "__rustls"))]
pub mod tls;
pub mod topic;
pub mod wire;

#[cfg(feature = "alloc")]
pub use api::action::{
    Action, Answer, Intake, KeyPeriods, KeyQuestion, LinkEvent, Question, Ready, Source,
    SourceQuestion, Transmit, Turn, VerifyJob,
};
#[cfg(feature = "alloc")]
pub use api::delivery::Delivery;
pub use api::error::LinkError;
#[cfg(feature = "alloc")]
pub use api::error::{ConfigError, Misuse, Refusal, Refused};
#[cfg(feature = "alloc")]
pub use api::limits::{ClientLimits, MemoryLine, MemoryReport, StationLimits};
#[cfg(feature = "alloc")]
pub use api::notice::{Item, Notice, SequenceId};
#[cfg(feature = "alloc")]
pub use api::outcome::{Accepted, NotAccepted, Outcome};
#[cfg(feature = "alloc")]
pub use api::request::{Group, Publish, Sources, Start, Subscribe, Token};
#[cfg(feature = "alloc")]
pub use base::id::StationRef;
pub use base::id::{
    AskId, BadHex, GroupId, KeyId, LinkId, NodeId, PublicationHash, PublisherId, RealmId, RunId,
    SubscriptionId, Ticket,
};
pub use base::rng::{Entropy, Rng, Seed};
pub use base::time::{Duration, Instant, Now, WallMs, soonest};
/// The type of the buffer that `handle_input` reads from.
#[cfg(feature = "alloc")]
#[doc(no_inline)]
pub use bytes::BytesMut;
#[cfg(feature = "alloc")]
pub use client::{
    Batches, Client, ClientConfig, ClientStatus, GroupStatus, LinkState, LinkStatus,
    RefusedUnsealed, SourceStatus, SubscriptionStatus, ValidClientConfig, Verification,
};
pub use collections::ring;
#[cfg(feature = "alloc")]
#[allow(deprecated, reason = "keeps the old path working")]
pub use deprecated::{Numbering, RefusedInClear};
#[cfg(feature = "alloc")]
pub use diagnostic::FaultCounts;
#[cfg(feature = "alloc")]
pub use endpoint::Endpoint;
pub use inbound::lane::Mode;
pub use inbound::queue::OnFull;
pub use link::Binding;
#[cfg(feature = "alloc")]
pub use station::{
    AccessRules, Admission, DeadLetter, DeadLetterReason, LinkVerifier, MemberStatus, PeerStatus,
    RealmInfo, RecordWrites, RefusedRequest, RingWarning, SlowSubscribers, Station, StationConfig,
    StationLink, StationStatus, TopicInfo, ValidStationConfig,
};
