//! Checks saved lines: their signatures, their printed fields, their numbers and their terms.

mod digest;
mod error;
mod line;
mod lookups;
mod opener;
mod proofs;
mod sequences;
mod signatures;
mod terms;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::fmt;
use std::io::{BufRead, Read};

use tidings::record::Record;
use tidings::tally::{Demand, Proof};
use tidings::wire::Publication;
use tidings::{KeyId, NodeId, RealmId, WallMs};

use self::digest::Digest;
pub use self::error::VerifyError;
use self::line::Line;
pub use self::lookups::Lookups;
use self::lookups::Offline;
pub use self::opener::GroupKeys;
use self::opener::Opener;
use self::proofs::Proofs;
pub use self::sequences::SequenceRange;
use self::sequences::{Arrival, Sequences};
pub use self::signatures::Signatures;
use self::terms::Terms;
use crate::fact::{self, SignedFields};
use crate::object::Object;
use crate::term;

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
    /// The topics on which the file must be complete.
    complete: Option<String>,
    demand: Demand,
    proofs: Option<Proofs>,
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
    /// The notices, without the lines of terms and tallies. Nothing vouches for them.
    pub notices: u64,
    /// The ranges without a hole. The file proves nothing about facts outside them.
    pub ranges: Vec<SequenceRange>,
    /// The newest [term](Record::term) of each publisher, if a [trusted](Verifier::trust) key has
    /// signed one. It has the publisher's name, and knows nothing after its
    /// [date](Record::issued_at).
    pub terms: Vec<Record>,
    /// With [`complete`](Verifier::complete), the span in which the file has every fact of each
    /// publisher.
    pub proofs: Vec<Proof>,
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

    /// Requires [tallies](tidings::tally) which prove that the file has every fact on the topics of
    /// `filter`. Each publisher that is [listed](Self::publishers) or in the file needs a proof
    /// from its beginning. The file must hold one realm.
    pub fn complete(mut self, filter: &str) -> Self {
        self.complete = Some(filter.into());
        self
    }

    /// With [`complete`](Self::complete), lets a proof start as late as this.
    pub fn complete_from(mut self, start: WallMs) -> Self {
        self.demand.from = Some(start);
        self
    }

    /// With [`complete`](Self::complete), requires each proof to reach this time.
    pub fn complete_until(mut self, end: WallMs) -> Self {
        self.demand.until = Some(end);
        self
    }

    /// Reads `input` to its end. Empty lines, CRLF and byte order marks are accepted.
    ///
    /// # Errors
    /// Returns the first invalid line. If all lines are valid, it returns the first fact that the
    /// terms refuse, or else the first line that follows a hole. A file without facts is also an
    /// error, unless tallies prove that there were none. An invalid filter fails at line 0.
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
        if let Some(filter) = &self.complete {
            // It would match nothing, and so prove anything.
            tidings::topic::check_filter(filter)
                .map_err(|fault| VerifyError::at(0, format!("the filter is invalid ({fault})")))?;
            let trusted = Vec::from_iter(self.terms.realm_keys.keys().copied());
            self.proofs = Some(Proofs::new(filter, &trusted));
        }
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
        if self.report.facts == 0 && self.proofs.as_ref().is_none_or(Proofs::is_empty) {
            return Err(VerifyError::NoFacts.into());
        }
        self.report.terms = self.terms.finish(lookups)?;
        self.report.ranges = self.sequences.finish()?;
        if let Some(proofs) = self.proofs {
            let listed = Vec::from_iter(self.publishers.into_iter().flatten());
            self.report.proofs = proofs.finish(&self.demand, &listed, &self.sequences)?;
        }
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
            if let Some(signed) = line.take_evidence(term::NOTICE, "term").map_err(invalid)? {
                self.terms.add_line(&line, &signed).map_err(invalid)?;
            } else if let Some(signed) =
                line.take_evidence(fact::TALLY, "tally").map_err(invalid)?
            {
                self.check_tally(number, &line, &signed)?;
            } else {
                self.report.notices += 1;
            }
            return Ok(());
        }
        let signed = line.take_signed().map_err(invalid)?;
        let marked_late = line.take_flags().map_err(invalid)?;
        let (publication, hash) = self.signatures.check(&signed).map_err(invalid)?;
        self.check_publisher(publication.publisher)
            .map_err(invalid)?;
        self.terms.add_fact(number, &publication)?;
        if let Some(proofs) = &mut self.proofs {
            proofs
                .check_realm(publication.realm)
                .map_err(|why| invalid(why.into()))?;
        }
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

    /// A tally counts only if completeness is required. It then needs a publisher that is accepted,
    /// as a fact does.
    fn check_tally(&mut self, number: u64, line: &Line, signed: &[u8]) -> Result<(), VerifyError> {
        if self.proofs.is_none() {
            return Ok(());
        }
        let invalid = |why: String| VerifyError::at(number, why);
        let (tally, _) = self.signatures.check(signed).map_err(invalid)?;
        let mut expected = Vec::new();
        let mut object = Object::new(&mut expected);
        fact::put_tally(&mut object, tally.publisher);
        object.end();
        line.compare(&Line::parse(&expected).map_err(invalid)?)
            .map_err(invalid)?;
        self.check_publisher(tally.publisher).map_err(invalid)?;
        self.terms.add_fact(number, &tally)?;
        let mut proofs = self.proofs.iter_mut();
        let added = proofs.try_for_each(|proofs| proofs.add_tally(&tally, &self.sequences));
        added.map_err(|why| invalid(why.into()))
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
