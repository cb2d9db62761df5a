//! The extension module `tidings._native`, through which the Python package uses the Rust client.
//! `python/tidings/_native.pyi` declares its interface.
//!
//! No call here waits for the network. It returns a `Step`, which the Python code polls from a
//! thread or from a task. No Rust thread touches Python.

#![cfg(feature = "extension")]

mod accepted;
mod arguments;
mod calls;
mod errors;
mod fact;
mod files;
mod holds;
mod invite;
mod latest;
mod logs;
mod node;
mod notice;
mod overdue;
mod owned;
mod payload;
mod presence;
mod reader;
mod station;
mod step;
mod verify;
mod view;
mod wakers;

use pyo3::prelude::*;

#[pymodule(name = "_native", gil_used = true)]
mod native {
    use pyo3::prelude::*;

    #[pymodule_export]
    use crate::{
        accepted::Accepted,
        arguments::seconds,
        calls::{Request, Service},
        fact::Fact,
        files::{create_group_keys, create_key, node_id},
        invite::{invite, segment},
        latest::Latest,
        logs::{has_logs, take_logs},
        node::{Node, after_fork, before_fork, open},
        presence::Presence,
        reader::Reader,
        station::Station,
        step::Step,
        verify::verify,
        wakers::{SocketWaker, park},
    };

    #[pymodule_init]
    fn init(module: &Bound<'_, PyModule>) -> PyResult<()> {
        crate::logs::start();
        module.add("VERSION", env!("CARGO_PKG_VERSION"))?;
        module.add("MAX_BYTES", tidings::wire::MAX_PAYLOAD_BYTES)?;
        module.add("MAX_ITEMS", tidings::wire::MAX_PAYLOAD_ITEMS)?;
        module.add("FINISH", tidings_common::node::FINISH.as_secs_f64())
    }
}
