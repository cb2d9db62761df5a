//! Creates, reads and extends the file of secrets from which a distributor (key server) derives the
//! keys that seal (encrypt) messages. A *rekey* adds a secret. A second file, the *marker*, makes a
//! lost or outdated file an error, so that the distributor does not start with the wrong keys.
//!
//! Each line is one secret, the newest first. A comment is a line that starts with `#`, and has no
//! secret.
//!
//! ```text
//! tidings-secret-v1 ROTATION FROM SECRET CHECKSUM
//! ```
//!
//! `FROM` is `start`, or the UTC time from which the line seals. The checksum is the first four
//! bytes of a SHA-256 over the secret, the rotation and that time. Both times enter it as 8 bytes
//! of big-endian milliseconds, and `start` as 0. The secret and the checksum are in hex.
//!
//! Below its comment, the marker has the checksum of each line that the file has had, the newest
//! first. A file that begins with any of those but the first is from before a rekey.
//!
//! The file is `KEYFILE.secret`, and the marker is `KEYFILE.derived`. The file holds up to 256
//! lines. The rotation of each line replaces the distributor's own setting. An operator can make
//! these changes by hand:
//!
//! - To make old facts unreadable, delete their line from the file and from its backups.
//! - To withdraw a rekey, delete the first line and the marker.
//! - To go back to random keys, move both files away. Facts under derived keys then stay sealed.

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use sha2::{Digest, Sha256};
use tidings::WallMs;
use tidings::distributor::DistributorSecret;
use tidings_store::{StateFile, StateFileError, StateFileLock};
use zeroize::Zeroizing;

use crate::formats::secret::{hex, random_seed, read_secret, replace, unhex};
use crate::formats::{FileError, parse, textfile, times};

const HEAD: &str = "tidings-secret-v1";
const MAX_BYTES: u64 = 256 << 10;
/// The most checksums in a marker.
const MAX_MARKED: usize = 4 * DistributorSecret::MAX;
const LOCK_TIMEOUT: Duration = Duration::from_secs(10);
const MARKER_TEXT: &str = "\
# This distributor derives its keys. It does not start without the .secret file beside this one.
";

/// A distributor's secrets on disk, as in `tidings distributor run --derive-keys`.
///
/// The file is `KEYFILE.secret`. On Unix it has mode 0600. It yields every past and future key of
/// the organisation's groups. The marker `KEYFILE.derived` turns its loss into an error, and
/// also its replacement by a copy from before a rekey.
#[derive(Clone, Debug)]
pub struct SecretFile {
    key_file: PathBuf,
    path: PathBuf,
    marker: PathBuf,
}

impl SecretFile {
    /// Names the files beside a distributor's key file. They need not exist.
    pub fn beside(key_file: impl AsRef<Path>) -> Self {
        let key_file = key_file.as_ref();
        Self {
            key_file: key_file.to_owned(),
            path: key_file.with_added_extension("secret"),
            marker: key_file.with_added_extension("derived"),
        }
    }

    /// The paths of the file and of its marker.
    pub fn paths(&self) -> [&Path; 2] {
        [&self.path, &self.marker]
    }

    /// Reads the secrets for `DistributorConfig::secrets`. There are none if neither file exists.
    ///
    /// # Errors
    /// The file is damaged or older than its marker, or only the marker exists. On Unix, other
    /// users must not have access.
    pub fn load(&self) -> Result<Vec<DistributorSecret>, FileError> {
        self.read()?
            .map_or(Ok(Vec::new()), |text| self.parse(&text))
    }

    /// Creates the file and its marker, unless they exist. Returns whether the secret is new. Its
    /// keys change every `rotation`, from 1 minute to 24 hours. The marker takes note of a file
    /// that was rekeyed elsewhere.
    ///
    /// # Errors
    /// As for [`load`](Self::load), or the rotation is invalid, or a file cannot be written. A
    /// missing secret that has a marker is never replaced.
    pub fn create(&self, rotation: Duration) -> Result<bool, FileError> {
        // A folder that has both files may be read-only.
        if exists(&self.marker) {
            self.load()?;
            if self.read()?.is_some_and(|text| !self.has_marked(&text)) {
                self.lock().and_then(|_lock| self.mark()).ok();
            }
            return Ok(false);
        }
        let _lock = self.lock()?;
        let is_new = self.load()?.is_empty();
        if is_new {
            self.write(&self.new_line(rotation, WallMs::new(0))?)?;
        }
        self.mark().map(|()| is_new)
    }

    /// Puts a new secret first. It seals the periods that begin at `from` or later, and at once
    /// without that. `rotation` defaults to that of the previous first secret.
    ///
    /// # Errors
    /// As for [`create`](Self::create), or there is no file, or it is full.
    pub fn rekey(&self, rotation: Option<Duration>, from: Option<WallMs>) -> Result<(), FileError> {
        let _lock = self.lock()?;
        let none = "no such file. name the key file of a distributor that derives its keys. --derive-keys starts that";
        let text = self.read()?.ok_or_else(|| unusable(&self.path, none))?;
        let secrets = self.parse(&text)?;
        let Some(first) = secrets
            .first()
            .filter(|_| secrets.len() < DistributorSecret::MAX)
        else {
            let why =
                "it is full. delete its last lines, once nobody needs the facts that they sealed";
            return Err(unusable(&self.path, why));
        };
        let from = from.unwrap_or(WallMs::new(0));
        let line = self.new_line(rotation.unwrap_or_else(|| first.rotation()), from)?;
        self.write(&Zeroizing::new([line.as_str(), &text].concat()))?;
        // The rekey is in effect, and the next start repeats this.
        self.mark().ok();
        Ok(())
    }

    /// Returns `None` if the distributor has never had a secret.
    fn read(&self) -> Result<Option<Zeroizing<String>>, FileError> {
        // A rekey writes the marker last, so a file that is read after it is not older.
        let marked = self.marked();
        let text = match (exists(&self.path), exists(&self.marker)) {
            (true, _) => read_secret(
                &self.path,
                "secret",
                "distributor run --derive-keys",
                MAX_BYTES,
            )?,
            (false, true) => return Err(self.damaged("it is missing")),
            (false, false) => return Ok(None),
        };
        let place = |first| marked.iter().position(|sum| *sum == first);
        if let Some(1..) = checksums(&text).next().and_then(place) {
            // Damage can also hide the first line.
            self.parse(&text)?;
            let why = format!(
                "it is from before the last rekey. copy it from a later backup. if there is none, move {} away, and rekey; facts since that rekey then stay sealed",
                self.marker.display(),
            );
            return Err(unusable(&self.path, why));
        }
        Ok(Some(text))
    }

    /// The checksums in the marker. One that cannot be read only says that there is a secret.
    fn marked(&self) -> Vec<String> {
        let text = textfile::read(&self.marker, MAX_BYTES).unwrap_or_default();
        let sums = text.lines().map(str::trim).filter(|line| line.len() == 8);
        sums.map(str::to_owned).collect()
    }

    fn has_marked(&self, text: &str) -> bool {
        self.marked().into_iter().next() == checksums(text).next()
    }

    /// Puts the file's lines first in the marker. The caller holds the lock.
    fn mark(&self) -> Result<(), FileError> {
        let mut sums = Vec::from_iter(checksums(&self.read()?.unwrap_or_default()));
        let mut earlier = self.marked();
        earlier.retain(|sum| !sums.contains(sum));
        sums.append(&mut earlier);
        sums.truncate(MAX_MARKED);
        let text = format!("{MARKER_TEXT}{}\n", sums.join("\n"));
        let marked = StateFile::new(&self.marker).and_then(|file| file.replace(text.as_bytes()));
        marked.map_err(|error| unusable(&self.marker, error))
    }

    fn parse(&self, text: &str) -> Result<Vec<DistributorSecret>, FileError> {
        let mut secrets = Vec::new();
        for (line, number) in text.lines().zip(1..) {
            // One bad byte must not turn a secret into a comment.
            let is_comment = line.trim_start().starts_with('#') && !line.contains(&HEAD[1..]);
            if !is_comment && !line.trim().is_empty() {
                // The error omits the line, which may hold most of a secret.
                let why = || format!("line {number} is damaged, or from a newer release");
                secrets.push(parse_line(line).ok_or_else(|| self.damaged(&why()))?);
            }
        }
        match secrets.len() {
            0 => Err(self.damaged("it has no secret")),
            1..=DistributorSecret::MAX => Ok(secrets),
            _ => Err(self.damaged("it has too many lines")),
        }
    }

    fn new_line(&self, rotation: Duration, from: WallMs) -> Result<Zeroizing<String>, FileError> {
        let secret = random_seed()?;
        let start = match from.as_millis() {
            0 => "start".to_owned(),
            millis => times::utc(millis),
        };
        let (digits, sum) = (hex(&*secret), checksum(&secret, rotation, from));
        let fields = [HEAD, &parse::in_one_unit(rotation), &start, &digits, &sum];
        let line = Zeroizing::new(fields.join(" "));
        let why =
            "the rotation must be 1m to 24h, and the time before the year 10000. correct them";
        parse_line(&line).ok_or_else(|| unusable(&self.path, why))?;
        Ok(Zeroizing::new([line.as_str(), "\n"].concat()))
    }

    fn write(&self, text: &str) -> Result<(), FileError> {
        // The path may be a link to another volume.
        let path = std::fs::canonicalize(&self.path).unwrap_or_else(|_| self.path.clone());
        replace(&path, &path.with_added_extension("new"), "secret", text)?;
        // Root may do this for a service. Anyone else has no right to, and owns the key anyway.
        StateFile::copy_owner(&self.key_file, &path).ok();
        Ok(())
    }

    fn lock(&self) -> Result<StateFileLock, FileError> {
        let lock = StateFile::new(&self.path).and_then(|file| file.lock(LOCK_TIMEOUT));
        lock.map_err(|error: StateFileError| unusable(&self.path, error))
    }

    fn damaged(&self, why: &str) -> FileError {
        let next = format!(
            "copy it from any backup since the last rekey. if there is none, move it and {} away, and start with --derive-keys; earlier facts then stay sealed",
            self.marker.display(),
        );
        unusable(&self.path, format_args!("{why}. {next}"))
    }
}

/// The checksum of each intact line.
fn checksums(text: &str) -> impl Iterator<Item = String> {
    let lines = text.lines().filter(|line| parse_line(line).is_some());
    lines.filter_map(|line| Some(line.split_whitespace().last()?.to_ascii_lowercase()))
}

fn parse_line(line: &str) -> Option<DistributorSecret> {
    let fields = Vec::from_iter(line.split_whitespace().take(6));
    let [HEAD, rotation, from, secret, sum] = fields[..] else {
        return None;
    };
    let from = match from {
        "start" => Duration::ZERO,
        time => humantime::parse_rfc3339(time)
            .ok()?
            .duration_since(UNIX_EPOCH)
            .ok()?,
    };
    let from = WallMs::new(from.as_millis().try_into().ok()?);
    let (rotation, secret) = (parse::duration(rotation).ok()?, unhex(secret)?);
    let line = DistributorSecret::new(&secret, rotation)
        .ok()?
        .seals_from(from);
    sum.eq_ignore_ascii_case(&checksum(&secret, rotation, from))
        .then_some(line)
}

fn checksum(secret: &[u8; 32], rotation: Duration, from: WallMs) -> Zeroizing<String> {
    let hash = Sha256::new_with_prefix(secret)
        .chain_update((rotation.as_millis() as u64).to_be_bytes())
        .chain_update(from.as_millis().to_be_bytes());
    hex(&hash.finalize()[..4])
}

/// A file that cannot be reached counts, as does a broken link, so that its use fails.
fn exists(path: &Path) -> bool {
    !path
        .symlink_metadata()
        .is_err_and(|error| error.kind() == std::io::ErrorKind::NotFound)
}

fn unusable(file: &Path, why: impl Display) -> FileError {
    FileError::new(format!("cannot use {}: {why}", file.display()))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const ROTATION: Duration = Duration::from_secs(900);

    fn created() -> (tempfile::TempDir, SecretFile) {
        let folder = tempfile::tempdir().unwrap();
        let file = SecretFile::beside(folder.path().join("d.key"));
        assert_eq!(file.load().unwrap(), []);
        assert!(file.create(ROTATION).unwrap());
        (folder, file)
    }

    #[test]
    fn a_secret_is_never_replaced() {
        let (_folder, file) = created();
        let first = file.load().unwrap();
        // A kill between the two writes leaves no marker.
        fs::remove_file(&file.marker).unwrap();
        assert!(!file.create(ROTATION).unwrap());
        assert_eq!(file.load().unwrap(), first);
        fs::remove_file(&file.path).unwrap();
        for error in [file.create(ROTATION).map(drop), file.rekey(None, None)] {
            assert!(error.unwrap_err().to_string().contains("any backup"));
        }
        assert!(!file.path.exists());
    }

    #[test]
    fn a_rekey_keeps_the_earlier_lines_and_their_rotation() {
        let (_folder, file) = created();
        let (first, hour) = (file.load().unwrap(), 4 * ROTATION);
        file.rekey(Some(hour), Some(WallMs::new(1_800_000_000_123)))
            .unwrap();
        file.rekey(None, None).unwrap();
        assert!(file.rekey(Some(ROTATION / 30), None).is_err());
        let all = file.load().unwrap();
        assert_eq!(all[2..], first);
        assert_eq!([all[0].rotation(), all[1].rotation()], [hour; 2]);
        assert_eq!(
            all[1],
            all[1].clone().seals_from(WallMs::new(1_800_000_000_123))
        );
    }

    #[test]
    fn only_a_file_from_before_a_rekey_is_older_than_its_marker() {
        let ((_folder, file), (_other, elsewhere)) = (created(), created());
        let text = |of: &SecretFile| fs::read_to_string(&of.path).unwrap();
        let is_refused = |text: &str| {
            fs::write(&file.path, text).unwrap();
            let started = file.create(ROTATION);
            started.is_err_and(|error| error.to_string().contains("before the last rekey"))
        };
        let first = text(&file);
        file.rekey(None, None).unwrap();
        let second = text(&file);
        assert!(is_refused(&first) && file.rekey(None, None).is_err());
        assert!(!is_refused(&second.replace(&first, "")));
        assert!(!is_refused(&text(&elsewhere)));
        assert!(is_refused(&second) && is_refused(&first));
        fs::remove_file(&file.marker).unwrap();
        assert!(!is_refused(&first));
    }

    #[test]
    fn no_changed_byte_yields_another_secret_or_shows_one() {
        let (_folder, file) = created();
        file.rekey(None, Some(WallMs::new(1_800_000_000_000)))
            .unwrap();
        let (text, secrets) = (
            fs::read_to_string(&file.path).unwrap(),
            file.load().unwrap(),
        );
        for (at, other) in (0..text.len()).flat_map(|at| ["1", "x", " ", "#"].map(|to| (at, to))) {
            let mut changed = text.clone();
            changed.replace_range(at..=at, other);
            match file.parse(&changed) {
                Ok(read) => assert_eq!(read, secrets, "{other:?} at {at}"),
                Err(error) => {
                    let error = error.to_string();
                    let mut long = text.split(' ').filter(|field| field.len() == 64);
                    assert!(!long.any(|secret| error.contains(&secret[..16])), "{error}");
                }
            }
        }
    }
}
