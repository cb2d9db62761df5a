//! Saves a subscription's position in a file, so that the next run can resume where this one has
//! stopped.
//!
//! The file is one JSON object with the realm, the filter and the core's positions in hex.

use std::borrow::Cow;
use std::fmt;
use std::fs::File;
use std::io::{ErrorKind, Read};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use tidings::internal::{Bulk, unwrap_position};
use tidings::{RealmId, Subscribe};
use tidings_store::{StateFile, StateFileError, StateFileLock};

const FORM: &str = "tidings-positions-v1";
/// Enough for the default number of sequences with the longest topics, or for a million usual ones.
const MAX_BYTES: u64 = 256 << 20;
const START_OVER: &str = "name another file, or remove it to start over";

/// Keeps a subscription's checkpoint between runs, in the format of `tidings sub --resume`.
///
/// The file stays locked until the value is dropped. After a crash, it holds the old or the new
/// checkpoint. [`open`](Self::open) and [`save`](Self::save) block until the disk has answered.
#[derive(Debug)]
pub struct CheckpointFile {
    path: PathBuf,
    file: StateFile,
    _lock: StateFileLock,
    realm: RealmId,
    filter: String,
    checkpoint: Option<Bulk<u8>>,
    /// The longest checkpoint that stays in memory after a save.
    max_cached: usize,
}

#[derive(Deserialize, Serialize)]
struct Content<'a> {
    form: String,
    realm: String,
    filter: String,
    #[serde(borrow)]
    positions: Cow<'a, str>,
}

impl CheckpointFile {
    /// Locks and reads the file, which need not exist.
    ///
    /// # Errors
    /// The file is in use, is malformed, belongs to another realm or filter, or cannot be replaced.
    pub fn open(
        path: impl AsRef<Path>,
        realm: RealmId,
        filter: &str,
    ) -> Result<Self, CheckpointFileError> {
        let path = path.as_ref();
        let failed = |error| cannot_save(path, error);
        let file = StateFile::new(path).map_err(failed)?;
        let lock = file.try_lock().map_err(failed)?;
        let checkpoint = read(path, realm, filter)?;
        file.check().map_err(failed)?;
        Ok(Self {
            path: path.to_owned(),
            file,
            _lock: lock,
            realm,
            filter: filter.to_owned(),
            checkpoint: checkpoint.map(Bulk),
            max_cached: usize::MAX,
        })
    }

    /// The stored checkpoint, or `None` if the file does not exist yet.
    pub fn checkpoint(&self) -> Option<&[u8]> {
        self.checkpoint.as_ref().map(|bytes| &bytes[..])
    }

    /// Makes a request continue from the stored checkpoint, if there is one, and enables commits.
    ///
    /// # Errors
    /// The stored bytes are no checkpoint.
    pub fn resume(&self, request: Subscribe) -> Result<Subscribe, CheckpointFileError> {
        match &self.checkpoint {
            Some(checkpoint) => request
                .resume_from(checkpoint)
                .map_err(|_| cannot_resume(&self.path, &malformed(), None)),
            None => Ok(request.committing()),
        }
    }

    /// Replaces the file, unless it holds this checkpoint already.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn save(&mut self, checkpoint: &[u8]) -> Result<(), CheckpointFileError> {
        // The file names its realm and its filter itself, in a form that every release reads.
        let checkpoint = unwrap_position(checkpoint);
        if self.checkpoint() == Some(checkpoint) {
            return Ok(());
        }
        let frame = checkpoint_text(self.realm, &self.filter, &[]);
        if (frame.len() + 2 * checkpoint.len()) as u64 > MAX_BYTES {
            return Err(CheckpointFileError::new(
                None,
                format!(
                    "cannot save positions in {}: they exceed {} MiB. lower the limit resting_lanes",
                    self.path.display(),
                    MAX_BYTES >> 20
                ),
            ));
        }
        let replaced = self
            .file
            .replace_in_parts(text_parts(self.realm, &self.filter, checkpoint));
        replaced.map_err(|error| cannot_save(&self.path, error))?;
        // The old copy goes first, because a large one would add to the peak of memory.
        drop(self.checkpoint.take());
        self.checkpoint = (checkpoint.len() <= self.max_cached).then(|| Bulk(checkpoint.to_vec()));
        Ok(())
    }
}

/// Stops a file from holding a fleet's checkpoint in memory, for an owner that has already resumed.
/// [`CheckpointFile::checkpoint`] then returns `None` for a large one, and every save writes it.
pub fn cache_only_small_checkpoints(file: &mut CheckpointFile) {
    file.max_cached = 2 << 20;
    file.checkpoint.take_if(|it| it.len() > file.max_cached);
}

/// The path with which a file was opened. This function is outside the compatibility promise.
pub fn checkpoint_path(file: &CheckpointFile) -> &Path {
    &file.path
}

/// The content of a checkpoint file.
pub fn checkpoint_text(realm: RealmId, filter: &str, checkpoint: &[u8]) -> String {
    text_parts(realm, filter, checkpoint).collect()
}

/// Produces that content piece by piece, because a fleet's positions take megabytes.
fn text_parts(realm: RealmId, filter: &str, checkpoint: &[u8]) -> impl Iterator<Item = String> {
    let content = Content {
        form: FORM.into(),
        realm: realm.to_string(),
        filter: filter.to_owned(),
        positions: Cow::default(),
    };
    let mut start = serde_json::to_string(&content).expect("strings can be encoded");
    let end = start.split_off(start.len() - r#""}"#.len()) + "\n";
    let digits = checkpoint
        .chunks(32 << 10)
        .map(base16ct::lower::encode_string);
    [start].into_iter().chain(digits).chain([end])
}

fn read(path: &Path, realm: RealmId, filter: &str) -> Result<Option<Vec<u8>>, CheckpointFileError> {
    let invalid = |why: String| cannot_resume(path, &why, None);
    let unreadable = |error: std::io::Error| {
        let why = tidings_store::open_files::describe(&error, "check the path and its permissions");
        cannot_resume(path, &why, Some(error.kind()))
    };
    let file = match File::open(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        opened => opened.map_err(unreadable)?,
    };
    let mut bytes = Bulk::default();
    let length = file.take(MAX_BYTES + 1).read_to_end(&mut bytes);
    if length.map_err(unreadable)? as u64 > MAX_BYTES {
        return Err(invalid(malformed()));
    }
    let text = tidings_text::decode(&bytes);
    let text = text.map_err(|why| invalid(format!("{why}. otherwise {START_OVER}")))?;
    parse_checkpoint(&text, realm, filter)
        .map(Some)
        .map_err(invalid)
}

/// Reads the content of a checkpoint file.
///
/// # Errors
/// It is malformed, or belongs to another realm or filter. The message names the next step.
pub fn parse_checkpoint(text: &str, realm: RealmId, filter: &str) -> Result<Vec<u8>, String> {
    let saved: Content<'_> = match serde_json::from_str(text) {
        Ok(saved) => saved,
        Err(error) if error.is_data() => return Err(malformed()),
        Err(error) => return Err(format!("it is not JSON ({error}). {START_OVER}")),
    };
    if saved.form != FORM {
        return Err(malformed());
    }
    if RealmId::from_hex(&saved.realm) != Ok(realm) || saved.filter != filter {
        let (filter, realm) = (saved.filter, saved.realm.escape_debug());
        return Err(format!(
            "it was saved for {filter:?} in realm {realm}. {START_OVER}"
        ));
    }
    match base16ct::mixed::decode_vec(&*saved.positions) {
        Ok(positions) if !positions.is_empty() => Ok(positions),
        _ => Err(malformed()),
    }
}

fn malformed() -> String {
    format!("it holds no positions. {START_OVER}")
}

fn cannot_save(path: &Path, error: StateFileError) -> CheckpointFileError {
    let message = format!("cannot save positions in {}: {error}", path.display());
    CheckpointFileError::new(error.io_kind(), message)
}

fn cannot_resume(path: &Path, why: &str, io_kind: Option<ErrorKind>) -> CheckpointFileError {
    let message = format!("cannot resume from {}: {why}", path.display());
    CheckpointFileError::new(io_kind, message)
}

/// A [`CheckpointFile`] cannot be used. The message names the file and the next step.
#[derive(Clone, PartialEq, Eq)]
pub struct CheckpointFileError {
    message: String,
    io_kind: Option<ErrorKind>,
}

impl CheckpointFileError {
    fn new(io_kind: Option<ErrorKind>, message: String) -> Self {
        Self { message, io_kind }
    }

    /// The kind of the I/O error that has caused this one, if there is such a cause.
    pub fn io_kind(&self) -> Option<ErrorKind> {
        self.io_kind
    }
}

/// Shows only the message, because `main` prints this form.
impl fmt::Debug for CheckpointFileError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("CheckpointFileError")
            .field(&self.message)
            .finish()
    }
}

impl fmt::Display for CheckpointFileError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl core::error::Error for CheckpointFileError {}

#[cfg(test)]
mod tests {
    use tidings::Sources;

    use super::*;

    fn realm() -> RealmId {
        RealmId::of_name("demo")
    }

    fn refusal(file: &Path, filter: &str) -> String {
        CheckpointFile::open(file, realm(), filter)
            .unwrap_err()
            .to_string()
    }

    fn up_to_the_positions() -> String {
        format!(
            r#"{{"form":"tidings-positions-v1","realm":"{}","filter":"demo/**","positions":"#,
            realm()
        )
    }

    #[test]
    fn a_saved_checkpoint_has_the_released_format_and_is_read_back() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("positions");
        let mut opened = CheckpointFile::open(&file, realm(), "demo/**").unwrap();
        assert_eq!(opened.checkpoint(), None);
        opened.save(&[1, 0xfe, 3]).unwrap();
        assert_eq!(opened.checkpoint(), Some(&[1, 0xfe, 3][..]));
        assert!(refusal(&file, "demo/**").contains("another run is using it"));
        drop(opened);
        let text = std::fs::read_to_string(&file).unwrap();
        assert_eq!(text, up_to_the_positions() + "\"01fe03\"}\n");
        for text in [
            text.clone(),
            format!("\u{feff}{}", text.replace('\n', "\r\n")),
        ] {
            std::fs::write(&file, text).unwrap();
            let again = CheckpointFile::open(&file, realm(), "demo/**").unwrap();
            assert_eq!(again.checkpoint(), Some(&[1, 0xfe, 3][..]));
        }
    }

    #[test]
    fn a_checkpoint_that_is_not_cached_is_still_saved_and_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("positions");
        let mut opened = CheckpointFile::open(&file, realm(), "demo/**").unwrap();
        opened.max_cached = 1;
        for checkpoint in [&[1][..], &[2, 3], &[1]] {
            opened.save(checkpoint).unwrap();
            assert_eq!(opened.checkpoint().is_some(), checkpoint.len() == 1);
            assert_eq!(read(&file, realm(), "demo/**"), Ok(Some(checkpoint.into())));
        }
    }

    #[test]
    fn a_file_of_another_filter_or_realm_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("positions");
        let mut opened = CheckpointFile::open(&file, realm(), "demo/a").unwrap();
        opened.save(&[1]).unwrap();
        drop(opened);
        let message = refusal(&file, "demo/**");
        assert!(message.contains("saved for \"demo/a\""), "{message}");
        assert!(message.ends_with("remove it to start over"), "{message}");
        assert!(CheckpointFile::open(&file, RealmId::of_name("other"), "demo/a").is_err());
    }

    #[test]
    fn a_malformed_file_names_the_next_step() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("positions");
        let start = up_to_the_positions();
        for text in [
            "",
            "{}",
            "[1]",
            &start,
            &format!("{start}\"\"}}"),
            &format!("{start}\"abc\"}}"),
            &format!("{start}\"zz\"}}"),
            &format!("{start}\"01\",\"positions\":\"02\"}}"),
            &format!("{start}\"01\"}}").replace("v1", "v2"),
        ] {
            std::fs::write(&file, text).unwrap();
            let message = refusal(&file, "demo/**");
            assert!(
                message.contains("remove it to start over"),
                "{text:?}: {message}"
            );
        }
        std::fs::write(&file, b"{\0}\0").unwrap();
        assert!(refusal(&file, "demo/**").contains("UTF-16"));
        std::fs::write(&file, format!("{start}\"01\"}}")).unwrap();
        let opened = CheckpointFile::open(&file, realm(), "demo/**").unwrap();
        let error = opened.resume(Subscribe::new(realm(), "demo/**", Sources::Open));
        assert!(
            error
                .unwrap_err()
                .to_string()
                .contains("holds no positions")
        );
    }

    #[test]
    fn a_missing_folder_is_reported_at_the_start() {
        let message = refusal(Path::new("/no/such/folder/positions"), "demo/**");
        assert!(
            message.contains("its folder exists, is writable"),
            "{message}"
        );
    }
}
