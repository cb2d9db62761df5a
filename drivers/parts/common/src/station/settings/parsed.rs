//! Reads a value of the configuration file with the parser of its flag, so that both accept the
//! same forms.

use crate::formats::readers::report_error;
use crate::formats::tomlfile::{Context, Section};

/// Reads an optional string and converts it with `parse`.
pub fn parsed<T>(
    section: &mut Section<'_>,
    key: &'static str,
    context: &mut Context<'_>,
    parse: fn(&str) -> Result<T, String>,
) -> Option<T> {
    let value = parse(&section.text(key, context)?);
    report_error(context, &section.key(key), value.as_ref().err());
    value.ok()
}
