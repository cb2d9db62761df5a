//! Writes facts (received messages) and notices as the JSON lines of `tidings sub --json`, and
//! verifies a file of such lines as `tidings verify` does. The command and the libraries thus share
//! one format. This crate also parses the JSON invitations with which nodes join a private realm.
//!
//! Each `write_` function appends one JSON object and a line feed to a buffer. Times are Unix
//! milliseconds, and ids are lower-case hex. A byte string in a payload becomes `{"bytes":"HEX"}`.
//!
//! The drivers re-export this crate as their module `json`.
//!
//! # Signed exports
//!
//! An export is the output of `tidings sub --json --signed`, or of a `SignedWriter`. The line of a
//! fact then has three more fields:
//!
//! - `realm` is the realm's id in hex.
//! - `form` is the version of this format, `tidings-signed-v1`.
//! - `signed` is the whole signed publication in hex, as WIRE.md section 6 defines it.
//!
//! Such a line has no `name`, because the publisher has not signed one. The name stands on the line
//! of the publisher's term, which comes before its first fact of each run, and again when the term
//! changes. With `--complete`, each tally has a line too. The fields `term` and `tally` hold the
//! signed bytes in hex.
//!
//! ```text
//! {"notice":"term","publisher":"4d3e597c…","name":"alice","term":"a363…"}
//! {"notice":"signed_tally","publisher":"4d3e597c…","tally":"a363…"}
//! ```
//!
//! Each fact can be verified alone, even if its publisher signed a batch. You can therefore append
//! to an export, join exports in any order, or select whole topics along with the terms. Fields are
//! compared by value, so spaces, escapes and the order of keys may change. However, a float must
//! stay a float.
//!
//! # What fails the check
//!
//! - A signature is invalid, or its publisher is not accepted.
//! - A printed field differs from the signed one, is missing, appears twice or is not signed. Only
//!   the flags `late` and `historic` are unsigned.
//! - With the source `invited`, a publisher has no term from the trusted key, or a fact is dated
//!   outside that term.
//! - A trusted term says that the key of an invited or a listed publisher was stolen, and a fact is
//!   not dated before that.
//! - A number is missing. That includes a real loss, and the output of the mode `latest_only`.
//!   A loss passes only if a tally dates it before [`Verifier::complete_from`].
//! - A tally is invalid, or lists a number above the file's highest of that sequence.
//! - A sequence does not start at 1, although its run began more than five minutes after the file.
//!   A file begins at the date of its first fact, or at the earliest expiry of any other. That
//!   passes with [`Verifier::last`], or if the sequence's first fact has a time to live.
//! - Two publications with the same number differ, and are not twins.
//! - A fact is sealed and its key is missing, or it is unsealed against its group's policy.
//! - The file has no facts, unless tallies prove that there were none.
//!
//! Late facts, expired facts and identical repeats pass. `tidings verify` exits with 1 for a failed
//! check. Its other codes say nothing about the facts: 2 means an unreadable file, 3 an absent
//! station, and 4 a key or a term that it could not get.
//!
//! With `--config`, the command fetches each publisher's current term. If the stations no longer
//! have one, it uses the term in the file, and with `--from invited` it warns of that.
//!
//! The check decrypts each sealed fact to compare its printed payload. It never takes a key from
//! the export, because one ciphertext can open as two payloads under two keys. Whoever can replace
//! the keys that you give it can therefore vouch for another payload.
//!
//! # Limits
//!
//! A line may have 192 MiB. A file may have 1,048,576 publishers, and as many ranges of numbers,
//! where a fact that is out of order may begin another range. A file of saved keys holds up to
//! 1,048,576 keys. Tallies may form 1,048,576 unbroken series, and 65,536 of one publisher. Several
//! files count as one. The check keeps its temporary files in the folder that `TMPDIR` names.

mod fact;
#[doc(hidden)]
pub mod internal;
mod notice;
mod object;
mod payload;
mod term;
mod verify;

pub use fact::{write_fact, write_signed_fact};
#[doc(hidden)]
pub use notice::station_name;
pub use notice::write_notice;
#[doc(hidden)]
pub use payload::write_payload;
pub use term::SignedWriter;
pub use verify::{GroupKeys, Report, SequenceRange, Verifier, VerifyError};
#[doc(hidden)]
pub use verify::{Lookups, Signatures};
