//! `LinkError`, which the decoders of frames return, and which ends a link.
//!
//! A link is an authenticated connection to a station (a server). Each `LinkError` has a code and
//! an explanation, so that the other side and an operator can learn why the link ended.

use core::fmt;

use crate::code::{CloseReason, HandshakeRefusal};
use crate::wire::FrameFault;
use crate::wire::cbor::CborFault;

/// Defines `LinkError` from a table of its fieldless variants.
macro_rules! link_error {
    ($($variant:ident, $text:literal, $means:literal, $advice:literal;)+) => {
        /// A fatal error on one link. Further input on that link returns the same error.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[non_exhaustive]
        pub enum LinkError {
            $(#[doc = $means] #[doc = ""] #[doc = concat!("Action: ", $advice, ".")] $variant,)+
            /// The peer sent invalid or non-canonical CBOR.
            Cbor(CborFault),
            /// This side refused the handshake.
            Refused(HandshakeRefusal),
            /// The station refused the handshake.
            RefusedByStation(HandshakeRefusal),
        }

        impl LinkError {
            /// All fieldless variants.
            pub const PLAIN: &'static [Self] = &[$(Self::$variant,)+];

            /// Returns the code sent in `goodbye.detail` (WIRE.md section 3).
            pub const fn text(self) -> &'static str {
                match self {
                    $(Self::$variant => $text,)+
                    Self::Cbor(fault) => fault.text(),
                    Self::Refused(refusal) => refusal.text(),
                    Self::RefusedByStation(_) => "refused_by_station",
                }
            }

            /// Returns the error's meaning and the recommended action.
            pub const fn explain(self) -> [&'static str; 2] {
                match self {
                    $(Self::$variant => [$means, $advice],)+
                    Self::Cbor(_) => [
                        "a frame's body is not canonical CBOR",
                        "report a bug in the peer's implementation",
                    ],
                    Self::Refused(_) => ["this side refused the peer", "see the refusal"],
                    Self::RefusedByStation(_) => ["the station refused this side", "see the refusal"],
                }
            }
        }
    };
}

link_error! {
    BadField, "bad_field",
        "a field has the wrong type or is out of range",
        "report a bug in the peer's implementation";
    BadKeyForm, "bad_key_form",
        "the peer's key is not canonical or has small order",
        "generate a new key for the peer";
    BadVersion, "bad_version",
        "a frame's version is not 1",
        "update the older side";
    FrameTimeout, "frame_timeout",
        "a frame arrived too slowly, and was still incomplete after 30 s or more",
        "reconnect";
    FrameTooLarge, "frame_too_large",
        "a frame exceeds the size limit that this side announced",
        "report a bug in the peer's implementation";
    HandshakeTimeout, "handshake_timeout",
        "the handshake took longer than 30 s",
        "check the address, then reconnect";
    IdReused, "id_reused",
        "a subscribe or publish id is not greater than all earlier ids",
        "report a bug in the peer's implementation";
    KeyMismatch, "key_mismatch",
        "the peer used different keys for the transport and the link handshake",
        "configure the peer with a single key";
    LivenessLost, "liveness_lost",
        "the peer missed two probes in a row, or one after this host was suspended",
        "reconnect";
    LocalNotAllowed, "local_not_allowed",
        "the link has no channel binding, and local links are not allowed",
        "use TLS, or allow local links";
    MissingField, "missing_field",
        "a frame lacks a required field",
        "report a bug in the peer's implementation";
    NoFrameType, "no_frame_type",
        "a frame's `frame_type` is missing or not text",
        "report a bug in the peer's implementation";
    NodesOnly, "nodes_only",
        "a station dialled without a raw public key, and such a link serves only nodes",
        "let the peer use TLS with raw public keys";
    NotAMap, "not_a_map",
        "a frame's body is not a map",
        "report a bug in the peer's implementation";
    OwnLink, "own_link",
        "both ends of the link use the same key",
        "check the address, or give each its own key";
    ProfileMismatch, "profile_mismatch",
        "the peer uses a different signature profile",
        "use the same profile on both sides";
    ProofInvalid, "proof_invalid",
        "the handshake proof is invalid: the connection is intercepted or the channel bindings differ",
        "check the address and any proxy on the path";
    SignerFailed, "signer_failed",
        "this side's signer could not sign",
        "check the device or service that holds the key";
    UnexpectedFrame, "unexpected_frame",
        "the peer sent a frame that is not allowed at this point",
        "report a bug in the peer's implementation";
    UnknownField, "unknown_field",
        "a frame has an unknown field",
        "report a bug in the peer's implementation";
    UnknownId, "unknown_id",
        "the peer referred to an id that this side never used",
        "report a bug in the peer's implementation";
    UnsupportedVersion, "unsupported_version",
        "the peers have no protocol version in common",
        "update the older side";
    WriteStalled, "write_stalled",
        "the peer read nothing for three probe intervals while output was waiting",
        "check the peer";
    WrongStation, "wrong_station",
        "the station's id differs from the configured id",
        "check the address and the expected id";
}

impl LinkError {
    /// Returns the general close reason (WIRE.md table 10.1).
    pub const fn code(self) -> CloseReason {
        match self {
            Self::HandshakeTimeout => CloseReason::HandshakeTimeout,
            Self::LivenessLost => CloseReason::LivenessLost,
            Self::WriteStalled => CloseReason::SlowReader,
            Self::BadKeyForm
            | Self::KeyMismatch
            | Self::LocalNotAllowed
            | Self::NodesOnly
            | Self::OwnLink
            | Self::ProfileMismatch
            | Self::ProofInvalid
            | Self::Refused(_)
            | Self::RefusedByStation(_)
            | Self::SignerFailed
            | Self::UnsupportedVersion
            | Self::WrongStation => CloseReason::Refused,
            _ => CloseReason::ProtocolError,
        }
    }

    /// Returns the refusal that a station sends when this error ends a handshake (WIRE.md table
    /// 10.2).
    pub const fn refusal(self) -> HandshakeRefusal {
        match self {
            Self::Refused(refusal) => refusal,
            Self::UnsupportedVersion => HandshakeRefusal::UnsupportedVersion,
            _ => HandshakeRefusal::NotAccepted,
        }
    }
}

impl From<CborFault> for LinkError {
    fn from(fault: CborFault) -> Self {
        Self::Cbor(fault)
    }
}

impl From<FrameFault> for LinkError {
    fn from(_: FrameFault) -> Self {
        Self::FrameTooLarge
    }
}

impl fmt::Display for LinkError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::RefusedByStation(refusal) => write!(f, "refused by the station: {refusal}"),
            Self::Refused(refusal) => write!(f, "refused by this side: {refusal}"),
            other => f.write_str(other.text()),
        }
    }
}

impl core::error::Error for LinkError {}
