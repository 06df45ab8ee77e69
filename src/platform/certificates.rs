//! The certificates that the system trusts.

use std::env;
use std::error::Error;

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

/// What the system's OpenSSL or LibreSSL trusts on macOS, and so libpq. The keychain takes a framework that only Apple's
/// own tools can link.
const BUNDLE: &str = "/etc/ssl/cert.pem";

/// The certificates that could be read, and why the first of the others could not.
type Found = (
    Vec<CertificateDer<'static>>,
    Option<Box<dyn Error + Send + Sync>>,
);

/// Reads the certificates of the system, or those in the file that `SSL_CERT_FILE` names.
pub(crate) fn of_system() -> Found {
    #[cfg(not(target_vendor = "apple"))]
    if super::uses_linux_calls() {
        let found = rustls_native_certs::load_native_certs();
        return (found.certs, found.errors.into_iter().next().map(Into::into));
    }
    let file = env::var_os("SSL_CERT_FILE").unwrap_or_else(|| BUNDLE.into());
    match CertificateDer::pem_file_iter(file) {
        Ok(sections) => (sections.flatten().collect(), None),
        Err(error) => (Vec::new(), Some(error.into())),
    }
}
