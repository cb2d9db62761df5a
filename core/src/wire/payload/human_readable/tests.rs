use core::fmt::Debug;
use core::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::collections::BTreeMap;
use std::string::{String, ToString};
use std::vec::Vec;

use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::HumanReadable;
use crate::NodeId;
use crate::wire::{PayloadError, check_payload, from_payload, from_payload_detailed, to_payload};

const HOST: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 1);

/// A value of each form in serde's data model that JSON has too, in each representation that
/// serde derives.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Form {
    Unit,
    Signed(i8, i16, i32, i64),
    Unsigned(u8, u16, u32, u64),
    Scalars {
        flag: bool,
        narrow: f32,
        wide: f64,
        letter: char,
        text: String,
        nothing: (),
    },
    Address(Option<IpAddr>),
    Node(NodeId),
    Structs(Empty, Newtype, Pair),
    Tuple((SocketAddr, [u8; 3])),
    List(Vec<Self>),
    ByText(BTreeMap<String, Self>),
    ByAddress(BTreeMap<IpAddr, Self>),
    Internal(Internal),
    Adjacent(Adjacent),
    Untagged(Untagged),
    Flattened(Flattened),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Empty;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Newtype(IpAddr);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Pair(IpAddr, u8);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Origin {
    from: IpAddr,
    more: Vec<Form>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type")]
enum Internal {
    Unit,
    Newtype(Origin),
    Login { from: IpAddr },
}

/// The content's key sorts before the tag's, so serde has to buffer the content.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "t", content = "c")]
enum Adjacent {
    Unit,
    Newtype(Origin),
    Tuple(IpAddr, u8),
    Login { from: IpAddr },
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
enum Untagged {
    Unit,
    Newtype(Origin),
    Tuple(IpAddr, u8),
    Login { from: IpAddr },
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Flattened {
    to: IpAddr,
    #[serde(flatten)]
    origin: Origin,
    #[serde(flatten)]
    others: BTreeMap<String, IpAddr>,
}

fn leaf() -> impl Strategy<Value = Form> {
    let (ip, text) = (any::<IpAddr>, ".{0,9}");
    prop_oneof![
        Just(Form::Unit),
        any::<(i8, i16, i32, i64)>().prop_map(|(a, b, c, d)| Form::Signed(a, b, c, d)),
        any::<(u8, u16, u32, u64)>().prop_map(|(a, b, c, d)| Form::Unsigned(a, b, c, d >> 1)),
        (
            any::<(bool, char)>(),
            -1e30f32..1e30,
            -1e300f64..1e300,
            text
        )
            .prop_map(|((flag, letter), narrow, wide, text)| Form::Scalars {
                flag,
                narrow,
                wide,
                letter,
                text,
                nothing: ()
            }),
        any::<Option<IpAddr>>().prop_map(Form::Address),
        any::<[u8; 32]>().prop_map(|bytes| Form::Node(NodeId::new(bytes))),
        (ip(), ip()).prop_map(|(a, b)| Form::Structs(Empty, Newtype(a), Pair(b, 7))),
        any::<(IpAddr, u16, [u8; 3])>()
            .prop_map(|(ip, port, array)| Form::Tuple((SocketAddr::new(ip, port), array))),
        ip().prop_flat_map(|from| prop::sample::select(std::vec![
            Form::Internal(Internal::Unit),
            Form::Internal(Internal::Login { from }),
            Form::Adjacent(Adjacent::Unit),
            Form::Adjacent(Adjacent::Tuple(from, 7)),
            Form::Adjacent(Adjacent::Login { from }),
            Form::Untagged(Untagged::Unit),
            Form::Untagged(Untagged::Tuple(from, 7)),
            Form::Untagged(Untagged::Login { from }),
        ])),
    ]
}

fn form() -> impl Strategy<Value = Form> {
    leaf().prop_recursive(4, 24, 3, |inner| {
        let ip = any::<IpAddr>;
        let origin =
            || (ip(), vec(inner.clone(), 0..3)).prop_map(|(from, more)| Origin { from, more });
        prop_oneof![
            vec(inner.clone(), 0..4).prop_map(Form::List),
            btree_map(".{0,9}", inner.clone(), 0..4).prop_map(Form::ByText),
            btree_map(ip(), inner.clone(), 0..4).prop_map(Form::ByAddress),
            origin().prop_map(|origin| Form::Internal(Internal::Newtype(origin))),
            origin().prop_map(|origin| Form::Adjacent(Adjacent::Newtype(origin))),
            origin().prop_map(|origin| Form::Untagged(Untagged::Newtype(origin))),
            (ip(), origin(), btree_map("[A-Z]{1,5}", ip(), 0..3))
                .prop_map(|(to, origin, others)| Form::Flattened(Flattened { to, origin, others })),
        ]
    })
}

fn assert_round_trip<T: Debug + PartialEq + Serialize + DeserializeOwned>(value: &T) {
    let bytes = to_payload(&HumanReadable(value)).unwrap();
    assert_eq!(check_payload(&bytes), Ok(()));
    assert_eq!(&from_payload::<T>(&bytes).unwrap(), value);
    assert_eq!(&from_payload_detailed::<T>(&bytes).unwrap(), value);
    assert_eq!(&from_payload::<HumanReadable<T>>(&bytes).unwrap().0, value);
}

proptest! {
    #[test]
    fn every_form_round_trips_through_the_wrapper(value in form()) {
        assert_round_trip(&value);
    }

    #[test]
    fn forms_that_json_lacks_round_trip_through_the_wrapper(
        by_number in btree_map(any::<i64>(), form(), 0..3), wide: i64, byte: u8,
    ) {
        let wide = (i128::from(wide), u128::from(wide.unsigned_abs() >> 1));
        let bytes = std::ffi::CString::new([byte | 1]).unwrap();
        assert_round_trip(&(by_number, wide, bytes));
    }

    #[test]
    fn the_wrapper_writes_and_decoding_reads_what_serde_json_does(value in form()) {
        let json = serde_json::to_value(&value).unwrap();
        let bytes = to_payload(&json).unwrap();
        prop_assert_eq!(&to_payload(&HumanReadable(&value)).unwrap(), &bytes);
        prop_assert_eq!(&serde_json::to_value(HumanReadable(&value)).unwrap(), &json);
        let HumanReadable::<Form>(from_json) = serde_json::from_value(json).unwrap();
        prop_assert_eq!(from_payload(&bytes), Ok(from_json));
    }
}

#[test]
fn without_the_wrapper_the_error_of_a_buffered_form_names_it() {
    let from = IpAddr::from(HOST);
    let flattened = Flattened {
        to: from,
        origin: Origin {
            from,
            more: Vec::new(),
        },
        others: BTreeMap::new(),
    };
    for (value, kind) in [
        (
            Form::Internal(Internal::Login { from }),
            PayloadError::InvalidType,
        ),
        (
            Form::Adjacent(Adjacent::Login { from }),
            PayloadError::InvalidType,
        ),
        (
            Form::Untagged(Untagged::Login { from }),
            PayloadError::Custom,
        ),
        (Form::Flattened(flattened), PayloadError::InvalidType),
    ] {
        let bytes = to_payload(&value).unwrap();
        assert_eq!(from_payload::<Form>(&bytes), Err(kind));
        let detailed = from_payload_detailed::<Form>(&bytes).unwrap_err();
        for message in [kind.to_string(), detailed.to_string()] {
            assert!(message.contains("`HumanReadable`"), "{value:?}: {message}");
        }
        assert_round_trip(&value);
    }
}

#[test]
fn the_wrapper_affects_only_its_own_content() {
    let value = (HOST, HumanReadable((HumanReadable(HOST), HOST)), HOST);
    let bytes = to_payload(&value).unwrap();
    assert_eq!(
        bytes,
        b"\x83\x84\x0a\0\0\x01\x82\x6810.0.0.1\x6810.0.0.1\x84\x0a\0\0\x01"
    );
    assert_eq!(from_payload(&bytes), Ok(value));
}

#[test]
fn a_programs_own_type_of_the_same_name_stays_compact() {
    #[derive(Serialize)]
    struct HumanReadable(Ipv4Addr);
    assert_eq!(
        to_payload(&HumanReadable(HOST)).unwrap(),
        b"\x84\x0a\0\0\x01"
    );
}

#[test]
fn decoding_through_the_wrapper_never_takes_a_value_for_its_compact_form() {
    /// Milliseconds in the compact form, and seconds in the other.
    #[derive(Debug, PartialEq)]
    struct Millis(u64);

    impl Serialize for Millis {
        fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
            let unit = if to.is_human_readable() { 1000 } else { 1 };
            to.serialize_u64(self.0 / unit)
        }
    }

    impl<'de> Deserialize<'de> for Millis {
        fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
            let unit = if from.is_human_readable() { 1000 } else { 1 };
            Ok(Self(u64::deserialize(from)? * unit))
        }
    }

    let bytes = to_payload(&HumanReadable(Millis(5000))).unwrap();
    assert_eq!(from_payload(&bytes), Ok(Millis(5)));
    assert_eq!(from_payload(&bytes), Ok(HumanReadable(Millis(5000))));

    let compact = to_payload(&HOST).unwrap();
    assert_eq!(
        from_payload::<HumanReadable<Ipv4Addr>>(&compact),
        Err(PayloadError::InvalidType)
    );
}
