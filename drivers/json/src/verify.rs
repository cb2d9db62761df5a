//! Checks saved lines: their signatures, their printed fields, their numbers and their terms.

mod digest;
mod error;
mod line;
mod lookups;
mod opener;
mod sequences;
mod signatures;
mod terms;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::fmt;
use std::io::{BufRead, Read};

use tidings::record::Record;
use tidings::wire::Publication;
use tidings::{KeyId, NodeId, RealmId};

use self::digest::Digest;
pub use self::error::VerifyError;
use self::line::Line;
pub use self::lookups::Lookups;
use self::lookups::Offline;
pub use self::opener::GroupKeys;
use self::opener::Opener;
pub use self::sequences::SequenceRange;
use self::sequences::{Arrival, Sequences};
pub use self::signatures::Signatures;
use self::terms::Terms;
use crate::fact::SignedFields;
use crate::object::Object;

/// The longest line. The largest frame takes 160 MiB if JSON escapes each byte of its payload.
const MAX_LINE_BYTES: u64 = 192 << 20;

/// Checks the lines of a [`SignedWriter`](crate::SignedWriter), without a network or a clock.
/// `tidings verify` runs the same check.
///
/// Each signature must be valid, each printed field must equal the signed one, and no sequence
/// number may be missing. Notices are unsigned and excuse no hole. Expiry is not judged.
///
/// A number may have only one publication, and its *twins*: those with the same payload whose
/// lifetimes do not overlap with its own.
///
/// Memory grows with the number of [ranges](Report::ranges), of publishers and of late facts, not
/// with the number of lines. Beyond 1 MiB, the hashes that recognise a repeated line go to a
/// temporary file. It takes 80 bytes per fact, and [`invited`](Self::invited) adds 24.
///
/// ```no_run
/// # use std::{fs::File, io::BufReader};
/// # use tidings_json::Verifier;
/// # fn f(publisher: tidings::NodeId) -> Result<(), Box<dyn std::error::Error>> {
/// let file = BufReader::new(File::open("audit.jsonl")?);
/// for range in Verifier::new().publishers([publisher]).verify(file)?.ranges {
///     println!("{}: numbers {} to {}", range.topic, range.first, range.last);
/// }
/// # Ok(()) }
/// ```
#[derive(Default)]
#[must_use = "nothing is checked before `verify`"]
pub struct Verifier {
    publishers: Option<BTreeSet<NodeId>>,
    signatures: Signatures,
    opener: Opener,
    sequences: Sequences,
    terms: Terms,
    report: Report,
}

/// What a file without errors holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Report {
    /// The facts, without those that are `repeated`.
    pub facts: u64,
    /// Facts that are marked late, or that follow a higher number of their sequence.
    pub late: u64,
    /// Lines that hold the same publication as an earlier line, or a twin of it.
    pub repeated: u64,
    /// Anycast facts and facts without an epoch. They belong to no range, so neither a missing nor
    /// a repeated one is noticed.
    pub unsequenced: u64,
    /// The notices, without the lines of terms. Nothing vouches for them.
    pub notices: u64,
    /// The ranges without a hole. The file proves nothing about facts outside them.
    pub ranges: Vec<SequenceRange>,
    /// The newest [term](Record::term) of each publisher, if a [trusted](Verifier::trust) key has
    /// signed one. It has the publisher's name, and knows nothing after its
    /// [date](Record::issued_at).
    pub terms: Vec<Record>,
}

impl Verifier {
    /// Creates a verifier that accepts any publisher and has no group keys.
    pub fn new() -> Self {
        Self::default()
    }

    /// Accepts only these publishers. Without this call, anybody can sign a file that passes.
    pub fn publishers(mut self, publishers: impl IntoIterator<Item = NodeId>) -> Self {
        self.publishers.get_or_insert_default().extend(publishers);
        self
    }

    /// Trusts the terms that `key` has signed for `realm`, in place of an earlier key.
    /// [`Report::terms`] then names the publishers.
    pub fn trust(mut self, realm: RealmId, key: KeyId) -> Self {
        self.terms.realm_keys.insert(realm, key);
        self
    }

    /// Accepts only facts whose publisher was a member at their date, according to a
    /// [trusted](Self::trust) term in the file. Any other term is an error.
    ///
    /// The terms of a node count together, wherever they stand. A revocation or a theft in a newer
    /// one therefore also judges earlier lines. The expiry of a term is not judged.
    pub fn invited(mut self) -> Self {
        self.terms.are_required = true;
        self
    }

    /// Sets the keys that open sealed facts, usually a driver's `StaticResolver`. A sealed fact
    /// fails without its key, because its printed payload cannot be compared.
    pub fn keys(mut self, keys: impl GroupKeys + 'static) -> Self {
        self.opener = Opener::new(keys);
        self
    }

    /// Reads `input` to its end. Empty lines, CRLF and byte order marks are accepted.
    ///
    /// # Errors
    /// Returns the first invalid line. If all lines are valid, it returns the first fact that the
    /// terms refuse, or else the first line that follows a hole. A file without facts is also an
    /// error.
    pub fn verify(self, input: impl BufRead) -> Result<Report, VerifyError> {
        self.verify_with(input, &mut Offline)
    }

    /// Like [`verify`](Self::verify), with further keys and terms from `lookups`.
    #[doc(hidden)]
    pub fn verify_with<L: Lookups>(
        mut self,
        mut input: impl BufRead,
        lookups: &mut L,
    ) -> Result<Report, L::Error> {
        let mut text = Vec::new();
        for number in 1.. {
            text.clear();
            let mut limited = input.by_ref().take(MAX_LINE_BYTES + 1);
            match limited.read_until(b'\n', &mut text) {
                Ok(0) => break,
                Ok(length) if length as u64 > MAX_LINE_BYTES => {
                    let why = "it is longer than 192 MiB. check that it is the right file";
                    return Err(VerifyError::at(number, why).into());
                }
                Ok(_) => self.check_line(number, &text, lookups)?,
                Err(error) => return Err(VerifyError::Read(error).into()),
            }
        }
        if self.report.facts == 0 {
            return Err(VerifyError::NoFacts.into());
        }
        self.report.terms = self.terms.finish(lookups)?;
        self.report.ranges = self.sequences.finish()?;
        Ok(self.report)
    }

    fn check_line<L: Lookups>(
        &mut self,
        number: u64,
        text: &[u8],
        lookups: &mut L,
    ) -> Result<(), L::Error> {
        let invalid = |why: String| VerifyError::at(number, why);
        // Joined files can have a byte order mark on any line.
        let text = text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text);
        if text.trim_ascii().is_empty() {
            return Ok(());
        }
        let mut line = Line::parse(text).map_err(invalid)?;
        let is_conflicting = line.is_conflicting();
        if !is_conflicting && line.is_notice().map_err(invalid)? {
            match line.take_term().map_err(invalid)? {
                Some(signed) => self.terms.add_line(&line, &signed).map_err(invalid)?,
                None => self.report.notices += 1,
            }
            return Ok(());
        }
        let signed = line.take_signed().map_err(invalid)?;
        let marked_late = line.take_flags().map_err(invalid)?;
        let (publication, hash) = self.signatures.check(&signed).map_err(invalid)?;
        self.check_publisher(publication.publisher)
            .map_err(invalid)?;
        self.terms.add_fact(number, &publication)?;
        let payload = self.opener.payload(number, &publication, lookups)?;
        if !is_conflicting {
            compare(&line, &publication, payload).map_err(invalid)?;
        }
        let digest = Digest::of(&publication, &hash, payload);
        let (report, arrival) = (
            &mut self.report,
            self.sequences.add(number, &publication, &digest)?,
        );
        // Otherwise such a line could fill a hole with a fact that no program sees.
        if is_conflicting {
            let why = "it reports a conflict, but no earlier line has the other publication. export the whole history, and verify that";
            return Err(VerifyError::at(number, why).into());
        }
        if arrival == Arrival::Repeated {
            report.repeated += 1;
            return Ok(());
        }
        report.facts += 1;
        report.late += u64::from(marked_late || arrival == Arrival::Late);
        report.unsequenced += u64::from(arrival == Arrival::Unsequenced);
        Ok(())
    }

    fn check_publisher(&self, publisher: NodeId) -> Result<(), String> {
        match &self.publishers {
            Some(accepted) if !accepted.contains(&publisher) => Err(format!(
                "its publisher {publisher} is not among the accepted ones"
            )),
            _ => Ok(()),
        }
    }
}

/// Compares a line with its verified publication, whose `payload` is decrypted.
fn compare(line: &Line, publication: &Publication<'_>, payload: &[u8]) -> Result<(), String> {
    let fields = SignedFields {
        topic: publication.topic,
        publisher: publication.publisher,
        epoch: publication.epoch,
        seq: publication.seq,
        published_at: publication.published_at,
        seal_key_id: publication.sealed().map(|(sealed, _)| *sealed.key_id),
        payload,
    };
    let mut expected = Vec::new();
    let mut object = Object::new(&mut expected);
    fields.put_origin(&mut object);
    fields.put_payload(&mut object);
    object.put_hex("realm", publication.realm.as_bytes());
    object.end();
    line.compare(&Line::parse(&expected)?)
}

impl fmt::Debug for Verifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Verifier")
            .field("publishers", &self.publishers)
            .finish_non_exhaustive()
    }
}
