//! Converts between Python values and payloads. The core encodes them and enforces their limits.

use std::cell::RefCell;
use std::fmt;

use pyo3::IntoPyObjectExt;
use pyo3::prelude::*;
use pyo3::types::{PyBool, PyBytes, PyDict, PyFloat, PyInt, PyList, PyString, PyTuple};
use serde::de::{self, DeserializeSeed, MapAccess, SeqAccess, Visitor};
use serde::ser::{self, SerializeMap, SerializeSeq};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use tidings::{Delivery, Publish};
use tidings_common::node as steps;
use tidings_mio::{Node, NodeError};

use crate::errors::{Failure, PayloadError};

/// Encodes a value for `topic`. An error names the part of the value that cannot be sent.
pub(crate) fn publication(node: &Node, topic: &str, value: &Bound<'_, PyAny>) -> PyResult<Publish> {
    let fault = RefCell::default();
    let part = Part {
        value,
        fault: &fault,
    };
    let error = match steps::publication(node, topic, &part) {
        Err(NodeError::Payload(error)) => error,
        other => return Ok(other.map_err(Failure::from)?),
    };
    let Fault { why, keys } = fault.into_inner();
    let why = why.unwrap_or_else(|| format!("{error}; change it, or send it as str or bytes"));
    let path = keys.iter().rev().map(|key| format!("[{key}]"));
    let path = format!("payload{}", String::from_iter(path));
    let text = format!("cannot send {path}: {why}");
    Err(PayloadError::new_err((text, path)))
}

/// What the core's error does not say.
#[derive(Default)]
struct Fault {
    why: Option<String>,
    /// The way to the part, from the inside.
    keys: Vec<String>,
}

struct Part<'a, 'py> {
    value: &'a Bound<'py, PyAny>,
    fault: &'a RefCell<Fault>,
}

impl Serialize for Part<'_, '_> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let value = self.value;
        if let Ok(text) = value.cast::<PyString>() {
            let why = "a str with a lone surrogate; send it as bytes";
            to.serialize_str(text.to_str().map_err(|_| self.refuse(why))?)
        } else if let Ok(bytes) = value.cast::<PyBytes>() {
            to.serialize_bytes(bytes.as_bytes())
        } else if let Ok(flag) = value.cast::<PyBool>() {
            to.serialize_bool(flag.is_true())
        } else if value.is_instance_of::<PyInt>() {
            let why = "an int that does not fit in 64 signed bits; send it as str or bytes";
            to.serialize_i64(value.extract().map_err(|_| self.refuse(why))?)
        } else if let Ok(number) = value.cast::<PyFloat>() {
            to.serialize_f64(number.value())
        } else if value.is_none() {
            to.serialize_unit()
        } else if let Ok(dict) = value.cast::<PyDict>() {
            self.dict(to, dict)
        } else if let Ok(list) = value.cast::<PyList>() {
            self.items(to, list.iter())
        } else if let Ok(tuple) = value.cast::<PyTuple>() {
            self.items(to, tuple.iter())
        } else {
            Err(self.refuse(format!(
                "its type is {}; use None, bool, int, float, str, bytes, list or dict",
                type_name(value)
            )))
        }
    }
}

impl<'py> Part<'_, 'py> {
    fn items<S: Serializer>(
        &self,
        to: S,
        items: impl ExactSizeIterator<Item = Bound<'py, PyAny>>,
    ) -> Result<S::Ok, S::Error> {
        let (mut array, fault) = (to.serialize_seq(Some(items.len()))?, self.fault);
        for (index, value) in items.enumerate() {
            let value = &value;
            let written = array.serialize_element(&Part { value, fault });
            written.inspect_err(|_| fault.borrow_mut().keys.push(index.to_string()))?;
        }
        array.end()
    }

    fn dict<S: Serializer>(&self, to: S, dict: &Bound<'py, PyDict>) -> Result<S::Ok, S::Error> {
        let (mut map, fault) = (to.serialize_map(Some(dict.len()))?, self.fault);
        for (key, value) in dict {
            let is_int = || key.is_instance_of::<PyInt>() && !key.is_instance_of::<PyBool>();
            if !key.is_instance_of::<PyString>() && !is_int() {
                let name = type_name(&key);
                return Err(self.refuse(format!("a key has the type {name}; use str or int keys")));
            }
            let [name, part] = [&key, &value].map(|value| Part { value, fault });
            let written = map.serialize_entry(&name, &part);
            written.inspect_err(|_| fault.borrow_mut().keys.push(format!("{key:?}")))?;
        }
        map.end()
    }

    fn refuse<E: ser::Error>(&self, why: impl Into<String>) -> E {
        self.fault.borrow_mut().why = Some(why.into());
        E::custom("")
    }
}

fn type_name(value: &Bound<'_, PyAny>) -> String {
    let name = value.get_type().name();
    name.map_or_else(|_| "unknown".to_owned(), |name| name.to_string())
}

/// Decodes a fact's payload.
pub(crate) fn decode(fact: &Delivery) -> PyResult<Py<PyAny>> {
    let Decoded(value) = fact.decode().map_err(|error| {
        let text = format!("cannot decode the payload: {error}; pass over this fact");
        PayloadError::new_err((text, "payload"))
    })?;
    Ok(value)
}

struct Decoded(Py<PyAny>);

impl<'de> Deserialize<'de> for Decoded {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        Python::attach(|py| Builder(py).deserialize(from)).map(Self)
    }
}

#[derive(Clone, Copy)]
struct Builder<'py>(Python<'py>);

impl<'py> Builder<'py> {
    fn build<E: de::Error>(self, value: impl IntoPyObject<'py>) -> Result<Py<PyAny>, E> {
        value.into_py_any(self.0).map_err(E::custom)
    }
}

impl<'de> DeserializeSeed<'de> for Builder<'_> {
    type Value = Py<PyAny>;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Self::Value, D::Error> {
        from.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Builder<'_> {
    type Value = Py<PyAny>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a payload")
    }

    fn visit_unit<E: de::Error>(self) -> Result<Self::Value, E> {
        Ok(self.0.None())
    }

    fn visit_bool<E: de::Error>(self, value: bool) -> Result<Self::Value, E> {
        self.build(value)
    }

    fn visit_i64<E: de::Error>(self, value: i64) -> Result<Self::Value, E> {
        self.build(value)
    }

    fn visit_u64<E: de::Error>(self, value: u64) -> Result<Self::Value, E> {
        self.build(value)
    }

    fn visit_f64<E: de::Error>(self, value: f64) -> Result<Self::Value, E> {
        self.build(value)
    }

    fn visit_str<E: de::Error>(self, value: &str) -> Result<Self::Value, E> {
        self.build(value)
    }

    fn visit_bytes<E: de::Error>(self, value: &[u8]) -> Result<Self::Value, E> {
        self.build(PyBytes::new(self.0, value))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Self::Value, A::Error> {
        let list = PyList::empty(self.0);
        while let Some(item) = items.next_element_seed(self)? {
            list.append(item).map_err(de::Error::custom)?;
        }
        self.build(list)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Self::Value, A::Error> {
        let dict = PyDict::new(self.0);
        while let Some((key, value)) = entries.next_entry_seed(self, self)? {
            dict.set_item(key, value).map_err(de::Error::custom)?;
        }
        self.build(dict)
    }
}
