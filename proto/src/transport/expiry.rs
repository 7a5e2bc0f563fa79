//! Pure: recognizes the TLS errors for an expired certificate. HTTP/2 passes on only the text of an error.

/// True if an error says that the peer's certificate has expired by this node's clock, or this node's
/// certificate by the peer's clock.
pub fn names_expired_certificate(error: &str) -> bool {
    error.contains("certificate expired") || error.contains("CertificateExpired")
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rustls::pki_types::UnixTime;
    use rustls::{AlertDescription, CertificateError, Error};

    use super::*;

    #[test]
    fn the_texts_are_those_of_the_tls_library() {
        let [not_after, time] =
            [1, 2].map(|it| UnixTime::since_unix_epoch(Duration::from_secs(it)));
        let errors = [
            Error::InvalidCertificate(CertificateError::ExpiredContext { time, not_after }),
            Error::AlertReceived(AlertDescription::CertificateExpired),
            Error::InvalidCertificate(CertificateError::UnknownIssuer),
        ];
        assert_eq!(
            errors.map(|it| names_expired_certificate(&it.to_string())),
            [true, true, false]
        );
    }
}
