//! Adapts the `no_std` TLS session to the trait `Cipher`, through which an endpoint encrypts its
//! links.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::{Dialler, Session};
use crate::pump::cipher::Cipher;
use crate::tls::TlsFault;
use crate::{Binding, BytesMut, NodeId, Now};

/// The plaintext of one outgoing record. Short records save a device's heap.
const MAX_SEALED: usize = 4 * 1024;

#[derive(Debug)]
struct Bare {
    session: Session,
    binding: Option<Binding>,
}

pub(crate) fn dial(tls: &Dialler, now: Now, station: NodeId) -> Result<Box<dyn Cipher>, TlsFault> {
    let (session, binding) = (tls.dial(now, station)?, None);
    Ok(Box::new(Bare { session, binding }))
}

impl Bare {
    fn decrypt(&mut self, mut bytes: &[u8], plain: &mut BytesMut) -> Result<(), TlsFault> {
        let stream = &mut self.session.stream;
        loop {
            bytes = &bytes[stream.receive(bytes)..];
            let processed = stream.process();
            stream.read(|read| {
                plain.extend_from_slice(read);
                read.len()
            });
            processed?;
            if bytes.is_empty() || stream.has_ended() {
                break;
            }
        }
        if self.binding.is_none() && !stream.state().is_handshaking() {
            self.binding = Some(self.session.take_binding()?);
        }
        Ok(())
    }

    fn flush(&mut self, records: &mut Vec<u8>) {
        let output = self.session.output();
        records.extend_from_slice(output);
        self.session.handle_written(output.len());
    }
}

impl Cipher for Bare {
    fn receive(
        &mut self,
        bytes: &[u8],
        plain: &mut BytesMut,
        records: &mut Vec<u8>,
    ) -> Result<(), &'static str> {
        let decrypted = self.decrypt(bytes, plain);
        self.flush(records);
        decrypted.map_err(TlsFault::text)
    }

    fn binding(&self) -> Option<Binding> {
        self.binding
    }

    fn has_ended(&self) -> bool {
        self.session.stream.has_ended()
    }

    fn seal(&mut self, plain: &[u8], records: &mut Vec<u8>) -> usize {
        let plain = &plain[..plain.len().min(MAX_SEALED)];
        let written = self.session.stream.write(plain);
        self.flush(records);
        written.map_or(0, |()| plain.len())
    }

    fn close(&mut self, records: &mut Vec<u8>) {
        // After a failure, the station learns of the end from the transport.
        self.session.stream.close().ok();
        self.flush(records);
    }
}

#[cfg(all(test, feature = "tls-aws-lc"))]
mod tests {
    use crate::crypto::SecretKey;
    use crate::{Instant, WallMs};

    use super::*;
    use crate::tls::{NodeKey, Tls};

    #[test]
    fn one_read_may_exceed_the_buffer_of_the_stream() {
        let key = |seed| NodeKey::new(SecretKey::from_seed([seed; 32]));
        let (tls, now) = (
            Tls::new(&key(1)).unwrap(),
            Now::new(Instant::ORIGIN, WallMs::new(0)),
        );
        let mut device = dial(&Dialler::new(&key(2)).unwrap(), now, tls.id()).unwrap();
        let mut station = tls.accept().unwrap();
        let (mut at_device, mut at_station) = (BytesMut::new(), BytesMut::new());
        let long = [7; 50_000];
        for flight in 0..3 {
            let (mut down, mut up) = (Vec::new(), Vec::new());
            if flight == 2 {
                assert_eq!(station.seal(&[&long]), long.len());
                assert_eq!(device.seal(&long, &mut up), MAX_SEALED);
                device.close(&mut up);
            }
            station.write_to(&mut down).unwrap();
            device.receive(&down, &mut at_device, &mut up).unwrap();
            station.receive(&up, &mut at_station).unwrap();
        }
        assert_eq!(
            (&*at_device, &*at_station),
            (&long[..], &long[..MAX_SEALED])
        );
        assert!(device.binding().is_some() && station.has_ended());
    }
}
