//! Reads the kinds of values that several tables share.

use std::path::{Path, PathBuf};

use tidings::ConfigError;
use tidings::crypto::SecretKey;
use tidings_tokio::{AddressError, StationAddress};

use crate::files::keyfile;
use crate::files::tomlfile::{Context, Section};
use crate::terminal::exit::Failure;
use crate::values::parse;

/// A limit's key and an accessor for its field.
pub(super) type Limit<L> = (&'static str, fn(&mut L) -> &mut usize);

/// Lists limits whose keys have the names of their fields.
macro_rules! limits {
    ($($field:ident),+ $(,)?) => {
        &[$((stringify!($field), |limits| &mut limits.$field)),+]
    };
}
pub(super) use limits;

/// Reads a list of addresses. Each must pass `check` and name a different station.
pub(crate) fn addresses<T>(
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
        read(text).map_err(|error| error.to_string())
    })
}

/// Reads `key` and validates the key file.
pub(crate) fn key(
    section: &mut Section<'_>,
    folder: &Path,
    context: &mut Context<'_>,
) -> Option<PathBuf> {
    file_path(section, "key", folder, context, keyfile::load)
}

/// Reads a path relative to `folder`, and validates the file with `load`.
pub(crate) fn file_path<T>(
    section: &mut Section<'_>,
    key: &'static str,
    folder: &Path,
    context: &mut Context<'_>,
    load: impl FnOnce(&Path) -> Result<T, Failure>,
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

pub(crate) fn frame(section: &mut Section<'_>, context: &mut Context<'_>) -> Option<u32> {
    let bytes = section.number("max_frame", context)?;
    Some(u32::try_from(bytes).unwrap_or(u32::MAX))
}

/// Overrides `limits` with the values in `table`.
pub(crate) fn bounds<L>(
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
pub(crate) fn placeholder_key() -> SecretKey {
    SecretKey::from_seed([1; 32])
}

pub(crate) fn report_error(
    context: &mut Context<'_>,
    key: &str,
    refused: Option<impl std::fmt::Display>,
) {
    if let Some(why) = refused {
        context.report(key, why.to_string());
    }
}

/// Reports the core's refusal of a setting under the matching key of the file.
pub(crate) fn report_setting(
    context: &mut Context<'_>,
    section: &str,
    refused: Option<ConfigError>,
) {
    if let Some(error) = refused {
        let setting = match error.setting {
            "station" => "stations",
            "peer" => "peers",
            other => other,
        };
        context.report(&format!("{section}.{setting}"), error.must);
    }
}
