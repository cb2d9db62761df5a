//! Plumbing between the verifier, the command and the language packages. It is unstable, and not
//! part of the public interface.

pub use crate::verify::findings::{Fault, Findings, Remark};
