use core::fmt::Debug;
use core::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::borrow::ToOwned;
use std::collections::BTreeMap;
use std::string::{String, ToString};
use std::vec;
use std::vec::Vec;

use proptest::prelude::*;
use serde::{Deserialize, Serialize};

use super::*;
use crate::NodeId;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Shape {
    Unit,
    Newtype(i64),
    Tuple(bool, String),
    Struct {
        long_name: f64,
        b: Option<u8>,
        a: char,
    },
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Everything {
    zebra: i64,
    text: String,
    list: Vec<Shape>,
    by_text: BTreeMap<String, u32>,
    by_number: BTreeMap<i16, ()>,
    pair: (f32, u64),
    maybe: Option<Vec<bool>>,
    a: (),
}

fn shape() -> impl Strategy<Value = Shape> {
    prop_oneof![
        Just(Shape::Unit),
        any::<i64>().prop_map(Shape::Newtype),
        (any::<bool>(), ".{0,9}").prop_map(|(flag, text)| Shape::Tuple(flag, text)),
        (-1e300f64..1e300, any::<Option<u8>>(), any::<char>())
            .prop_map(|(long_name, b, a)| Shape::Struct { long_name, b, a }),
    ]
}

fn everything() -> impl Strategy<Value = Everything> {
    (
        any::<i64>(),
        ".{0,30}",
        prop::collection::vec(shape(), 0..6),
        prop::collection::btree_map(".{0,30}", any::<u32>(), 0..6),
        prop::collection::btree_map(any::<i16>(), Just(()), 0..6),
        (-1e30f32..1e30, 0..1u64 << 63),
        prop::option::of(prop::collection::vec(any::<bool>(), 0..30)),
    )
        .prop_map(
            |(zebra, text, list, by_text, by_number, pair, maybe)| Everything {
                zebra,
                text,
                list,
                by_text,
                by_number,
                pair,
                maybe,
                a: (),
            },
        )
}

proptest! {
    #[test]
    fn values_round_trip_as_canonical_cbor(value in everything()) {
        let bytes = to_payload(&value).unwrap();
        prop_assert_eq!(check_payload(&bytes), Ok(()));
        prop_assert_eq!(from_payload::<Everything>(&bytes), Ok(value));
    }

    #[test]
    fn any_bytes_are_read_without_a_panic(
        bytes in prop::collection::vec(any::<u8>(), 0..60), value in everything(),
        at in any::<prop::sample::Index>(),
    ) {
        prop_assert!(from_payload::<Everything>(&bytes).is_err());
        let mut changed = to_payload(&value).unwrap();
        let at = at.index(changed.len());
        changed[at] ^= bytes.first().copied().unwrap_or(1) | 1;
        // Any decoded value must encode again. Integers are accepted for floats.
        if let Ok(read) = from_payload::<Everything>(&changed) {
            prop_assert!(to_payload(&read).is_ok());
        }
    }
}

#[test]
fn the_form_is_the_deterministic_one() {
    #[derive(Serialize)]
    struct Order {
        total: f64,
        order: u32,
        #[serde(rename = "b")]
        bytes: Bytes,
    }
    let bytes = to_payload(&Order {
        total: 12.5,
        order: 7,
        bytes: Bytes(b"\x01"),
    })
    .unwrap();
    assert_eq!(
        bytes,
        b"\xa3\x61b\x41\x01\x65order\x07\x65total\xfb\x40\x29\0\0\0\0\0\0"
    );
    assert_eq!(to_payload(&()).unwrap(), b"\xf6");
    assert_eq!(to_payload(&Some(true)).unwrap(), b"\xf5");
    assert_eq!(to_payload(&None::<u8>).unwrap(), b"\xf6");
    assert_eq!(to_payload("ä").unwrap(), "\u{62}ä".as_bytes());
    assert_eq!(to_payload(&'x').unwrap(), b"\x61x");
    assert_eq!(to_payload(&1.0f32).unwrap(), b"\xfb\x3f\xf0\0\0\0\0\0\0");
    assert_eq!(to_payload(&Shape::Unit).unwrap(), b"\x64Unit");
    assert_eq!(
        to_payload(&Shape::Newtype(-1)).unwrap(),
        b"\xa1\x67Newtype\x20"
    );
}

/// Serialises as a byte string, like `serde_bytes`.
struct Bytes(&'static [u8]);

impl Serialize for Bytes {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.0)
    }
}

#[test]
fn keys_are_sorted_by_their_encoded_bytes() {
    let map: BTreeMap<&str, u8> = [("aa", 1), ("b", 2), ("", 3)].into();
    assert_eq!(
        to_payload(&map).unwrap(),
        b"\xa3\x60\x03\x61b\x02\x62aa\x01"
    );
    let map: BTreeMap<i64, u8> = [(-1, 1), (0, 2), (24, 3), (-25, 4)].into();
    assert_eq!(
        to_payload(&map).unwrap(),
        b"\xa4\x00\x02\x18\x18\x03\x20\x01\x38\x18\x04"
    );
}

#[test]
fn unrepresentable_values_are_refused() {
    assert_eq!(to_payload(&f64::NAN), Err(PayloadError::Float));
    assert_eq!(to_payload(&vec![f32::INFINITY]), Err(PayloadError::Float));
    assert_eq!(to_payload(&u64::MAX), Err(PayloadError::IntegerRange));
    assert_eq!(to_payload(&(1u64 << 63)), Err(PayloadError::IntegerRange));
    assert_eq!(to_payload(&i128::MIN), Err(PayloadError::IntegerRange));
    assert!(to_payload(&i64::MIN).is_ok() && to_payload(&(i64::MAX as u128)).is_ok());
    let by_flag: BTreeMap<bool, u8> = [(true, 1)].into();
    assert_eq!(to_payload(&by_flag), Err(PayloadError::KeyKind));
    let by_pair: BTreeMap<(u8, u8), u8> = [((1, 1), 1)].into();
    assert_eq!(to_payload(&by_pair), Err(PayloadError::KeyKind));

    struct Doubled;
    impl Serialize for Doubled {
        fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            serializer.collect_map([("a", 1), ("b", 2), ("a", 3)])
        }
    }
    assert_eq!(to_payload(&Doubled), Err(PayloadError::DuplicateKey));

    #[derive(Serialize)]
    struct Deep(Option<Vec<Self>>);
    let deep = |levels: usize| (1..levels).fold(Deep(Some(vec![])), |d, _| Deep(Some(vec![d])));
    assert_eq!(check_payload(&to_payload(&deep(63)).unwrap()), Ok(()));
    assert_eq!(to_payload(&deep(64)).err(), Some(PayloadError::TooDeep));

    let items = MAX_PAYLOAD_ITEMS as usize;
    let bytes = to_payload(&vec![0u8; items - 1]).unwrap();
    assert_eq!(check_payload(&bytes), Ok(()));
    let error = to_payload(&vec![0u8; items]).unwrap_err();
    assert_eq!(error, PayloadError::TooManyItems);
    assert!(error.to_string().contains("`serde_bytes`"), "{error}");
}

#[test]
fn encoding_stops_at_the_part_that_passes_the_longest_frame() {
    struct Parts(core::cell::Cell<usize>);
    impl Serialize for Parts {
        fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            let part = "a".repeat(1_000_000);
            serializer.collect_seq((1..=40).map(|count| {
                self.0.set(count);
                &part
            }))
        }
    }
    let parts = Parts(0.into());
    assert_eq!(to_payload(&parts).err(), Some(PayloadError::TooLarge));
    assert_eq!(parts.0.get(), 17);
    assert!(to_payload(&"a".repeat(16_000_000)).is_ok());
}

#[test]
fn wrong_length_hints_are_corrected() {
    struct Unknown(usize);
    impl Serialize for Unknown {
        fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            use serde::ser::SerializeSeq;
            let mut seq = serializer.serialize_seq(None)?;
            (0..self.0).try_for_each(|at| seq.serialize_element(&(at % 20)))?;
            seq.end()
        }
    }
    for count in [0, 1, 23, 24, 300] {
        let bytes = to_payload(&Unknown(count)).unwrap();
        assert_eq!(check_payload(&bytes), Ok(()));
        assert_eq!(from_payload::<Vec<u8>>(&bytes).unwrap().len(), count);
    }
}

#[test]
fn text_and_bytes_are_borrowed() {
    #[derive(Debug, PartialEq, Deserialize)]
    struct Borrowed<'a> {
        text: &'a str,
        bytes: &'a [u8],
    }
    let bytes = b"\xa2\x64text\x62hi\x65bytes\x42\x01\x02".to_owned();
    let read: Borrowed<'_> = from_payload(&bytes).unwrap();
    assert_eq!(read.text, "hi");
    assert!(bytes.as_ptr_range().contains(&read.bytes.as_ptr()));
}

#[test]
fn a_value_of_another_type_is_refused_with_its_reason() {
    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Strict {
        a: u8,
    }
    let strict = from_payload::<Strict>;
    assert_eq!(strict(b"\xa1\x61a\x01"), Ok(Strict { a: 1 }));
    assert_eq!(strict(b"\xa0"), Err(PayloadError::MissingField("a")));
    assert_eq!(strict(b"\xa1\x61b\x01"), Err(PayloadError::UnknownField));
    assert_eq!(
        strict(b"\xa1\x00\x01"),
        Err(PayloadError::InvalidType),
        "0 is no field name"
    );
    assert_eq!(strict(b"\xa1\x61a\x61x"), Err(PayloadError::InvalidType));
    assert_eq!(
        strict(b"\xa1\x61a\x19\x01\x00"),
        Err(PayloadError::InvalidValue)
    );
    assert_eq!(
        strict(b"\xa1\x61a\x18\x01"),
        Err(PayloadError::Cbor(CborFault::LongHead))
    );
    assert_eq!(
        from_payload::<(u8, u8)>(b"\x83\x01\x02\x03"),
        Err(PayloadError::InvalidLength)
    );
    assert_eq!(
        from_payload::<Shape>(b"\x64Oval"),
        Err(PayloadError::UnknownVariant)
    );
    assert_eq!(
        from_payload::<Shape>(b"\x67Newtype"),
        Err(PayloadError::InvalidType)
    );
    assert_eq!(
        from_payload::<Shape>(b"\xa1\x64Unit\xf6"),
        Err(PayloadError::InvalidType)
    );
}

#[test]
fn small_types_round_trip() {
    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    struct Unit;
    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    struct Newtype(i8);
    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    struct Pair(u16, i32);
    type All = (Unit, Newtype, Pair, i8, u16, i64);
    let all: All = (
        Unit,
        Newtype(-128),
        Pair(u16::MAX, i32::MIN),
        -1,
        65_535,
        i64::MIN,
    );
    let bytes = to_payload(&all).unwrap();
    assert_eq!(from_payload::<All>(&bytes), Ok(all));
}

#[test]
fn a_type_that_refuses_both_passes_gives_the_error_of_the_first() {
    #[derive(Debug)]
    struct Refuses;
    impl Serialize for Refuses {
        fn serialize<S: serde::Serializer>(&self, _: S) -> Result<S::Ok, S::Error> {
            Err(serde::ser::Error::custom("never"))
        }
    }
    impl<'de> Deserialize<'de> for Refuses {
        fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
            Err(match from.is_human_readable() {
                false => serde::de::Error::custom("never"),
                true => serde::de::Error::missing_field("only the second pass reports this"),
            })
        }
    }
    assert_eq!(to_payload(&Refuses), Err(PayloadError::Custom));
    assert_eq!(
        from_payload::<Refuses>(b"\x00").err(),
        Some(PayloadError::Custom)
    );
}

#[test]
fn a_field_that_comes_twice_is_refused_by_name() {
    #[derive(Debug, PartialEq, Deserialize)]
    struct Renamed {
        #[serde(alias = "b")]
        a: u8,
    }
    assert_eq!(
        from_payload::<Renamed>(b"\xa1\x61b\x01"),
        Ok(Renamed { a: 1 })
    );
    assert_eq!(
        from_payload::<Renamed>(b"\xa2\x61a\x01\x61b\x02"),
        Err(PayloadError::DuplicateField("a"))
    );
}

/// Stored facts have these bytes.
#[test]
fn types_with_two_forms_keep_their_compact_bytes() {
    fn check<'de, T: Debug + PartialEq + Serialize + Deserialize<'de>>(value: T, bytes: &'de [u8]) {
        assert_eq!(to_payload(&value).unwrap(), bytes);
        assert_eq!(from_payload(bytes), Ok(value));
    }
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Host(Ipv4Addr);
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    #[serde(tag = "type")]
    enum Tagged {
        Login { port: u16 },
    }
    let host = Ipv4Addr::new(10, 0, 0, 1);
    check(Host(host), b"\x84\x0a\0\0\x01");
    check(IpAddr::from(host), b"\xa1\x62V4\x84\x0a\0\0\x01");
    check(
        SocketAddr::from((host, 80)),
        b"\xa1\x62V4\x82\x84\x0a\0\0\x01\x18\x50",
    );
    check(vec![1u8, 200], b"\x82\x01\x18\xc8");
    check([1u8, 200], b"\x82\x01\x18\xc8");
    check(
        Tagged::Login { port: 22 },
        b"\xa2\x64port\x16\x64type\x65Login",
    );
}

#[test]
fn human_readable_forms_are_decoded_without_the_wrapper() {
    #[derive(Debug, PartialEq, Deserialize)]
    struct Login<'a> {
        by: &'a str,
        from: IpAddr,
    }
    let from = IpAddr::from([10, 0, 0, 1]);
    assert_eq!(from_payload(b"\x6810.0.0.1"), Ok(from));
    assert_eq!(
        from_payload(b"\xa2\x62by\x62me\x64from\x6810.0.0.1"),
        Ok(Login { by: "me", from })
    );
}

#[test]
fn bytes_are_decoded_as_a_sequence() {
    let bytes = b"\x42\x01\xc8";
    assert_eq!(from_payload(bytes), Ok(vec![1u8, 200]));
    assert_eq!(from_payload(bytes), Ok([1u8, 200]));
    assert_eq!(from_payload(b"\x40"), Ok(Vec::<u8>::new()));
    assert_eq!(from_payload(b"\x82\x41\x07\x08"), Ok((vec![7u8], 8)));

    let refused = Some(PayloadError::InvalidType);
    assert_eq!(from_payload::<[u8; 1]>(bytes).err(), refused);
    assert_eq!(from_payload::<[u8; 3]>(bytes).err(), refused);
    assert_eq!(from_payload::<Vec<i8>>(bytes).err(), refused);
    assert_eq!(from_payload::<Vec<u8>>(b"\x62hi").err(), refused);

    static LARGE: [u8; 200_000] = [7; 200_000];
    let large = to_payload(&Bytes(&LARGE)).unwrap();
    assert!(from_payload::<Vec<u8>>(&large).unwrap() == LARGE);
}

#[test]
fn a_node_id_is_hex_text_and_can_be_a_key() {
    let (id, hex) = (NodeId::new([0xab; 32]), "ab".repeat(32));
    let bytes = [b"\x78\x40", hex.as_bytes()].concat();
    assert_eq!(to_payload(&id).unwrap(), bytes);
    assert_eq!(serde_json::to_value(id).unwrap(), hex.as_str());
    assert_eq!(from_payload(&bytes), Ok(id));

    let read = |text: &str| from_payload::<NodeId>(&to_payload(text).unwrap());
    assert_eq!(read(&"AB".repeat(32)), Ok(id));
    assert_eq!(read(&"ab".repeat(31)), Err(PayloadError::InvalidValue));
    assert_eq!(read(&"xy".repeat(32)), Err(PayloadError::InvalidValue));

    let by_node = BTreeMap::from([(id, 1u8)]);
    assert_eq!(from_payload(&to_payload(&by_node).unwrap()), Ok(by_node));
}
