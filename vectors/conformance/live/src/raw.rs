//! Builds and edits CBOR by hand, so that conformance cases can send the invalid or unknown frames
//! and publications that the library's own encoders would never write.

use std::collections::BTreeMap;

use tidings::wire::cbor::{Reader, Writer};

use crate::wait::Checked;

/// The encoded values of a map by their encoded keys, which is wire order.
#[derive(Clone, Default)]
pub(crate) struct Map(pub(crate) BTreeMap<Vec<u8>, Vec<u8>>);

impl Map {
    pub(crate) fn parse(bytes: &[u8]) -> Checked<Self> {
        let mut reader = Reader::new(bytes);
        let pairs = 0..reader.map().ok_or("the bytes are no map")?;
        let pairs = pairs.map(|_| Some((reader.skip()?.to_vec(), reader.skip()?.to_vec())));
        Ok(Self(pairs.collect::<Option<_>>().ok_or("the map is cut")?))
    }

    /// A reader at the value of `key`. It is empty if the key is absent.
    pub(crate) fn get(&self, key: &str) -> Reader<'_> {
        Reader::new(self.0.get(&text(key)).map_or(&[], Vec::as_slice))
    }

    pub(crate) fn with(mut self, key: &str, encoded: impl Into<Vec<u8>>) -> Self {
        self.0.insert(text(key), encoded.into());
        self
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        let mut writer = Writer::new(&mut out);
        writer.map(self.0.len());
        for (key, value) in &self.0 {
            writer.raw(key).raw(value);
        }
        out
    }
}

/// A frame of this type without further keys.
pub(crate) fn frame(frame_type: &str) -> Map {
    Map::default()
        .with("version", uint(1))
        .with("frame_type", text(frame_type))
}

/// The body of a frame that no release knows. It has `length` bytes, unless no padding gives that.
pub(crate) fn unknown_frame(length: u32) -> Vec<u8> {
    let padded = |size| {
        let padding = bytes(&vec![0xff; size]);
        frame("from_the_future").with("padding", padding).encode()
    };
    let mut size = length as usize - padded(0).len();
    // The head of the padding grows with it.
    while padded(size).len() > length as usize {
        size -= 1;
    }
    padded(size)
}

/// Puts the length before a body.
pub(crate) fn framed(body: &[u8]) -> Vec<u8> {
    [&(body.len() as u32).to_be_bytes(), body].concat()
}

pub(crate) fn uint(value: u64) -> Vec<u8> {
    let mut out = Vec::new();
    Writer::new(&mut out).unsigned(value);
    out
}

pub(crate) fn text(value: &str) -> Vec<u8> {
    let mut out = Vec::new();
    Writer::new(&mut out).text(value);
    out
}

pub(crate) fn bytes(value: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    Writer::new(&mut out).bytes(value);
    out
}
