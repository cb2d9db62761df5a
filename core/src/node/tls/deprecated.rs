//! Former names, kept so that existing programs compile.

use crate::tls::{Session, Tls, TlsFault};

impl Tls {
    /// The former name of [`accept`](Self::accept).
    #[deprecated(note = "renamed to `accept`")]
    pub fn answer(&self) -> Result<Session, TlsFault> {
        self.accept()
    }
}
