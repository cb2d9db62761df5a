//! The position file of `sub --resume`: one JSON object with the realm, the filter and the core's
//! positions in hex.

use std::io;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use tidings::RealmId;
use tidings_common::{StateFile, StateFileError, StateFileLock};

use super::textfile;
use crate::terminal::exit::Failure;

const FORM: &str = "tidings-positions-v1";
/// Enough for the largest positions in hex.
const MAX_BYTES: u64 = 32 << 20;
const START_OVER: &str = "name another file, or remove it to start over";

/// A position file, locked for this run.
#[derive(Debug)]
pub(crate) struct PositionFile {
    path: PathBuf,
    file: StateFile,
    _lock: StateFileLock,
    realm: RealmId,
    filter: String,
    positions: Option<Vec<u8>>,
}

impl PositionFile {
    /// Locks and reads the file, which need not exist. Fails now if saving would fail later.
    pub(crate) fn open(path: &Path, realm: RealmId, filter: &str) -> Result<Self, Failure> {
        let failed = |error| cannot_save(path, error);
        let file = StateFile::new(path).map_err(failed)?;
        let lock = file.try_lock().map_err(failed)?;
        let positions = read(path, realm, filter)?;
        file.check().map_err(failed)?;
        Ok(Self {
            path: path.to_owned(),
            file,
            _lock: lock,
            realm,
            filter: filter.to_owned(),
            positions,
        })
    }

    /// The positions in the file, or `None` if it does not exist yet.
    pub(crate) fn positions(&self) -> Option<&[u8]> {
        self.positions.as_deref()
    }

    /// The error for positions that the core cannot decode.
    pub(crate) fn malformed(&self) -> Failure {
        malformed(&self.path)
    }

    /// Replaces the file atomically, and waits for the disk.
    pub(crate) fn save(&mut self, positions: &[u8]) -> Result<(), Failure> {
        let content = json!({
            "form": FORM,
            "realm": self.realm.to_string(),
            "filter": self.filter,
            "positions": base16ct::lower::encode_string(positions),
        });
        let replaced = self.file.replace(format!("{content}\n").as_bytes());
        replaced.map_err(|error| cannot_save(&self.path, error))?;
        self.positions = Some(positions.to_vec());
        Ok(())
    }
}

fn cannot_save(path: &Path, error: StateFileError) -> Failure {
    Failure::usage(format!(
        "cannot save positions in {}: {error}",
        path.display()
    ))
}

fn cannot_resume(path: &Path, why: &str) -> Failure {
    Failure::usage(format!("cannot resume from {}: {why}", path.display()))
}

fn malformed(path: &Path) -> Failure {
    cannot_resume(path, &format!("it holds no positions. {START_OVER}"))
}

fn read(path: &Path, realm: RealmId, filter: &str) -> Result<Option<Vec<u8>>, Failure> {
    let text = match textfile::read(path, MAX_BYTES) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(cannot_resume(path, &textfile::describe(&error))),
    };
    let content = crate::values::json::read(&text)
        .map_err(|error| cannot_resume(path, &format!("it is not JSON ({error}). {START_OVER}")))?;
    let fields = ["form", "realm", "filter", "positions"]
        .map(|name| content.get(name).and_then(Value::as_str));
    let [
        Some(FORM),
        Some(saved_realm),
        Some(saved_filter),
        Some(positions),
    ] = fields
    else {
        return Err(malformed(path));
    };
    if RealmId::from_hex(saved_realm) != Ok(realm) || saved_filter != filter {
        let why = format!("it was saved for {saved_filter:?} in realm {saved_realm}. {START_OVER}");
        return Err(cannot_resume(path, &why));
    }
    match base16ct::mixed::decode_vec(positions) {
        Ok(positions) if !positions.is_empty() => Ok(Some(positions)),
        _ => Err(malformed(path)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn realm() -> RealmId {
        RealmId::of_name("demo")
    }

    fn file(name: &str) -> PathBuf {
        let name = format!("tidings-{name}-{}", std::process::id());
        let file = std::env::temp_dir().join(name);
        std::fs::remove_file(&file).ok();
        file
    }

    fn refusal(file: &Path, filter: &str) -> String {
        PositionFile::open(file, realm(), filter)
            .unwrap_err()
            .to_string()
    }

    #[test]
    fn saved_positions_are_read_back() {
        let file = file("kept");
        let mut opened = PositionFile::open(&file, realm(), "demo/**").unwrap();
        assert_eq!(opened.positions(), None);
        opened.save(&[1, 0xfe, 3]).unwrap();
        assert_eq!(opened.positions(), Some(&[1, 0xfe, 3][..]));
        drop(opened);
        let again = PositionFile::open(&file, realm(), "demo/**").unwrap();
        assert_eq!(again.positions(), Some(&[1, 0xfe, 3][..]));
        std::fs::remove_file(&file).unwrap();
    }

    #[test]
    fn a_file_of_another_filter_or_realm_is_refused() {
        let file = file("other");
        let mut opened = PositionFile::open(&file, realm(), "demo/a").unwrap();
        opened.save(&[1]).unwrap();
        drop(opened);
        let message = refusal(&file, "demo/**");
        assert!(message.contains("saved for \"demo/a\""), "{message}");
        assert!(message.ends_with("remove it to start over"), "{message}");
        std::fs::remove_file(&file).unwrap();
    }

    #[test]
    fn a_malformed_file_names_the_next_step() {
        let file = file("malformed");
        let whole = format!(
            "{{\"form\":\"{FORM}\",\"realm\":\"{}\",\"filter\":\"demo/**\",\"positions\":",
            realm()
        );
        for text in [
            "",
            "{}",
            "[1]",
            &whole,
            &format!("{whole}\"\"}}"),
            &format!("{whole}\"abc\"}}"),
            &format!("{whole}\"zz\"}}"),
            &whole.replace("v1", "v2"),
        ] {
            std::fs::write(&file, text).unwrap();
            let message = refusal(&file, "demo/**");
            assert!(
                message.contains("remove it to start over"),
                "{text:?}: {message}"
            );
        }
        std::fs::write(&file, [0xff, 0xfe]).unwrap();
        assert!(refusal(&file, "demo/**").contains("UTF-16"));
        std::fs::remove_file(&file).unwrap();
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
