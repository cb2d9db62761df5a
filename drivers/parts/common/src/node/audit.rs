//! Checks that exported messages are authentic and that none is missing among them.
//! `tidings verify` and the language packages all run this check.
//!
//! A [`Verifier`] judges the lines. This module gives it keys from files and from a distributor
//! (key server), and the current terms from the stations. Its calls block.
//!
//! An *export* is a file of signed facts (received messages), one per line, and a *term* is the
//! record of when a publisher was a member. `Audit::new` reads the key files, the caller starts a
//! node if `settings` asks for one, and `run` reads the export. A key that cannot be fetched ends
//! the check with an error that does not blame the file. So does a failed lookup of terms if only
//! invited publishers are accepted, while otherwise the report gets a remark. Keys are saved only
//! if the export passes.

mod files;
mod remote;
mod text;

use std::fmt;
use std::io::{self, BufRead};
use std::path::{Path, PathBuf};
use std::time::Duration;

use tidings::code::{SealPolicy, UnopenedReason};
use tidings::crypto::{SEAL_SCHEME, Subkey};
use tidings::record::{Record, RecordError, RecordKey};
use tidings::tally::Demand;
use tidings::wire::Publication;
use tidings::{KeyId, NodeId, RealmId, Sources, WallMs, topic};
use tidings_json::internal::Remark;
use tidings_json::{Lookups, Report, Verifier, VerifyError};

pub use self::files::Files;
use self::remote::{PulledGroup, Remote};
pub use self::text::{Names, named};
use super::Driver;
use crate::files::subkeys::{Subkeys, unsaved};
use crate::files::{FileError, NodeConfig, load_group_keys};
use crate::{NodeError, NodeSettings, StaticResolver};

/// What to check an export against.
#[derive(Debug)]
pub struct Options {
    /// `Open`, `Nodes` or `Invited`. Any other source accepts nobody.
    pub sources: Sources,
    /// These realm keys replace those of `config`.
    pub trust: Vec<(RealmId, KeyId)>,
    /// The member that asks the stations and the distributor.
    pub config: Option<NodeConfig>,
    /// A file of group keys or of saved keys. It replaces that of `config`.
    pub keys: Option<PathBuf>,
    /// The file to which a successful check adds the subkeys that it has used, and the terms of
    /// former members.
    pub save_keys: Option<PathBuf>,
    /// How long to wait for a station or a key, if not for 20 s.
    pub wait: Option<Duration>,
    /// The topics on which tallies must prove the file complete, and for which time.
    pub complete: Option<(String, Demand)>,
}

/// The result of a successful check.
#[derive(Debug)]
pub struct Passed {
    pub report: Report,
    /// The publishers whose term the stations lack, so that only the file's term has judged them.
    pub unconfirmed: usize,
    /// The number of subkeys that were saved.
    pub saved: usize,
}

/// Why an export has not passed. Only `Verify` can mean that the file is wrong.
#[derive(Debug)]
#[expect(clippy::exhaustive_enums, reason = "a caller must handle every case")]
pub enum AuditError {
    Verify(VerifyError),
    /// A file cannot be used, no station is connected, or the group's first keys are missing.
    Node(NodeError),
    /// The distributor has not given the key for this line.
    Key(u64, UnopenedReason),
    /// A station is connected, but the lookup of a term has failed.
    Term(RecordError),
}

/// Called at least every few milliseconds during a wait. While terms are fetched, it gets how many
/// are done, and their total. Its error ends the check as a [`VerifyError::Read`].
pub type Watcher<'a> = &'a mut dyn FnMut(Option<(usize, usize)>) -> io::Result<()>;

/// A check whose files have been read.
#[derive(Debug)]
pub struct Audit {
    verifier: Verifier,
    needs_terms: bool,
    config: Option<NodeConfig>,
    group: Option<PulledGroup>,
    keys: Keys,
    wait: Option<Duration>,
}

#[derive(Debug, Default)]
struct Keys {
    /// The subkeys of a file of saved keys.
    loaded: Subkeys,
    /// Every group whose policy is known, with the subkeys to save.
    used: Subkeys,
    destination: Option<PathBuf>,
}

impl Audit {
    /// # Errors
    /// A file cannot be used, or `invited` has no realm key.
    pub fn new(options: Options) -> Result<Self, FileError> {
        let is_online = options.config.is_some();
        let mut config = options.config.unwrap_or_default();
        config.trust.extend(options.trust);
        let needs_terms = matches!(options.sources, Sources::Invited);
        let mut verifier = match options.sources {
            Sources::Open => Verifier::new().any_publisher(),
            Sources::Nodes(nodes) => Verifier::new().publishers(nodes),
            Sources::Invited if config.trust.is_empty() => {
                return Err(FileError::new(
                    "cannot verify: the source invited needs the realm's key. add --trust REALM=KEYID, or --config FILE with node.trust",
                ));
            }
            Sources::Invited => Verifier::new().invited(),
            _ => Verifier::new().publishers([]),
        };
        for (realm, key) in &config.trust {
            verifier = verifier.trust(*realm, *key);
        }
        if let Some((filter, demand)) = options.complete {
            topic::check_filter(&filter).map_err(|fault| {
                FileError::new(format!("cannot verify: the topics are no valid filter ({fault}). write them as in demo/acme/**"))
            })?;
            verifier = verifier.complete(&filter);
            verifier = demand
                .from
                .into_iter()
                .fold(verifier, Verifier::complete_from);
            verifier = demand
                .until
                .into_iter()
                .fold(verifier, Verifier::complete_until);
        }
        let (group, mut keys) = (PulledGroup::of(&config)?, Keys::default());
        if let Some(file) = options.keys.or_else(|| config.keys.clone()) {
            verifier = verifier.keys(keys.load(&file)?);
        } else if let (Some(prefix), None) = (&config.group, &group) {
            return Err(FileError::new(format!(
                "cannot use group {prefix:?}: its keys are missing. add node.grant or node.keys"
            )));
        }
        if let Some(file) = &options.save_keys {
            Subkeys::check_destination(file)?;
        }
        keys.destination = options.save_keys;
        (config.group, config.keys, config.sources) = (None, None, None);
        Ok(Self {
            verifier,
            needs_terms,
            config: is_online.then_some(config),
            group,
            keys,
            wait: options.wait,
        })
    }

    /// Applies [`Verifier::require`] to each of these publishers.
    pub fn require(mut self, publishers: &[NodeId]) -> Self {
        let publishers = publishers.iter().copied();
        self.verifier = publishers.fold(self.verifier, Verifier::require);
        self
    }

    /// Applies [`Verifier::new_outbox`] to each of these publishers.
    pub fn new_outboxes(mut self, publishers: &[NodeId]) -> Self {
        let publishers = publishers.iter().copied();
        self.verifier = publishers.fold(self.verifier, Verifier::new_outbox);
        self
    }

    /// Applies [`Verifier::last`] if the export has last values.
    pub fn last(mut self, has_last_values: bool) -> Self {
        if has_last_values {
            self.verifier = self.verifier.last();
        }
        self
    }

    /// Whether [`run`](Self::run) would fail with [`VerifyError::WeakDemand`]. A caller can then
    /// name its own options, before it waits for the network.
    pub fn has_weak_demand(&self) -> bool {
        self.verifier.has_weak_demand()
    }

    /// The settings of the node that [`run`](Self::run) needs, if it needs one.
    ///
    /// # Errors
    /// The node's key or an address cannot be used.
    pub fn settings(&self) -> Result<Option<NodeSettings>, FileError> {
        self.config.as_ref().map(NodeConfig::subscriber).transpose()
    }

    /// Checks `input`, and then saves the keys. The node must run on other threads.
    ///
    /// # Errors
    /// [`AuditError`]. No keys are saved then.
    pub fn run(
        self,
        input: impl BufRead,
        node: Option<&impl Driver>,
        watcher: Watcher<'_>,
    ) -> Result<Passed, AuditError> {
        let remote = node.map(|node| Remote::new(node, self.group, self.wait, watcher));
        let mut lookups = AuditLookups {
            keys: self.keys,
            remote,
            needs_terms: self.needs_terms,
            are_terms_unknown: false,
            unconfirmed: 0,
        };
        let mut report = self.verifier.verify_with(input, &mut lookups)?;
        if lookups.are_terms_unknown {
            report.remarks.insert(0, Remark::TermsUnknown);
        }
        let (unconfirmed, saved) = (lookups.unconfirmed, lookups.keys.used.len());
        if let Some(file) = &lookups.keys.destination {
            lookups.keys.used.save(file)?;
        }
        Ok(Passed {
            report,
            unconfirmed,
            saved,
        })
    }
}

impl Keys {
    /// Reads either kind of file. Returns the secrets of a group keys file.
    fn load(&mut self, file: &Path) -> Result<StaticResolver, FileError> {
        let mut secrets = StaticResolver::new();
        if Subkeys::is_in(file) {
            self.loaded = Subkeys::load(file)?;
            self.used.add_groups_of(&self.loaded);
            return Ok(secrets);
        }
        for keys in load_group_keys(file)? {
            (self.used).add_group(keys.realm(), keys.prefix(), keys.policy);
            secrets = secrets.group(keys);
        }
        Ok(secrets)
    }

    /// Keeps the term of a former member, so that a later check knows that it had not returned.
    fn keep_if_ended(&mut self, record: &Record, confirmed_at: WallMs) -> Result<(), FileError> {
        let left_at = record.term().and_then(|it| it.left_at(record.issued_at()));
        let Some((file, _)) = self.destination.as_ref().zip(left_at) else {
            return Ok(());
        };
        let added = self.used.add_term(record.clone(), confirmed_at);
        added.map_err(|why| unsaved(file, why))
    }
}

/// Answers the verifier's questions about keys and terms, from the files or else from the network.
struct AuditLookups<'a, N> {
    keys: Keys,
    remote: Option<Remote<'a, N>>,
    /// Whether a failed lookup of the terms ends the check.
    needs_terms: bool,
    are_terms_unknown: bool,
    unconfirmed: usize,
}

impl<N: Driver> AuditLookups<'_, N> {
    /// Joins the distributor's group at the first fact that needs it, which brings its policy.
    fn join(&mut self, realm: RealmId, topic: &str) -> Result<(), AuditError> {
        if let Some(remote) = &mut self.remote
            && let Some((prefix, policy)) = remote.join(realm, topic)?
        {
            self.keys.used.add_or_tighten(realm, &prefix, policy);
        }
        Ok(())
    }
}

impl<N: Driver> Lookups for AuditLookups<'_, N> {
    type Error = AuditError;

    fn subkey(&mut self, line: u64, fact: &Publication<'_>) -> Result<Option<Subkey>, AuditError> {
        let Some((sealed, _)) = fact.sealed() else {
            return Ok(None);
        };
        let id = (*sealed.key_id, fact.publisher);
        if let Some(saved) = self.keys.loaded.get(fact.realm, fact.topic, &id) {
            return Ok(Some(Subkey::from_bytes(saved.bytes())));
        }
        self.join(fact.realm, fact.topic)?;
        let remote = self.remote.as_mut();
        remote.map_or(Ok(None), |remote| remote.subkey(line, id.0, fact))
    }

    fn opened(&mut self, fact: &Publication<'_>, subkey: Subkey) -> Result<(), AuditError> {
        let (Some(file), Some((sealed, _))) = (&self.keys.destination, fact.sealed()) else {
            return Ok(());
        };
        let id = (*sealed.key_id, fact.publisher);
        let added = match sealed.scheme == SEAL_SCHEME {
            true => self.keys.used.insert((fact.realm, fact.topic), id, subkey),
            false => Err("a fact is sealed with AES-GCM. keep the group's keys file instead"),
        };
        Ok(added.map_err(|why| unsaved(file, why))?)
    }

    fn requires_seal(&mut self, realm: RealmId, topic: &str) -> Result<bool, AuditError> {
        self.join(realm, topic)?;
        Ok(self.keys.used.policy(realm, topic) == Some(SealPolicy::Required))
    }

    fn terms(&mut self, keys: &[RecordKey]) -> Result<Vec<Record>, AuditError> {
        let Some(remote) = &mut self.remote else {
            let saved = keys.iter().filter_map(|key| self.keys.loaded.term(key));
            return Ok(saved.map(|(term, _)| term.clone()).collect());
        };
        let asked_at = remote.now();
        match remote.terms(keys) {
            Ok(terms) => {
                let is_current = |term: &&Record| self.confirmed_until(term).is_some();
                let current = Vec::from_iter(terms.iter().filter(is_current));
                if self.needs_terms {
                    self.unconfirmed = keys.len().saturating_sub(current.len());
                }
                for term in current {
                    self.keys.keep_if_ended(term, asked_at)?;
                }
                Ok(terms)
            }
            Err(AuditError::Term(_) | AuditError::Node(_)) if !self.needs_terms => {
                self.are_terms_unknown = true;
                Ok(Vec::new())
            }
            Err(error) => Err(error),
        }
    }

    fn confirmed_until(&self, term: &Record) -> Option<WallMs> {
        match &self.remote {
            Some(remote) => {
                (term.check_time(remote.now()).is_ok()).then_some(WallMs::new(u64::MAX))
            }
            None => Some(self.keys.loaded.term(&term.key())?.1),
        }
    }
}

impl fmt::Display for AuditError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Verify(error) => error.fmt(f),
            Self::Node(error) => error.fmt(f),
            Self::Key(line, reason) => {
                let code = reason.explain();
                let (why, advice) = (code.means, code.advice);
                write!(f, "no key for line {line}: {why} ({reason}). {advice}")
            }
            Self::Term(RecordError::Unanswered) => f.write_str(
                "no station gave the publishers' current terms. stations give them only to members, so check that this node still is one, and try again",
            ),
            Self::Term(error) => write!(f, "the publishers' current terms are unknown: {error}"),
        }
    }
}

impl From<VerifyError> for AuditError {
    fn from(error: VerifyError) -> Self {
        Self::Verify(error)
    }
}

impl From<NodeError> for AuditError {
    fn from(error: NodeError) -> Self {
        Self::Node(error)
    }
}

impl From<FileError> for AuditError {
    fn from(error: FileError) -> Self {
        Self::Node(error.into())
    }
}
