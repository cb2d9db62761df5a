//! Helpers that read addresses, paths, trusted keys and limits from a configuration file. The
//! tables `[node]` and `[station]` share them.

use std::convert::Infallible;
use std::fmt::Display;
use std::path::{Path, PathBuf};

use super::tomlfile::{Context, Section};
use super::{parse, realm};
use crate::{AddressError, StationAddress};
use tidings::crypto::SecretKey;
use tidings::wire::{DEFAULT_MAX_FRAME, MAX_MAX_FRAME, MIN_MAX_FRAME};
use tidings::{ConfigError, KeyId, RealmId};

/// The default address of a station, for listening and for connecting.
pub const DEFAULT_ADDRESS: &str = "tcp://127.0.0.1:7400";

pub const DEFAULT_FRAME: usize = DEFAULT_MAX_FRAME as usize;

/// A limit's key and an accessor for its field.
pub type Limit<L> = (&'static str, fn(&mut L) -> &mut usize);

/// Lists limits whose keys have the names of their fields.
#[doc(hidden)]
#[macro_export]
macro_rules! named_limits {
    ($($field:ident),+ $(,)?) => {
        &[$((stringify!($field), |limits| &mut limits.$field)),+]
    };
}
pub use named_limits as limits;

/// Reads a list of addresses. Each must pass `check` and name a different station.
pub fn addresses<T>(
    section: &mut Section<'_>,
    key: &'static str,
    context: &mut Context<'_>,
    check: fn(&str) -> Result<T, AddressError>,
) -> Vec<String> {
    let mut earlier = Vec::new();
    let mut read = |text: &str| {
        check(text)?;
        let address = StationAddress::parse(text)?;
        address.is_none_of(&earlier)?;
        earlier.push(address);
        Ok::<_, AddressError>(text.to_owned())
    };
    section.list(key, context, |text| {
        if text.contains(',') {
            return Err(
                "write each address as a string of its own, as in [\"A\", \"B\"]".to_owned(),
            );
        }
        read(text).map_err(|error| error.to_string())
    })
}

/// Reads `trust`, the list of realms and their keys.
pub fn trust(section: &mut Section<'_>, context: &mut Context<'_>) -> Vec<(RealmId, KeyId)> {
    let trust = section.list("trust", context, realm::parse_trust);
    report_error(
        context,
        &section.key("trust"),
        realm::check_trust(&trust).err(),
    );
    trust
}

/// Reads a path relative to `folder`, without looking at the file.
pub fn path(
    section: &mut Section<'_>,
    key: &'static str,
    folder: &Path,
    context: &mut Context<'_>,
) -> Option<PathBuf> {
    file_path(section, key, folder, context, |_| Ok::<_, Infallible>(()))
}

/// Reads a path relative to `folder`, and validates the file with `load`.
pub fn file_path<T, E: Display>(
    section: &mut Section<'_>,
    key: &'static str,
    folder: &Path,
    context: &mut Context<'_>,
    load: impl FnOnce(&Path) -> Result<T, E>,
) -> Option<PathBuf> {
    let name = section.text(key, context)?;
    if name.is_empty() {
        let what = "a file name is expected. omit the key if there is no file";
        context.report(&section.key(key), what);
        return None;
    }
    let file = parse::path(folder, Path::new(&name));
    report_error(context, &section.key(key), load(&file).err());
    Some(file)
}

pub fn frame(section: &mut Section<'_>, context: &mut Context<'_>) -> Option<u32> {
    let bytes = section.number("max_frame", context)?;
    Some(u32::try_from(bytes).unwrap_or(u32::MAX))
}

/// The valid `max_frame` that is nearest to `bytes`.
pub fn nearest_frame(bytes: usize) -> u32 {
    bytes.clamp(MIN_MAX_FRAME as usize, MAX_MAX_FRAME as usize) as u32
}

/// Overrides `limits` with the values in `table`.
pub fn bounds<L>(
    table: Option<Section<'_>>,
    context: &mut Context<'_>,
    mut limits: L,
    known: &[Limit<L>],
) -> L {
    let Some(mut table) = table else {
        return limits;
    };
    for (name, field) in known {
        if let Some(bound) = table.number(name, context) {
            *field(&mut limits) = bound;
        }
    }
    table.end(context);
    limits
}

/// A key for validating settings. It never signs anything.
pub fn placeholder_key() -> SecretKey {
    SecretKey::from_seed([1; 32])
}

pub fn report_error(context: &mut Context<'_>, key: &str, refused: Option<impl Display>) {
    if let Some(why) = refused {
        context.report(key, why.to_string());
    }
}

/// Reports the core's refusal of a setting under the matching key of the file.
pub fn report_setting(context: &mut Context<'_>, section: &str, refused: Option<ConfigError>) {
    if let Some(error) = refused {
        let setting = match error.setting {
            "station" => "stations",
            "peer" => "peers",
            other => other,
        };
        context.report(&format!("{section}.{setting}"), error.must);
    }
}
