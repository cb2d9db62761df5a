//! Models of what a client, a station or a lane must do, and the checks that use them.

pub mod accounts;
pub mod asks;
pub mod backbone;
pub mod credit;
pub mod expiry;
pub mod jobs;
pub mod kept;
mod lanes;
pub mod ledger;
pub mod mesh;
pub mod promise;
pub mod reader;
pub mod restores;
pub mod resumes;
pub mod roles;
pub mod senders;
pub mod trust;
