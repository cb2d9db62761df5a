//! Converts between the errors of rustls and [`TlsFault`], so that the public interface does not
//! depend on rustls's types.

use rustls::{AlertDescription, CertificateError, Error, InvalidMessage, PeerIncompatible};

use crate::tls::TlsFault;

impl TlsFault {
    /// Classifies a rustls error.
    pub(crate) fn of(error: &Error) -> Self {
        match error {
            #[cfg(not(feature = "__rustls-std"))]
            Error::General(text) if let Some(fault) = Self::from_text(text) => fault,
            #[cfg(feature = "__rustls-std")]
            Error::InvalidCertificate(CertificateError::Other(other)) | Error::Other(other) => {
                other.0.downcast_ref().copied().unwrap_or(Self::Protocol)
            }
            Error::InvalidCertificate(CertificateError::BadSignature) => Self::ProofInvalid,
            Error::InvalidCertificate(_) => Self::BadKeyForm,
            Error::NoCertificatesPresented
            | Error::PeerIncompatible(
                PeerIncompatible::IncorrectCertificateTypeExtension
                | PeerIncompatible::UnsolicitedCertificateTypeExtension
                | PeerIncompatible::NoSignatureSchemesInCommon
                | PeerIncompatible::NoCertificateRequestSignatureSchemesInCommon,
            ) => Self::NoRawKey,
            Error::PeerIncompatible(_) => Self::UnsupportedVersion,
            Error::NoApplicationProtocol
            | Error::AlertReceived(AlertDescription::NoApplicationProtocol) => Self::WrongAlpn,
            Error::AlertReceived(AlertDescription::ProtocolVersion) => Self::UnsupportedVersion,
            Error::AlertReceived(
                AlertDescription::UnsupportedCertificate | AlertDescription::CertificateRequired,
            ) => Self::NoRawKey,
            // `RequireAlpn` withholds the station's key from a client that offers no ALPN, and
            // rustls reports that as a missing certificate.
            Error::General(text) if text.contains("no server certificate") => Self::WrongAlpn,
            Error::AlertReceived(_) => Self::Refused,
            Error::InvalidMessage(
                InvalidMessage::InvalidContentType
                | InvalidMessage::UnknownProtocolVersion
                | InvalidMessage::MessageTooLarge
                | InvalidMessage::InvalidEmptyPayload,
            ) => Self::NotTls,
            _ => Self::Protocol,
        }
    }
}

impl From<TlsFault> for Error {
    /// Without `std`, an error of rustls cannot hold another error.
    #[cfg(not(feature = "__rustls-std"))]
    fn from(fault: TlsFault) -> Self {
        Self::General(fault.text().into())
    }

    #[cfg(feature = "__rustls-std")]
    fn from(fault: TlsFault) -> Self {
        let other = rustls::OtherError(alloc::sync::Arc::new(fault));
        match fault {
            TlsFault::SignerFailed => Self::Other(other),
            _ => Self::InvalidCertificate(CertificateError::Other(other)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_survives_its_way_through_rustls() {
        for fault in [
            TlsFault::BadKeyForm,
            TlsFault::ProofInvalid,
            TlsFault::SignerFailed,
            TlsFault::WrongStation,
        ] {
            assert_eq!(TlsFault::of(&fault.into()), fault);
        }
    }
}
