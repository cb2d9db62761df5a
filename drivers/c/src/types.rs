//! The structs and enums that C programs pass and receive. Their comments become those of
//! `tidings.h`.

use std::ffi::c_char;

use tidings::{Delivery, Instant, NodeId, Notice, Now, WallMs};

/// For `tidings_read`: begin with the oldest fact that the stations keep.
pub const TIDINGS_SINCE_START: u64 = 0;
/// For `tidings_read`: begin with the newest fact of each topic.
pub const TIDINGS_SINCE_LAST: u64 = 0x7fff_ffff_ffff_fffe;
/// For `tidings_read`: begin with the next fact. This also works in a realm that is not kept.
pub const TIDINGS_SINCE_NOW: u64 = 0x7fff_ffff_ffff_ffff;

/// The result of a call. Errors are negative, and `tidings_last_error` describes them.
#[repr(C)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TidingsStatus {
    /// The call succeeded.
    Ok = 0,
    /// There is nothing to poll.
    Empty = 1,
    /// A required pointer is NULL.
    NullPointer = -1,
    /// The link or subscription does not exist.
    StaleId = -2,
    /// An argument is invalid, or the client refuses the request.
    Refused = -3,
    /// The call can succeed after more input or output.
    WouldBlock = -4,
    /// The buffer is too small.
    TooSmall = -5,
    /// The library has a bug. The client accepts no further calls, and must be freed.
    Panicked = -6,
}

/// One reading of both clocks.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct TidingsNow {
    /// Monotonic time in microseconds, from any origin.
    pub monotonic_us: u64,
    /// Unix time in milliseconds.
    pub unix_ms: u64,
}

impl From<TidingsNow> for Now {
    fn from(now: TidingsNow) -> Self {
        Self::new(
            Instant::from_micros(now.monotonic_us),
            WallMs::new(now.unix_ms),
        )
    }
}

/// The id of a node or station.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct TidingsNodeId {
    /// The id.
    pub bytes: [u8; 32],
}

/// The settings of a client. Wipe the secrets after `tidings_client_new`.
#[repr(C)]
pub struct TidingsConfig {
    /// The node's Ed25519 secret key. It must not be all zeros.
    pub secret_key: [u8; 32],
    /// Fresh random bytes from the operating system. They must not be all zeros.
    pub entropy: [u8; 32],
    /// The id that each station must prove. An id of all zeros accepts any station.
    pub stations: *const TidingsNodeId,
    /// The number of stations, at least 1.
    pub station_count: usize,
    /// The stored result of `tidings_last_epoch` for this key, or 0.
    pub last_epoch: u64,
    /// Allows links without TLS. Use them only inside one host.
    pub allow_local: bool,
}

/// Where a station listens.
#[repr(C)]
pub struct TidingsAddress {
    /// A host name or an IP address without brackets, followed by a NUL.
    pub host: [c_char; 256],
    /// The TCP port.
    pub port: u16,
}

/// The channel binding of a TLS connection (WIRE.md section 8.1).
#[repr(C)]
pub struct TidingsBinding {
    /// The TLS exporter value.
    pub exporter: [u8; 32],
    /// The id of the station's TLS key.
    pub peer: TidingsNodeId,
}

/// The kinds of action. Ignore kinds that you do not know.
#[repr(C)]
#[derive(Clone, Copy)]
pub enum TidingsActionKind {
    /// Connect to the station with the index `id`. Call `tidings_link_up` or `tidings_dial_failed`.
    Dial = 1,
    /// Flush the link `id` for up to a second, close it and call `tidings_link_down`.
    Close = 2,
    /// The publication with the ticket `id` has the outcome `code`.
    Settled = 3,
    /// A diagnostic for the log.
    Report = 4,
}

/// Something that the driver must do or should know.
#[repr(C)]
pub struct TidingsAction {
    /// The kind of action.
    pub kind: TidingsActionKind,
    /// The station index, link or ticket.
    pub id: u64,
    /// The close reason, outcome or diagnostic. `tidings explain` describes the codes.
    pub code: [c_char; 32],
    /// The reason for a refusal or a diagnostic, or an empty string.
    pub reason: [c_char; 64],
}

/// A fact or a notice. Fields that do not apply are zero.
#[repr(C)]
pub struct TidingsItem {
    /// The notice's code, or an empty string for a fact.
    pub notice: [c_char; 32],
    /// The verified publisher.
    pub publisher: TidingsNodeId,
    /// The start of the publisher's sequence.
    pub epoch: u64,
    /// The fact's sequence number, or the first number that a notice concerns.
    pub seq: u64,
    /// The last number that a notice concerns.
    pub last_seq: u64,
    /// The fact's time of publication or the start of a notice's window, in Unix milliseconds.
    pub time_ms: u64,
    /// The end of a notice's window.
    pub until_ms: u64,
    /// The length of the data: a fact's CBOR payload, or a notice as one line of text without NUL.
    pub data_len: usize,
    /// The length of `topic`, which can contain NULs.
    pub topic_len: usize,
    /// The topic, followed by a NUL.
    pub topic: [c_char; 513],
    /// Whether the fact arrived after its turn.
    pub late: bool,
    /// Whether the fact arrived encrypted.
    pub sealed: bool,
    /// Whether the fact had expired, and came from the history of a kept realm.
    pub historic: bool,
    /// Whether the notice says that facts may be missing.
    pub loss: bool,
}

impl TidingsAddress {
    /// Returns `None` if the host is longer than any name in the DNS.
    pub(crate) fn new(host: &str, port: u16) -> Option<Self> {
        let (fits, host) = (host.len() < 256, c_text(host));
        fits.then_some(Self { host, port })
    }
}

impl TidingsAction {
    pub(crate) fn new(kind: TidingsActionKind, id: u64, code: &str, reason: &str) -> Self {
        let (code, reason) = (c_text(code), c_text(reason));
        Self {
            kind,
            id,
            code,
            reason,
        }
    }
}

impl TidingsItem {
    fn of_sequence(publisher: NodeId, topic: &str, epoch: u64) -> Self {
        Self {
            notice: c_text(""),
            publisher: publisher.into(),
            epoch,
            seq: 0,
            last_seq: 0,
            time_ms: 0,
            until_ms: 0,
            data_len: 0,
            topic_len: topic.len(),
            topic: c_text(topic),
            late: false,
            sealed: false,
            historic: false,
            loss: false,
        }
    }

    pub(crate) fn of_fact(fact: &Delivery) -> Self {
        Self {
            seq: fact.seq(),
            time_ms: fact.published_at().as_millis(),
            late: fact.late(),
            sealed: fact.sealed(),
            historic: fact.historic(),
            ..Self::of_sequence(fact.publisher(), fact.topic(), fact.epoch().unwrap_or(0))
        }
    }

    pub(crate) fn of_notice(notice: &Notice) -> Self {
        let mut item = match notice.numbering() {
            Some(of) => Self::of_sequence(of.publisher, &of.topic, of.epoch),
            None => Self::of_sequence(NodeId::new([0; 32]), "", 0),
        };
        item.notice = c_text(notice.code().text());
        item.loss = notice.is_loss();
        (item.seq, item.last_seq) = match *notice {
            Notice::Conflict { first, last, .. } | Notice::Skipped { first, last, .. } => {
                (first, last)
            }
            Notice::Unopened { seq, .. } => (seq, seq),
            _ => (0, 0),
        };
        let (from, to) = notice.window();
        if from <= to {
            (item.time_ms, item.until_ms) = (from.as_millis(), to.as_millis());
        }
        item
    }
}

impl From<NodeId> for TidingsNodeId {
    fn from(id: NodeId) -> Self {
        Self {
            bytes: *id.as_bytes(),
        }
    }
}

/// Copies as much text as fits before a final NUL.
fn c_text<const N: usize>(text: &str) -> [c_char; N] {
    let mut array = [0; N];
    for (slot, byte) in array[..N - 1].iter_mut().zip(text.bytes()) {
        *slot = byte as c_char;
    }
    array
}
