//! Models of what a client, a station or a lane must do, and the checks that use them.

pub mod accounts;
pub mod asks;
pub mod backbone;
pub mod caller;
pub mod credit;
pub mod expiry;
pub mod jobs;
pub mod kept;
mod lanes;
pub mod ledger;
pub mod line;
pub mod mailboxes;
pub mod mesh;
pub mod presence;
pub mod promise;
pub mod reader;
pub mod reads;
pub mod restored_gaps;
pub mod restores;
pub mod resumes;
pub mod roles;
pub mod senders;
pub mod service;
pub mod trust;
pub mod views;
