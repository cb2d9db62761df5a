//! The CBOR validator agrees with its model, and accepted values encode to the same bytes. Typed
//! decoding accepts what the model's tree predicts, in either pass.

#![no_main]

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::net::{IpAddr, Ipv4Addr};

use libfuzzer_sys::fuzz_target;
use tidings::wire::cbor::{Reader, Value, Writer, check};
use tidings::wire::{
    DecodeError, HumanReadable, PayloadError, from_payload, from_payload_detailed,
};
use tidings_fuzz::decoders::cbor::{Tree, parse};

fuzz_target!(|data: &[u8]| {
    let Some((&mode, bytes)) = data.split_first() else {
        return;
    };
    let simples = mode & 1 == 1;
    let model = parse(bytes, simples);
    let verdict = check(bytes, simples);
    assert_eq!(
        verdict.map_err(|fault| fault.text()).err(),
        model.as_ref().err().copied()
    );
    if let Ok(tree) = &model {
        let mut reader = Reader::new(bytes);
        assert_eq!(&read(&mut reader), tree);
        assert!(reader.is_done());
        let mut again = Vec::new();
        write(&mut Writer::new(&mut again), tree);
        assert_eq!(again, bytes, "a value has one encoding");
        decode_typed(bytes, tree);
    }
    // The reader must terminate on unvalidated bytes.
    let mut reader = Reader::new(bytes);
    let mut left = bytes.len();
    while reader.value().is_some() {
        assert!(reader.rest().len() < left, "every value takes bytes");
        left = reader.rest().len();
    }
});

/// Decodes types that need the second pass for some of their forms.
fn decode_typed(bytes: &[u8], tree: &Tree) {
    let items = match tree {
        Tree::Array(items) => items.iter().map(byte).collect::<Option<Vec<u8>>>(),
        _ => None,
    };
    let compact = items
        .as_deref()
        .and_then(|items| <[u8; 4]>::try_from(items).ok());
    let (sequence, readable) = match tree {
        Tree::Bytes(bytes) => (Some(bytes.clone()), None),
        Tree::Text(text) => (None, text.parse::<Ipv4Addr>().ok()),
        _ => (items, None),
    };
    assert_eq!(
        agreed(from_payload(bytes), from_payload_detailed(bytes)),
        sequence
    );
    assert_eq!(
        agreed(from_payload(bytes), from_payload_detailed(bytes)),
        compact.map(Ipv4Addr::from).or(readable)
    );
    assert_eq!(
        agreed(from_payload(bytes), from_payload_detailed(bytes)),
        readable.map(HumanReadable)
    );
    type Nested = BTreeMap<String, (Option<IpAddr>, Vec<u8>)>;
    agreed::<Nested>(from_payload(bytes), from_payload_detailed(bytes));
}

fn byte(tree: &Tree) -> Option<u8> {
    match tree {
        Tree::Integer(value) => u8::try_from(*value).ok(),
        _ => None,
    }
}

/// Checks that both calls agree, and that a message is safe to print. Returns their value.
fn agreed<T: Debug + PartialEq>(
    plain: Result<T, PayloadError>,
    detailed: Result<T, DecodeError>,
) -> Option<T> {
    if let Err(error) = &detailed {
        let message = error.to_string();
        assert!(message.len() <= 1024 && !message.contains(char::is_control));
    }
    assert_eq!(plain, detailed.map_err(|error| error.kind()));
    plain.ok()
}

fn read(reader: &mut Reader<'_>) -> Tree {
    match reader.value().expect("checked bytes hold values") {
        Value::Unsigned(value) => Tree::Integer(value as i64),
        Value::Negative(value) => Tree::Integer(value),
        Value::Bytes(bytes) => Tree::Bytes(bytes.to_vec()),
        Value::Text(text) => Tree::Text(text.to_owned()),
        Value::Float(value) => Tree::Float(value.to_bits()),
        Value::Bool(value) => Tree::Simple(20 + u8::from(value)),
        Value::Null => Tree::Simple(22),
        Value::Array(bytes) => {
            let mut inside = Reader::new(bytes);
            let items = inside.array().expect("an array");
            Tree::Array((0..items).map(|_| read(&mut inside)).collect())
        }
        Value::Map(bytes) => {
            let mut inside = Reader::new(bytes);
            let entries = inside.map().expect("a map");
            Tree::Map(
                (0..entries)
                    .map(|_| (read(&mut inside), read(&mut inside)))
                    .collect(),
            )
        }
        other => panic!("a kind this target does not know: {other:?}"),
    }
}

fn write(writer: &mut Writer<'_, Vec<u8>>, tree: &Tree) {
    match tree {
        Tree::Integer(value) => {
            writer.integer(*value);
        }
        Tree::Bytes(bytes) => {
            writer.bytes(bytes);
        }
        Tree::Text(text) => {
            writer.text(text);
        }
        Tree::Array(items) => {
            writer.array(items.len());
            items.iter().for_each(|item| write(writer, item));
        }
        Tree::Map(entries) => {
            writer.map(entries.len());
            entries.iter().for_each(|(key, value)| {
                write(writer, key);
                write(writer, value);
            });
        }
        Tree::Float(bits) => {
            writer.float(f64::from_bits(*bits));
        }
        Tree::Simple(22) => {
            writer.null();
        }
        Tree::Simple(info) => {
            writer.bool(*info == 21);
        }
    }
}
