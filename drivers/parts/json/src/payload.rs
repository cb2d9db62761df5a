//! Converts CBOR payloads to JSON. The core has validated received payloads, and limits their
//! nesting to 64 levels.
//!
//! In JSON, a byte string becomes `{"bytes": "<hex>"}` and an integer key becomes a decimal string.

use minicbor::Decoder;
use minicbor::data::Type;

/// The name of the payload's top-level type.
pub(crate) fn type_name(payload: &[u8]) -> &'static str {
    match Decoder::new(payload).datatype() {
        Ok(Type::String) => "text",
        Ok(Type::Bytes) => "bytes",
        Ok(Type::Map) => "map",
        Ok(Type::Array) => "array",
        Ok(Type::Bool) => "bool",
        Ok(Type::Null) => "null",
        Ok(Type::F64) => "float",
        _ => "integer",
    }
}

/// Whether the payload contains a nested byte string or an integer key. JSON shows these in the
/// same way as a map and a text key.
pub(crate) fn is_ambiguous_as_json(payload: &[u8]) -> bool {
    type_name(payload) != "bytes" && find_ambiguity(&mut Decoder::new(payload)).unwrap_or(true)
}

fn find_ambiguity(decoder: &mut Decoder<'_>) -> Result<bool, minicbor::decode::Error> {
    let kind = decoder.datatype()?;
    let length = match kind {
        Type::Array => decoder.array()?,
        Type::Map => decoder.map()?,
        _ => return decoder.skip().map(|()| kind == Type::Bytes),
    };
    for _ in 0..length.unwrap_or_default() {
        if (kind == Type::Map && decoder.str().is_err()) || find_ambiguity(decoder)? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Appends the payload as JSON on one line.
#[doc(hidden)]
pub fn write_payload(out: &mut Vec<u8>, payload: &[u8]) {
    write_value(out, &mut Decoder::new(payload)).unwrap_or_default();
}

/// Appends a JSON string.
pub(crate) fn write_text(out: &mut Vec<u8>, text: &str) {
    // Writing text into memory cannot fail.
    serde_json::to_writer(out, text).unwrap_or_default();
}

fn write_value(
    out: &mut Vec<u8>,
    decoder: &mut Decoder<'_>,
) -> Result<(), minicbor::decode::Error> {
    match decoder.datatype()? {
        Type::Bool => out.extend_from_slice(if decoder.bool()? { b"true" } else { b"false" }),
        Type::Null => {
            decoder.null()?;
            out.extend_from_slice(b"null");
        }
        Type::String => write_text(out, decoder.str()?),
        Type::Bytes => {
            out.extend_from_slice(b"{\"bytes\":\"");
            out.extend(base16ct::lower::encode_string(decoder.bytes()?).bytes());
            out.extend_from_slice(b"\"}");
        }
        Type::F64 => serde_json::to_writer(&mut *out, &decoder.f64()?).unwrap_or_default(),
        Type::Array => {
            out.push(b'[');
            for n in 0..decoder.array()?.unwrap_or_default() {
                if n > 0 {
                    out.push(b',');
                }
                write_value(out, decoder)?;
            }
            out.push(b']');
        }
        Type::Map => {
            out.push(b'{');
            for n in 0..decoder.map()?.unwrap_or_default() {
                if n > 0 {
                    out.push(b',');
                }
                match decoder.datatype()? {
                    Type::String => write_text(out, decoder.str()?),
                    _ => write_text(out, &decoder.i64()?.to_string()),
                }
                out.push(b':');
                write_value(out, decoder)?;
            }
            out.push(b'}');
        }
        _ => out.extend_from_slice(decoder.i64()?.to_string().as_bytes()),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn json(cbor: &[u8]) -> String {
        let mut out = Vec::new();
        write_payload(&mut out, cbor);
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn cbor_becomes_json() {
        assert_eq!(
            json(&[0xa2, 0x01, 0xf6, 0x61, b'a', 0x82, 0x20, 0xf5]),
            "{\"1\":null,\"a\":[-1,true]}"
        );
        assert_eq!(json(&[0x42, 0x00, 0xff]), "{\"bytes\":\"00ff\"}");
        assert_eq!(json(&[0xfb, 0x3f, 0xf8, 0, 0, 0, 0, 0, 0]), "1.5");
        assert_eq!(json(&[0x63, b'a', b'"', b'\n']), "\"a\\\"\\n\"");
    }

    #[test]
    fn nested_bytes_and_integer_keys_are_ambiguous() {
        assert!(is_ambiguous_as_json(&[0x82, 0x01, 0x41, 0xff]));
        assert!(is_ambiguous_as_json(&[0x81, 0xa1, 0x01, 0xf6]));
        assert!(!is_ambiguous_as_json(&[0x41, 0xff]));
        assert!(!is_ambiguous_as_json(&[0xa1, 0x61, b'1', 0x81, 0xf6]));
    }
}
