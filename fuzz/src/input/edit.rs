//! Turns fuzz input into one change of a genuine file or row.

/// A place, the number of bytes to remove there, and the bytes to insert.
#[derive(Clone, Copy, Debug)]
pub struct Edit<'a> {
    place: usize,
    removed: usize,
    inserted: &'a [u8],
}

impl<'a> Edit<'a> {
    pub fn new([high, low, removed]: [u8; 3], inserted: &'a [u8]) -> Self {
        Self {
            place: u16::from_be_bytes([high, low]).into(),
            removed: removed.into(),
            inserted,
        }
    }

    /// Whether the edit changes nothing, so that its result must be accepted.
    pub fn is_empty(self) -> bool {
        self.removed == 0 && self.inserted.is_empty()
    }

    pub fn bytes(self, genuine: impl AsRef<[u8]>) -> Vec<u8> {
        let genuine = genuine.as_ref();
        let start = self.place % (genuine.len() + 1);
        let end = genuine.len().min(start + self.removed);
        [&genuine[..start], self.inserted, &genuine[end..]].concat()
    }

    pub fn text(self, genuine: &str) -> String {
        String::from_utf8_lossy(&self.bytes(genuine)).into_owned()
    }
}

/// Includes a file that a release has stored.
#[macro_export]
macro_rules! stored {
    ($($path:literal),+) => {
        include_bytes!(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../drivers/cli/tests/compatibility/",
            $($path),+
        ))
    };
}
