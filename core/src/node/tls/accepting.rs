//! Selects the TLS implementation with which a station's endpoint accepts and dials. Only AWS-LC
//! can accept.

use crate::endpoint::Error;
use crate::tls::NodeKey;

core::cfg_select! {
    feature = "tls-aws-lc" => {
        pub(crate) use crate::tls::Tls;
        pub(crate) use crate::tls::cipher::open;

        pub(crate) fn new(key: &NodeKey) -> Result<Tls, Error> {
            Tls::new(key).map_err(Error::Tls)
        }
    }
    _ => {
        use alloc::boxed::Box;

        use crate::pump::cipher::Cipher;
        use crate::tls::TlsFault;
        use crate::{ConfigError, NodeId};

        /// Without the feature, no configuration can exist.
        #[derive(Debug)]
        pub(crate) enum Tls {}

        pub(crate) fn new(_: &NodeKey) -> Result<Tls, Error> {
            let (setting, must) = ("plain", "set, unless tidings has the feature `tls-aws-lc`");
            Err(Error::Config(ConfigError { setting, must }))
        }

        pub(crate) fn open(tls: &Tls, _: Option<NodeId>) -> Result<Box<dyn Cipher>, TlsFault> {
            match *tls {}
        }
    }
}
