//! The parts of the fault suite that work with any system.
#![allow(dead_code, reason = "the tests use more of them")]

#[path = "../../../drivers/cli/tests/faults/commands.rs"]
pub(crate) mod commands;
#[path = "../../../drivers/cli/tests/faults/output.rs"]
pub(crate) mod output;
#[path = "../../../drivers/cli/tests/faults/party.rs"]
pub(crate) mod party;
#[path = "../../../drivers/cli/tests/faults/pipeline.rs"]
pub(crate) mod pipeline;
#[path = "../../../drivers/cli/tests/faults/relay.rs"]
pub(crate) mod relay;
#[path = "../../../drivers/cli/tests/faults/scripts.rs"]
pub(crate) mod scripts;
