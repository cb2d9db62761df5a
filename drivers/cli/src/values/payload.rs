//! Converts between the CBOR that messages carry and what the command reads and prints. It encodes
//! text and bytes as payloads, and writes a payload as plain text, raw bytes or JSON.

use minicbor::Decoder;
use minicbor::data::Type;
use tidings_common::json::write_payload;

/// A text as CBOR.
pub(crate) fn text(text: &str) -> Vec<u8> {
    let mut cbor = Vec::with_capacity(text.len() + 9);
    // Writing into memory cannot fail.
    minicbor::Encoder::new(&mut cbor)
        .str(text)
        .map(|_| ())
        .unwrap_or_default();
    cbor
}

/// A byte string as CBOR.
pub(crate) fn bytes(bytes: &[u8]) -> Vec<u8> {
    let mut cbor = Vec::with_capacity(bytes.len() + 9);
    minicbor::Encoder::new(&mut cbor)
        .bytes(bytes)
        .map(|_| ())
        .unwrap_or_default();
    cbor
}

/// Appends a text unchanged, and any other payload as JSON.
pub(crate) fn write_plain(out: &mut Vec<u8>, payload: &[u8]) {
    match Decoder::new(payload).str() {
        Ok(text) => out.extend_from_slice(text.as_bytes()),
        Err(_) => write_payload(out, payload),
    }
}

/// Appends the contents of a text or byte string exactly; anything else as a line of JSON.
pub(crate) fn write_raw(out: &mut Vec<u8>, payload: &[u8]) {
    let mut decoder = Decoder::new(payload);
    match decoder.datatype() {
        Ok(Type::String) => out.extend_from_slice(decoder.str().unwrap_or_default().as_bytes()),
        Ok(Type::Bytes) => out.extend_from_slice(decoder.bytes().unwrap_or_default()),
        _ => {
            write_payload(out, payload);
            out.push(b'\n');
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn raw_output_is_exact() {
        let mut out = Vec::new();
        write_raw(&mut out, &[0x42, 0x00, 0xff]);
        write_raw(&mut out, &[0x61, b'x']);
        write_raw(&mut out, &[0x05]);
        assert_eq!(out, b"\x00\xffx5\n");
    }
}
