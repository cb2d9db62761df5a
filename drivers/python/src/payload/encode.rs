//! Encodes a Python value as the CBOR payload of a publication, and names the faulty part if that
//! fails. `_convert.py` converts the types that a payload lacks.
//!
//! The first pass runs no Python code, so nothing can change the value meanwhile. If it meets
//! another type, a second pass starts again and converts.

use std::cell::RefCell;

use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::{PyBool, PyBytes, PyDict, PyFloat, PyInt, PyList, PyString, PyTuple};
use pyo3::{PyTypeInfo, import_exception};
use serde::ser::{self, SerializeMap, SerializeSeq};
use serde::{Serialize, Serializer};
use tidings::Publish;
use tidings::wire::MAX_PAYLOAD_BYTES;
use tidings_common::node as steps;
use tidings_mio::{Node, NodeError};

use crate::errors::{Failure, PayloadError};

import_exception!(tidings._convert, Unsendable);

/// The most conversions of one part. A hook that returns its argument would never end.
const CONVERSIONS: u8 = 16;

/// Encodes a value for `topic`. An error names the part of the value that cannot be sent.
pub(crate) fn publication<'py>(
    node: &Node,
    topic: &str,
    value: &Bound<'py, PyAny>,
    default: Option<&Bound<'py, PyAny>>,
) -> PyResult<Publish> {
    let mut pass = Pass {
        converts: false,
        default,
        fault: RefCell::default(),
    };
    loop {
        let error = match steps::publication(node, topic, &pass.part(value)) {
            Err(NodeError::Payload(error)) => error,
            other => return Ok(other.map_err(Failure::from)?),
        };
        let Fault { cause, kind, keys } = pass.fault.take();
        let (why, source) = match cause {
            Some(Cause::NeedsConversion) => {
                pass.converts = true;
                continue;
            }
            Some(Cause::Raised(error)) => return Err(error),
            Some(Cause::Refused(why, source)) => (why, source),
            None if error == tidings::wire::PayloadError::TooLarge => {
                let text = format!("cannot send payload: {error}; send it in parts");
                return Err(PayloadError::new_err((text, "payload")));
            }
            None => (
                format!("{error}; change it, or send it as str or bytes"),
                None,
            ),
        };
        let path = keys.iter().rev().map(|key| format!("[{key}]"));
        let path = format!("payload{}", String::from_iter(path));
        let kind = kind.map(|name| format!(" of type {name}"));
        let text = format!("cannot send {path}{}: {why}", kind.unwrap_or_default());
        let error = PayloadError::new_err((text, path));
        error.set_cause(value.py(), source);
        return Err(error);
    }
}

struct Pass<'a, 'py> {
    converts: bool,
    default: Option<&'a Bound<'py, PyAny>>,
    fault: RefCell<Fault>,
}

/// What the core's error does not say.
#[derive(Default)]
struct Fault {
    cause: Option<Cause>,
    /// The type of the part, before any conversion.
    kind: Option<String>,
    /// The way to the part, from the inside.
    keys: Vec<String>,
}

enum Cause {
    NeedsConversion,
    /// The reason with its advice, and the exception behind it.
    Refused(String, Option<PyErr>),
    /// An exception that is no refusal, such as `KeyboardInterrupt`.
    Raised(PyErr),
}

impl<'py> Pass<'_, 'py> {
    fn part<'a>(&'a self, value: &'a Bound<'py, PyAny>) -> Part<'a, 'py> {
        Part {
            value,
            pass: self,
            conversions: 0,
        }
    }

    fn convert(
        &self,
        value: &Bound<'py, PyAny>,
        default: Option<&Bound<'py, PyAny>>,
    ) -> Result<Bound<'py, PyAny>, Cause> {
        static CONVERT: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
        if !self.converts {
            return Err(Cause::NeedsConversion);
        }
        let py = value.py();
        let convert = CONVERT.import(py, "tidings._convert", "convert");
        let converted = convert.and_then(|convert| convert.call1((value, default)));
        converted.map_err(|error| match error.is_instance_of::<Unsendable>(py) {
            true => Cause::Refused(error.value(py).to_string(), error.cause(py)),
            false => Cause::Raised(error),
        })
    }

    /// Converts a key to a `str` or an `int`. The hook gets no keys.
    fn convert_key(&self, key: &Bound<'py, PyAny>) -> Result<Bound<'py, PyAny>, Cause> {
        match self.convert(key, None) {
            Ok(name) if is_key(&name) => Ok(name),
            Ok(_) | Err(Cause::Refused(..)) => {
                let why = format!("a key has the type {}; use str or int keys", type_name(key));
                Err(Cause::Refused(why, None))
            }
            Err(other) => Err(other),
        }
    }
}

struct Part<'a, 'py> {
    value: &'a Bound<'py, PyAny>,
    pass: &'a Pass<'a, 'py>,
    /// How many conversions have led to `value`.
    conversions: u8,
}

impl Serialize for Part<'_, '_> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let value = self.value;
        if let Some(text) = cast::<PyString>(value) {
            // Python would first copy all of a text that is not ASCII, to encode it.
            if text.len().is_ok_and(|len| len > MAX_PAYLOAD_BYTES) {
                return Err(self.refuse("it has over 16 MiB; send it in parts"));
            }
            let why = "it has a lone surrogate; send it as bytes";
            to.serialize_str(text.to_str().map_err(|_| self.refuse(why))?)
        } else if let Some(flag) = cast::<PyBool>(value) {
            to.serialize_bool(flag.is_true())
        } else if value.is_instance_of::<PyInt>() {
            let why = "it does not fit in 64 signed bits; send it as str or bytes";
            to.serialize_i64(value.extract().map_err(|_| self.refuse(why))?)
        } else if value.is_none() {
            to.serialize_unit()
        } else if let Some(dict) = cast::<PyDict>(value) {
            match self.pass.converts {
                // A conversion or another thread may change the dict, which its iterator forbids.
                true => self.entries(to, Vec::from_iter(dict).into_iter()),
                false => self.entries(to, dict.iter()),
            }
        } else if let Some(list) = cast::<PyList>(value) {
            self.items(to, list.iter())
        } else if let Some(number) = cast::<PyFloat>(value) {
            self.float(to, number.value())
        } else if let Some(bytes) = cast::<PyBytes>(value) {
            to.serialize_bytes(bytes.as_bytes())
        } else if let Some(tuple) = cast::<PyTuple>(value) {
            self.items(to, tuple.iter())
        } else {
            self.converted(to)
        }
    }
}

impl<'py> Part<'_, 'py> {
    fn entries<S: Serializer>(
        &self,
        to: S,
        entries: impl ExactSizeIterator<Item = (Bound<'py, PyAny>, Bound<'py, PyAny>)>,
    ) -> Result<S::Ok, S::Error> {
        let (mut map, pass) = (to.serialize_map(Some(entries.len()))?, self.pass);
        for (key, value) in entries {
            let written = if key.is_exact_instance_of::<PyString>() || is_key(&key) {
                map.serialize_entry(&pass.part(&key), &pass.part(&value))
            } else {
                let name = pass.convert_key(&key).map_err(|cause| self.fail(cause))?;
                map.serialize_entry(&pass.part(&name), &pass.part(&value))
            };
            written.inspect_err(|_| self.add_to_path(format!("{key:?}")))?;
        }
        map.end()
    }

    fn items<S: Serializer>(
        &self,
        to: S,
        items: impl ExactSizeIterator<Item = Bound<'py, PyAny>>,
    ) -> Result<S::Ok, S::Error> {
        let mut array = to.serialize_seq(Some(items.len()))?;
        for (index, value) in items.enumerate() {
            let written = array.serialize_element(&self.pass.part(&value));
            written.inspect_err(|_| self.add_to_path(index.to_string()))?;
        }
        array.end()
    }

    fn float<S: Serializer>(&self, to: S, number: f64) -> Result<S::Ok, S::Error> {
        if number.is_finite() {
            to.serialize_f64(number)
        } else if number.is_nan() {
            Err(self.refuse(
                "it is NaN; send None instead, in pandas with \
                 data.astype(object).where(data.notna(), None)",
            ))
        } else {
            Err(self.refuse("it is infinite; send None or a str instead"))
        }
    }

    #[cold]
    fn converted<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        if self.conversions == CONVERSIONS {
            return Err(
                self.refuse("its conversion does not end; let default= return another type")
            );
        }
        let value = self.pass.convert(self.value, self.pass.default);
        let part = Part {
            value: &value.map_err(|cause| self.fail(cause))?,
            pass: self.pass,
            conversions: self.conversions + 1,
        };
        part.serialize(to).inspect_err(|_| {
            // The program knows this part by its own type.
            let mut fault = self.pass.fault.borrow_mut();
            if fault.keys.is_empty() {
                fault.kind = Some(type_name(self.value));
            }
        })
    }

    fn refuse<E: ser::Error>(&self, why: &str) -> E {
        self.fail(Cause::Refused(why.to_owned(), None))
    }

    #[cold]
    fn fail<E: ser::Error>(&self, cause: Cause) -> E {
        let mut fault = self.pass.fault.borrow_mut();
        fault.kind = matches!(cause, Cause::Refused(..)).then(|| type_name(self.value));
        fault.cause = Some(cause);
        E::custom("")
    }

    fn add_to_path(&self, key: String) {
        self.pass.fault.borrow_mut().keys.push(key);
    }
}

/// Most casts fail, and PyO3's own would build an error each time.
#[inline]
fn cast<'a, 'py, T: PyTypeInfo>(value: &'a Bound<'py, PyAny>) -> Option<&'a Bound<'py, T>> {
    value.is_instance_of::<T>().then(|| value.cast().ok())?
}

fn is_key(value: &Bound<'_, PyAny>) -> bool {
    value.is_instance_of::<PyString>()
        || value.is_instance_of::<PyInt>() && !value.is_instance_of::<PyBool>()
}

/// The name has the module, because numpy calls one of its types `bool`.
fn type_name(value: &Bound<'_, PyAny>) -> String {
    let name = value.get_type().fully_qualified_name();
    name.map_or_else(|_| "unknown".to_owned(), |name| name.to_string())
}
