//! Runs the test vectors in `cbor.json` and `rfc/rfc8949.json`, which check that the library
//! accepts exactly the subset of CBOR that the protocol allows (WIRE.md section 2), and encodes it
//! to the same bytes again.

use serde_json::{Value, json};
use tidings::wire::cbor::{self, Reader, Writer};

use crate::entry::{Fields, Result, ensure, hex, refused, unknown, without_nulls};

/// The longest input that `parts` may expand to. No frame is longer.
const MAX_INPUT: usize = 1 << 24;

pub(crate) fn run(entry: &Value) -> Result<Value> {
    let bytes = input(entry)?;
    cbor::check(&bytes, entry.flag("payload")?).map_err(|fault| refused(fault.text()))?;
    let (mut walk, mut reader) = (Walk::default(), Reader::new(&bytes));
    walk.item(&mut reader, 0)?;
    ensure!(reader.is_done(), "the reader left bytes unread");
    ensure!(walk.encoded == bytes, "re-encoding gives different bytes");
    Ok(without_nulls(json!({
        "items": walk.tokens.len(),
        "depth": walk.depth,
        "tokens": entry.has("hex").then_some(&walk.tokens),
    })))
}

fn input(entry: &Value) -> Result<Vec<u8>> {
    if entry.has("hex") {
        return entry.bytes("hex");
    }
    let mut bytes = Vec::new();
    for part in entry.list("parts")? {
        let (piece, times) = (part.bytes("hex")?, part.int("times")?);
        let fits = piece.len().saturating_mul(times) <= MAX_INPUT - bytes.len();
        ensure!(fits, "`parts` expands to more than {MAX_INPUT} bytes");
        bytes.extend(piece.repeat(times));
    }
    Ok(bytes)
}

#[derive(Default)]
struct Walk {
    depth: u64,
    tokens: Vec<Value>,
    encoded: Vec<u8>,
}

impl Walk {
    /// Reads one item inside `depth` containers. `cbor::check` has limited the depth to 64.
    fn item(&mut self, reader: &mut Reader<'_>, depth: u64) -> Result<()> {
        let children = if let Some(pairs) = reader.map() {
            self.token(json!(["map", pairs])).map(pairs as usize);
            pairs * 2
        } else if let Some(items) = reader.array() {
            self.token(json!(["array", items])).array(items as usize);
            items
        } else {
            return self.scalar(reader.value().ok_or("a checked item cannot be read")?);
        };
        self.depth = self.depth.max(depth + 1);
        (0..children).try_for_each(|_| self.item(reader, depth + 1))
    }

    fn scalar(&mut self, value: cbor::Value<'_>) -> Result<()> {
        use cbor::Value::{Bool, Bytes, Float, Negative, Null, Text, Unsigned};
        match value {
            Unsigned(n) => _ = self.token(json!(["int", n.to_string()])).unsigned(n),
            Negative(n) => _ = self.token(json!(["int", n.to_string()])).integer(n),
            Bytes(bytes) => _ = self.token(json!(["bytes", hex(bytes)])).bytes(bytes),
            Text(text) => _ = self.token(json!(["text", text])).text(text),
            Float(x) => _ = self.token(json!(["float", hex(&x.to_be_bytes())])).float(x),
            Bool(flag) => _ = self.token(json!([flag.to_string()])).bool(flag),
            Null => _ = self.token(json!(["null"])).null(),
            other => return unknown("item", other),
        }
        Ok(())
    }

    /// Records a token and returns the writer with which the caller encodes it again.
    fn token(&mut self, token: Value) -> Writer<'_, Vec<u8>> {
        self.tokens.push(token);
        Writer::new(&mut self.encoded)
    }
}
