//! The verdicts of `Verifier` on the exports of whole lives of publishers, in virtual time.

#![cfg(feature = "json")]

mod guarantees;
mod life;
mod properties;
mod unasked;
mod verdicts;
