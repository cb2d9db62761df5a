//! Writes one JSON object as a line, with its fields in the order of the calls. The writers of
//! facts and notices build their output with it.

use serde::Serialize;

/// An open object in an output buffer.
pub(crate) struct Object<'a> {
    out: &'a mut Vec<u8>,
    separator: u8,
}

impl<'a> Object<'a> {
    pub(crate) fn new(out: &'a mut Vec<u8>) -> Self {
        Self {
            out,
            separator: b'{',
        }
    }

    pub(crate) fn put(&mut self, key: &str, value: impl Serialize) {
        // Writing texts and numbers into memory cannot fail.
        serde_json::to_writer(self.key(key), &value).unwrap_or_default();
    }

    pub(crate) fn put_hex(&mut self, key: &str, bytes: &[u8]) {
        self.put(key, base16ct::lower::encode_string(bytes));
    }

    /// Starts a field. The caller appends its value to the returned buffer.
    pub(crate) fn key(&mut self, key: &str) -> &mut Vec<u8> {
        self.out.extend([self.separator, b'"']);
        self.out.extend_from_slice(key.as_bytes());
        self.out.extend_from_slice(b"\":");
        self.separator = b',';
        self.out
    }

    /// Ends an object that has at least one field.
    pub(crate) fn end(self) {
        self.out.extend_from_slice(b"}\n");
    }
}
