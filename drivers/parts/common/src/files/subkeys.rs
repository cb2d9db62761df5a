//! Reads and writes the file of `tidings verify --save-keys`. It holds the subkeys that decrypt an
//! export of signed messages, so that a later check needs no key server.
//!
//! A subkey decrypts what one publisher has sealed (encrypted) in one key period, the time between
//! two rotations of the key. The file is text:
//!
//! ```text
//! tidings-subkeys-v1
//! group REALM POLICY "PREFIX"
//! key KEYID PUBLISHER SUBKEY
//! sha256 DIGEST
//! #term CONFIRMED SIGNED DIGEST
//! ```
//!
//! Each `key` belongs to the `group` above it. The prefix is a JSON string, and the other values
//! but the policy are hex. The digest covers the lines before it, as they were written. Spaces
//! between words, empty lines and comments that start with `#` do not count.
//!
//! A `#term` is the signed record of when a former member belonged to the realm, with the Unix
//! milliseconds at which the stations had no newer one. Releases before 0.1.6 take it for a
//! comment, so it has its own digest of both values.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::Duration;

use sha2::{Digest, Sha256};
use tidings::code::SealPolicy;
use tidings::crypto::{Profile, Subkey};
use tidings::record::{Record, RecordKey};
use tidings::{NodeId, RealmId, WallMs};
use tidings_store::StateFile;
use zeroize::Zeroizing;

use crate::formats::FileError;
use crate::formats::secret::{hex, read_secret, replace, unhex};
use crate::node::shared_keys::covers;

/// The first line, without its version.
const HEAD: &str = "tidings-subkeys-v";
const COMMENT: &str =
    "# Anyone with this file can read what these publishers sealed in these periods.";
const TERM: &str = "#term";
const MAX_KEYS: usize = 1 << 20;
/// The length of a key's line.
const KEY_BYTES: usize = 151;
/// The most signed bytes of all terms.
const MAX_TERM_BYTES: usize = 32 << 20;
const MAX_BYTES: u64 = 256 << 20;
/// How long to wait for another run that is saving to the same file.
const LOCK_TIMEOUT: Duration = Duration::from_secs(30);

/// The id of a key period, and a publisher.
pub(crate) type SubkeyId = ([u8; 8], NodeId);

/// Groups by their realm and prefix, each with its seal policy and any number of subkeys.
#[derive(Debug, Default)]
pub(crate) struct Subkeys {
    groups: BTreeMap<(RealmId, String), Group>,
    count: usize,
    /// Each term has the time at which it was confirmed.
    terms: BTreeMap<RecordKey, (Record, WallMs)>,
    term_bytes: usize,
}

#[derive(Debug)]
struct Group {
    policy: SealPolicy,
    keys: BTreeMap<SubkeyId, Subkey>,
}

impl Subkeys {
    /// Adds a group. One that is already there keeps its policy.
    pub(crate) fn add_group(&mut self, realm: RealmId, prefix: &str, policy: SealPolicy) {
        let (group, keys) = (self.groups.entry((realm, prefix.into())), BTreeMap::new());
        group.or_insert(Group { policy, keys });
    }

    /// Like [`add_group`](Self::add_group), but the stricter of two policies stays.
    pub(crate) fn add_or_tighten(&mut self, realm: RealmId, prefix: &str, policy: SealPolicy) {
        self.add_group(realm, prefix, policy);
        let group = self.groups.entry((realm, prefix.into()));
        group.and_modify(|group| group.policy = group.policy.max(policy));
    }

    /// Adds the groups of `other` without their keys.
    pub(crate) fn add_groups_of(&mut self, other: &Self) {
        for ((realm, prefix), group) in &other.groups {
            self.add_group(*realm, prefix, group.policy);
        }
    }

    /// The policy of the group with the longest prefix that covers a topic.
    pub(crate) fn policy(&self, realm: RealmId, topic: &str) -> Option<SealPolicy> {
        Some(self.covering(realm, topic).next()?.1.policy)
    }

    pub(crate) fn get(&self, realm: RealmId, topic: &str, id: &SubkeyId) -> Option<&Subkey> {
        let mut groups = self.covering(realm, topic);
        groups.find_map(|(_, group)| group.keys.get(id))
    }

    /// The groups that cover a topic, from the longest prefix to the shortest.
    fn covering(
        &self,
        realm: RealmId,
        topic: &str,
    ) -> impl Iterator<Item = (&(RealmId, String), &Group)> {
        let groups = self.groups.iter().rev();
        groups.filter(move |((own, prefix), _)| *own == realm && covers(prefix, topic))
    }

    /// Adds a key to the group with the longest prefix that covers a topic.
    pub(crate) fn insert(
        &mut self,
        (realm, topic): (RealmId, &str),
        id: SubkeyId,
        subkey: Subkey,
    ) -> Result<(), &'static str> {
        let name = self
            .covering(realm, topic)
            .next()
            .map(|(name, _)| name.clone());
        let group = name.and_then(|name| self.groups.get_mut(&name));
        let keys = &mut group.ok_or("a key belongs to no group")?.keys;
        match keys.get(&id) {
            Some(held) if held.bytes() == subkey.bytes() => Ok(()),
            Some(_) => Err("two keys have the same id. save each export's keys in its own file"),
            None if self.count == MAX_KEYS => {
                Err("they are over a million. verify the export in parts, with a file for each")
            }
            None => {
                keys.insert(id, subkey);
                self.count += 1;
                Ok(())
            }
        }
    }

    /// Adds a term. Of two for one member, the newer one stays, with its later confirmation.
    pub(crate) fn add_term(&mut self, term: Record, confirmed: WallMs) -> Result<(), &'static str> {
        let held = self.terms.get(&term.key());
        if held.is_some_and(|(held, at)| {
            held.supersedes(&term) || !term.supersedes(held) && confirmed <= *at
        }) {
            return Ok(());
        }
        let freed = held.map_or(0, |(held, _)| held.as_bytes().len());
        let bytes = self.term_bytes - freed + term.as_bytes().len();
        if bytes > MAX_TERM_BYTES {
            return Err("there are too many former members. use a new file for further exports");
        }
        self.term_bytes = bytes;
        self.terms.insert(term.key(), (term, confirmed));
        Ok(())
    }

    pub(crate) fn term(&self, key: &RecordKey) -> Option<&(Record, WallMs)> {
        self.terms.get(key)
    }

    /// The number of keys.
    pub(crate) fn len(&self) -> usize {
        self.count
    }

    /// Whether a file begins like one of these. [`load`](Self::load) checks the rest.
    pub(crate) fn is_in(file: &Path) -> bool {
        let mut start = Zeroizing::new(Vec::with_capacity(1024));
        // Opening a FIFO would block until it has a writer.
        file.is_file()
            && File::open(file).is_ok_and(|file| file.take(512).read_to_end(&mut start).is_ok())
            && Zeroizing::new(tidings_text::decode_lossy(&start).0.into_owned()).contains(HEAD)
    }

    pub(crate) fn load(file: &Path) -> Result<Self, FileError> {
        let text = read_secret(file, "keys", "verify --save-keys", MAX_BYTES)?;
        Self::parse(&text).map_err(|why| {
            FileError::new(format!("cannot use keys file {}: {why}", file.display()))
        })
    }

    /// No error quotes the text.
    fn parse(text: &str) -> Result<Self, String> {
        const RESTORE: &str = "restore the file, or save the keys again in a new one";
        let lines = text.lines().flat_map(|line| line.split('\r'));
        let lines = lines.map(str::trim).zip(1u64..);
        let terms = lines.clone();
        let mut lines = lines.filter(|(line, _)| !line.is_empty() && !line.starts_with('#'));
        match lines.next().and_then(|(line, _)| line.strip_prefix(HEAD)) {
            Some("1") => {}
            Some(version) if version.parse::<u16>().is_ok() => {
                return Err("a later release wrote it. verify with that".into());
            }
            _ => return Err(format!("its first line is damaged. {RESTORE}")),
        }
        let (mut keys, mut group) = (Self::default(), None);
        let damaged = |number| format!("line {number} is damaged. {RESTORE}");
        for (line, number) in terms {
            if let Some((TERM, values)) = first_word(line) {
                keys.read_term(values).ok_or_else(|| damaged(number))?;
            }
        }
        while let Some((line, number)) = lines.next() {
            if let Some(("sha256", digest)) = first_word(line) {
                return match lines.next() {
                    Some((_, number)) => Err(format!(
                        "line {number} follows the checksum. files of keys cannot be joined; name one file in several runs of --save-keys"
                    )),
                    None if hex(&Sha256::digest(&*keys.body())).eq_ignore_ascii_case(digest) => {
                        Ok(keys)
                    }
                    None => Err(format!("its checksum is wrong. {RESTORE}")),
                };
            }
            let read = keys.read_line(line, &mut group);
            read.ok_or_else(|| damaged(number))?;
        }
        Err(format!("its end is missing. {RESTORE}"))
    }

    /// `group` is that of the last line with one.
    fn read_line(&mut self, line: &str, group: &mut Option<(RealmId, String)>) -> Option<()> {
        let (kind, rest) = first_word(line)?;
        let (first, rest) = first_word(rest)?;
        let (second, third) = first_word(rest)?;
        match kind {
            "group" => {
                let (realm, prefix) = (RealmId::new(*unhex(first)?), serde_json::from_str(third));
                let (realm, prefix) = group.insert((realm, prefix.ok()?));
                self.add_group(*realm, prefix, SealPolicy::from_text(second)?);
                Some(())
            }
            "key" => {
                let id = u64::from_str_radix(first, 16).ok()?.to_be_bytes();
                let id = (id, NodeId::new(*unhex(second)?));
                let (realm, prefix) = group.as_ref()?;
                let subkey = Subkey::from_bytes(&*unhex(third)?);
                self.insert((*realm, prefix), id, subkey).ok()
            }
            _ => None,
        }
    }

    fn read_term(&mut self, values: &str) -> Option<()> {
        let (confirmed, rest) = first_word(values)?;
        let (signed, digest) = first_word(rest)?;
        let signed = base16ct::mixed::decode_vec(signed).ok()?;
        let term = Record::verify(Profile::ED25519, &signed).ok()?;
        let confirmed = WallMs::new(confirmed.parse().ok()?);
        (*unhex(digest)? == term_digest(&term, confirmed)).then_some(())?;
        self.add_term(term, confirmed).ok()
    }

    /// The lines that the checksum covers.
    fn body(&self) -> Zeroizing<String> {
        let heads = self.groups.iter().map(|((realm, prefix), group)| {
            let prefix = serde_json::Value::from(prefix.as_str());
            format!("group {realm} {} {prefix}\n", group.policy.text())
        });
        let heads = Vec::from_iter(heads);
        // A text that grows would leave copies behind.
        let length = heads.iter().map(String::len).sum::<usize>() + self.count * KEY_BYTES;
        let mut text = Zeroizing::new(String::with_capacity(length + HEAD.len() + 2));
        text.extend([HEAD, "1\n"]);
        for (head, group) in heads.iter().zip(self.groups.values()) {
            text.push_str(head);
            for ((id, publisher), subkey) in &group.keys {
                let [id, publisher, subkey] =
                    [id, &publisher.as_bytes()[..], subkey.bytes()].map(hex);
                text.extend(["key ", &id, " ", &publisher, " ", &subkey, "\n"]);
            }
        }
        text
    }

    fn text(&self) -> Zeroizing<String> {
        let body = self.body();
        let digest = hex(&Sha256::digest(&*body));
        let terms = String::from_iter(self.terms.values().map(|(term, confirmed)| {
            let [signed, digest] = [term.as_bytes(), &term_digest(term, *confirmed)].map(hex);
            format!("{TERM} {} {} {}\n", confirmed.as_millis(), *signed, *digest)
        }));
        Zeroizing::new([COMMENT, "\n", &body, "sha256 ", &digest, "\n", &terms].concat())
    }

    /// Checks that [`save`](Self::save) could write to `file`.
    pub(crate) fn check_destination(file: &Path) -> Result<(), FileError> {
        with_destination(file, |_, _| Ok(()))
    }

    /// Adds these keys to those in `file`, which may be missing. Those may be the last copies that
    /// open another export. Of two policies for a group, the stricter one stays.
    pub(crate) fn save(self, file: &Path) -> Result<(), FileError> {
        with_destination(file, |path, mut all| {
            for ((realm, prefix), Group { policy, keys }) in self.groups {
                all.add_or_tighten(realm, &prefix, policy);
                for (id, subkey) in keys {
                    let added = all.insert((realm, &prefix), id, subkey);
                    added.map_err(|why| unsaved(file, why))?;
                }
            }
            for (term, confirmed) in self.terms.into_values() {
                let added = all.add_term(term, confirmed);
                added.map_err(|why| unsaved(file, why))?;
            }
            let temporary = path.with_added_extension("tidings-new");
            let saved = replace(&path, &temporary, "keys", &all.text());
            saved.inspect_err(|_| drop(fs::remove_file(&temporary)))
        })
    }
}

/// Locks `file`, and passes on the path behind its links and the keys that it has.
fn with_destination(
    file: &Path,
    write: impl FnOnce(PathBuf, Subkeys) -> Result<(), FileError>,
) -> Result<(), FileError> {
    crate::secrets::check(&file.to_string_lossy()).map_err(FileError::new)?;
    // An empty file, as from `mktemp`, holds nothing that could be lost.
    let is_used = || fs::metadata(file).is_ok_and(|found| found.len() > 0);
    if is_used() && !Subkeys::is_in(file) {
        let why = "it exists, and is no file of saved keys. choose another name";
        return Err(unsaved(file, why));
    }
    let lock = StateFile::new(file).and_then(|file| file.lock(LOCK_TIMEOUT));
    let _lock = lock.map_err(|error| unsaved(file, error))?;
    let held = is_used().then(|| Subkeys::load(file)).transpose()?;
    let path = fs::canonicalize(file).unwrap_or_else(|_| file.to_owned());
    write(path, held.unwrap_or_default())
}

pub(crate) fn unsaved(file: &Path, why: impl std::fmt::Display) -> FileError {
    FileError::new(format!("cannot save the keys in {}: {why}", file.display()))
}

fn term_digest(term: &Record, confirmed: WallMs) -> [u8; 32] {
    let digest = Sha256::new_with_prefix(confirmed.as_millis().to_be_bytes());
    digest.chain_update(term.as_bytes()).finalize().into()
}

fn first_word(text: &str) -> Option<(&str, &str)> {
    let (word, rest) = text.split_once(char::is_whitespace)?;
    Some((word, rest.trim_start()))
}
