//! Verifies a *signed export*, the file of facts that `tidings sub --json --signed` writes.
//!
//! An auditor can thus check a history without trusting the station or the subscriber. `Verifier`
//! checks each line's signature and printed fields, that no sequence number is missing, and
//! optionally that each publisher was a member.

mod chains;
mod digest;
mod ends;
mod error;
#[doc(hidden)]
pub(crate) mod findings;
mod line;
mod listed;
mod lookups;
mod opener;
mod proofs;
mod requirements;
mod sequences;
mod signatures;
mod tallies;
mod terms;
#[cfg(test)]
mod tests;
mod verdict;

use std::collections::BTreeSet;
use std::fmt;
use std::io::{BufRead, BufReader, Read};

use tidings::record::Record;
use tidings::tally::{Proof, Signed};
use tidings::wire::Publication;
use tidings::{KeyId, NodeId, RealmId, WallMs};
use tidings_text::{Reader, line_without_mark};

use self::digest::Digest;
use self::ends::Ends;
pub use self::error::VerifyError;
use self::findings::{Fault, Faults, Findings, Remark};
use self::line::Line;
pub use self::lookups::Lookups;
use self::lookups::Offline;
pub use self::opener::GroupKeys;
use self::opener::Opener;
use self::proofs::Proofs;
use self::requirements::Requirements;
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
/// A sequence must reach the highest number that a tally in the file lists for it. It must start at
/// 1 if its run began more than five minutes after the file's first fact, unless the file has
/// [last values](Self::last) or the sequence's first fact has a time to live.
///
/// A number may have only one publication, and its *twins*: those with the same payload.
///
/// Memory grows with the number of [ranges](Report::ranges), of publishers and of late facts, not
/// with the number of lines. Beyond 1 MiB, the hashes that recognise a repeated line go to a
/// temporary file. It takes 72 bytes per fact, and a [trusted](Self::trust) key adds 24. Tallies
/// go to such files too.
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
    accepts_anybody: bool,
    signatures: Signatures,
    opener: Opener,
    sequences: Sequences,
    ends: Ends,
    has_last_values: bool,
    terms: Terms,
    /// The topics on which the file must be complete.
    complete: Option<String>,
    required: Requirements,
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
    /// publisher. One with several outboxes has a span for each, and the others may have sent more
    /// than their spans cover.
    pub proofs: Vec<Proof>,
    /// With [`complete`](Verifier::complete), the numbered facts that no tally lists.
    pub unlisted: u64,
    #[doc(hidden)]
    pub remarks: Vec<Remark>,
}

impl Verifier {
    /// Creates a verifier without group keys. Say whom it accepts, with
    /// [`invited`](Self::invited), [`publishers`](Self::publishers) or
    /// [`any_publisher`](Self::any_publisher).
    pub fn new() -> Self {
        Self::default()
    }

    /// Accepts every publisher that no other call excludes, as `--from open` does. Anybody can then
    /// sign a file that passes, also with a stolen key.
    pub fn any_publisher(mut self) -> Self {
        self.accepts_anybody = true;
        self
    }

    /// Accepts only these publishers. If a [trusted](Self::trust) term says that one of the keys
    /// was stolen, its facts fail from the date of the theft on.
    pub fn publishers(mut self, publishers: impl IntoIterator<Item = NodeId>) -> Self {
        self.terms.refuses_thefts = true;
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

    /// Says that the export began with last values, as one of `sub --last` does. Each sequence may
    /// then start at any number. The file cannot show that itself, because it can equal one that
    /// has lost the start of a run.
    pub fn last(mut self) -> Self {
        self.has_last_values = true;
        self
    }

    /// Requires [tallies](tidings::tally) which prove that the file has every fact on the topics of
    /// `filter`. Each publisher that is [listed](Self::publishers), has tallies, or has facts on
    /// those topics needs a proof from its beginning. The file must hold one realm.
    ///
    /// Also call [`complete_until`](Self::complete_until), and [`require`](Self::require) or
    /// [`publishers`](Self::publishers). Otherwise the check fails with
    /// [`VerifyError::WeakDemand`], because it would miss the newest facts or a whole publisher.
    ///
    /// A fact on those topics that no tally lists is an error, unless its date is within two tally
    /// intervals and five minutes of the end of a proof.
    pub fn complete(mut self, filter: &str) -> Self {
        self.complete = Some(filter.into());
        self
    }

    /// With [`complete`](Self::complete), lets a proof start as late as this. Losses and new
    /// outboxes before this time are then no error.
    pub fn complete_from(mut self, start: WallMs) -> Self {
        self.required.demand.from = Some(start);
        self
    }

    /// With [`complete`](Self::complete), requires each proof to reach this time. A former member
    /// need only have closed shortly before it left, if a term from after this time shows that end.
    pub fn complete_until(mut self, end: WallMs) -> Self {
        self.required.demand.until = Some(end);
        self
    }

    /// Requires a proof of this publisher, even if the file has nothing of it. Without
    /// [`complete`](Self::complete), the file must be complete on all topics.
    pub fn require(mut self, publisher: NodeId) -> Self {
        self.complete.get_or_insert_with(|| "**".into());
        self.required.publishers.insert(publisher);
        self
    }

    /// With [`complete`](Self::complete), accepts that this publisher has given up an outbox, for a
    /// new one or at the end of its membership. A station can hide the last facts of that outbox.
    pub fn new_outbox(mut self, publisher: NodeId) -> Self {
        self.required.new_outboxes.insert(publisher);
        self
    }

    /// Reads `input` to its end. Empty lines, CRLF, byte order marks and UTF-16 with such a mark
    /// are accepted. To check several exports together, [chain](Read::chain) them in any order.
    ///
    /// # Errors
    /// Returns the first invalid line. If all lines are valid, it returns the first fact that the
    /// terms refuse, or else a line that reveals missing numbers. A file without facts is also an
    /// error, unless tallies prove that there were none. An invalid filter fails at line 0, and so
    /// does a verifier that does not know whom to accept.
    pub fn verify(self, input: impl BufRead) -> Result<Report, VerifyError> {
        self.verify_with(BufReader::new(Reader::new(input)), &mut Offline)
    }

    /// Whether completeness is demanded without a time, or without any publisher.
    #[doc(hidden)]
    pub fn has_weak_demand(&self) -> bool {
        let Requirements {
            demand, publishers, ..
        } = &self.required;
        let mut named = self.publishers.iter().flatten().chain(publishers);
        self.complete.is_some() && (demand.until.is_none() || named.next().is_none())
    }

    /// Like [`verify`](Self::verify), for UTF-8, with further keys and terms from `lookups`.
    #[doc(hidden)]
    pub fn verify_with<L: Lookups>(
        mut self,
        mut input: impl BufRead,
        lookups: &mut L,
    ) -> Result<Report, L::Error> {
        if !self.accepts_anybody && self.publishers.is_none() && !self.terms.are_required {
            let why = "the verifier accepts nobody. call invited, publishers or any_publisher";
            return Err(VerifyError::at(0, why).into());
        }
        if let Some(filter) = &self.complete {
            // It would match nothing, and so prove anything.
            tidings::topic::check_filter(filter)
                .map_err(|fault| VerifyError::at(0, format!("the filter is invalid ({fault})")))?;
            let trusted = Vec::from_iter(self.terms.realm_keys.keys().copied());
            self.proofs = Some(Proofs::new(filter, &trusted));
        }
        if self.has_weak_demand() {
            return Err(VerifyError::WeakDemand.into());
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
        self.finish(lookups)
    }

    /// Runs the checks that need all lines.
    fn finish<L: Lookups>(mut self, lookups: &mut L) -> Result<Report, L::Error> {
        let (mut report, mut required) = (self.report, self.required);
        if report.facts == 0 && self.proofs.as_ref().is_none_or(Proofs::is_empty) {
            return Err(VerifyError::NoFacts.into());
        }
        if let Some(realm) = self.proofs.as_ref().and_then(|proofs| proofs.realm) {
            required.publishers.extend(self.publishers.iter().flatten());
            for publisher in &required.publishers {
                self.terms.add_required(realm, *publisher)?;
            }
        }
        report.terms = self.terms.finish(lookups)?;
        report.remarks.extend(self.terms.thefts());
        let faults = match self.proofs {
            Some(proofs) => {
                proofs.finish(&required, &mut self.sequences, &self.terms, &mut report)?
            }
            None => Faults::default(),
        };
        if let Some(hole) = self.sequences.first_hole() {
            return Err(hole.into_error(&self.terms).into());
        }
        if faults.first.is_empty() {
            let end = self.ends.first_missing(&self.sequences);
            let end = end.map_err(VerifyError::TemporaryFile)?;
            let start = self.sequences.first_lost_start(required.demand);
            let start = start.filter(|_| !self.has_last_values);
            if let Some(missing) = end.or(start) {
                return Err(missing.into_error(&self.terms).into());
            }
            report.ranges = self.sequences.ranges();
            return Ok(report);
        }
        Err(L::Error::from(VerifyError::Incomplete {
            losses: faults.first.iter().map(Fault::to_notice).collect(),
            proofs: report.proofs,
            findings: Box::new(Findings {
                faults: faults.first,
                omitted: faults.omitted,
                remarks: report.remarks,
                terms: self.terms.active_terms().cloned().collect(),
            }),
        }))
    }

    fn check_line<L: Lookups>(
        &mut self,
        number: u64,
        text: &[u8],
        lookups: &mut L,
    ) -> Result<(), L::Error> {
        let invalid = |why: String| VerifyError::at(number, why);
        // Joined files can have a byte order mark on any line.
        let text = line_without_mark(text);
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
            proofs.check_realm(number, publication.realm)?;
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

    /// If completeness is required, a tally needs a publisher that is accepted, as a fact does.
    /// Otherwise it concerns only its signer's facts, and an export has the tallies of everybody.
    fn check_tally(&mut self, number: u64, line: &Line, signed: &[u8]) -> Result<(), VerifyError> {
        let invalid = |why: String| VerifyError::at(number, why);
        let (tally, _) = self.signatures.check(signed).map_err(invalid)?;
        let mut expected = Vec::new();
        let mut object = Object::new(&mut expected);
        fact::put_tally(&mut object, tally.publisher);
        object.end();
        line.compare(&Line::parse(&expected).map_err(invalid)?)
            .map_err(invalid)?;
        let signed = Signed::of(&tally)
            .ok_or_else(|| VerifyError::at(number, "its signed bytes are no valid tally"))?;
        let added = self.ends.add(number, tally.realm, &signed);
        added.map_err(VerifyError::TemporaryFile)?;
        if self.proofs.is_none() {
            return Ok(());
        }
        self.check_publisher(tally.publisher).map_err(invalid)?;
        self.terms.add_fact(number, &tally)?;
        let mut proofs = self.proofs.iter_mut();
        proofs.try_for_each(|proofs| proofs.add_tally(number, tally.realm, &signed))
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
