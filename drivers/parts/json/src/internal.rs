//! Re-exports the verifier's detailed findings, so that the `tidings` command and the language
//! packages can explain a failed check. It is unstable, and not part of the public interface.

pub use crate::verify::findings::{Fault, Findings, Remark};
