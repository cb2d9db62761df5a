//! Reference models for the fuzz targets. They follow WIRE.md and share no logic with the core.

pub mod accounts;
mod answers;
pub mod asks;
pub mod backbone;
pub mod backbone_steps;
pub mod batch;
pub mod cbor;
pub mod cuts;
pub mod draft;
pub mod hostile;
pub mod keys;
pub mod ledger;
pub mod mesh;
pub mod mesh_steps;
pub mod peer;
pub mod positions;
pub mod publication;
pub mod reader;
pub mod receiver;
pub mod script;
pub mod steps;
pub mod topic;
pub mod trust;
