//! Prepares members' names and other users' text for a log or a terminal, so that one name cannot
//! pass for another, and no text can control the terminal.

use std::borrow::Cow;

/// A name with its invisible characters escaped, so that it cannot pass for another. No name
/// contains a backslash, so the escapes are unambiguous.
pub fn shown(name: &str) -> Cow<'_, str> {
    if name.is_ascii() {
        return name.into();
    }
    let mut text = String::new();
    for c in name.chars() {
        match is_invisible(c) {
            true => text.extend(c.escape_unicode()),
            false => text.push(c),
        }
    }
    text.into()
}

/// Whether `c` is a space, the empty Braille pattern, or one of Unicode's default ignorables.
fn is_invisible(c: char) -> bool {
    c.is_whitespace()
        || matches!(
            u32::from(c),
            0xad | 0x34f | 0x61c | 0x115f..=0x1160 | 0x17b4..=0x17b5 | 0x180b..=0x180f
                | 0x200b..=0x200f | 0x202a..=0x202e | 0x2060..=0x206f | 0x2800 | 0x3164
                | 0xfe00..=0xfe0f | 0xfeff | 0xffa0 | 0xfff0..=0xfff8 | 0x1bca0..=0x1bca3
                | 0x1d173..=0x1d17a | 0xe0000..=0xe0fff
        )
}

/// Escapes control characters other than tab, so that text cannot control a terminal.
pub fn printable(text: &str) -> String {
    escape_controls(text, |c| c.escape_default().to_string())
}

pub fn escape_controls(text: &str, escape: fn(char) -> String) -> String {
    let mut safe = String::with_capacity(text.len());
    for c in text.chars() {
        // Unicode's line separators and direction overrides also rearrange a line.
        let rearranges = matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        if (c.is_control() && c != '\t') || rearranges {
            safe += &escape(c);
        } else {
            safe.push(c);
        }
    }
    safe
}

/// Joins the first few items, and counts the others.
pub fn some_of(items: impl ExactSizeIterator<Item = String>) -> String {
    const SHOWN: usize = 5;
    let more = items.len().saturating_sub(SHOWN);
    let shown = Vec::from_iter(items.take(SHOWN)).join(", ");
    match more {
        0 => shown,
        _ => format!("{shown} and {more} more"),
    }
}
