//! Escapes invisible characters in a member's name before it is shown, so that one name cannot pass
//! for another.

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
