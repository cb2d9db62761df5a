//! Adapts the TLS session that needs `std` to the trait `Cipher`, through which an endpoint
//! encrypts its links.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::pump::cipher::Cipher;
use crate::tls::config::Dialler;
use crate::tls::{Session, TlsFault};
use crate::{Binding, BytesMut, NodeId, Now};

/// The plaintext of one record.
const MAX_SEALED: usize = 16 * 1024;

#[derive(Debug)]
struct Hosted(Session);

pub(crate) fn dial(tls: &Dialler, _: Now, station: NodeId) -> Result<Box<dyn Cipher>, TlsFault> {
    Ok(Box::new(Hosted(tls.dial(station)?)))
}

/// A station's session, which dials `peer` or else accepts.
#[cfg(feature = "tls-aws-lc")]
pub(crate) fn open(tls: &super::Tls, peer: Option<NodeId>) -> Result<Box<dyn Cipher>, TlsFault> {
    let session = peer.map_or_else(|| tls.accept(), |peer| tls.dial(peer));
    Ok(Box::new(Hosted(session?)))
}

impl Hosted {
    fn flush(&mut self, records: &mut Vec<u8>) {
        while self.0.wants_write() && self.0.write_to(records).is_ok() {}
    }
}

impl Cipher for Hosted {
    fn receive(
        &mut self,
        bytes: &[u8],
        plain: &mut BytesMut,
        records: &mut Vec<u8>,
    ) -> Result<(), &'static str> {
        let received = self.0.receive(bytes, plain);
        self.flush(records);
        received.map_err(TlsFault::text)
    }

    fn binding(&self) -> Option<Binding> {
        self.0.channel()
    }

    fn has_ended(&self) -> bool {
        self.0.has_ended()
    }

    fn seal(&mut self, plain: &[u8], records: &mut Vec<u8>) -> usize {
        let sealed = self.0.seal(&[&plain[..plain.len().min(MAX_SEALED)]]);
        self.flush(records);
        sealed
    }

    fn close(&mut self, records: &mut Vec<u8>) {
        self.0.close();
        self.flush(records);
    }
}
