//! Selects the TLS implementation with which an endpoint dials, according to the crate's features.

core::cfg_select! {
    any(feature = "tls-aws-lc", all(feature = "tls", feature = "__rustls-std")) => {
        pub(crate) use crate::tls::cipher::dial;
        pub(crate) use crate::tls::config::Dialler;
    }
    feature = "tls" => {
        pub(crate) use crate::tls::embedded::Dialler;
        pub(crate) use crate::tls::embedded::cipher::dial;
    }
    _ => {
        use alloc::boxed::Box;

        use crate::pump::cipher::Cipher;
        use crate::tls::{ConfigFault, NodeKey, TlsFault};
        use crate::{NodeId, Now};

        /// Without TLS, no dialler can exist.
        #[derive(Debug)]
        pub(crate) enum Dialler {}

        impl Dialler {
            pub(crate) fn new(_: &NodeKey) -> Result<Self, ConfigFault> {
                Err(ConfigFault::NoTls)
            }
        }

        pub(crate) fn dial(tls: &Dialler, _: Now, _: NodeId) -> Result<Box<dyn Cipher>, TlsFault> {
            match *tls {}
        }
    }
}
