//! A certificate authority, and a certificate for each address.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use rustls::ServerConfig;
use rustls::crypto::ring;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

pub struct Certificates {
    pub ca_pem: String,
    issuer: Issuer<'static, KeyPair>,
    configs: HashMap<IpAddr, Arc<ServerConfig>>,
}

impl Certificates {
    pub fn new() -> Certificates {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params
            .distinguished_name
            .push(DnType::CommonName, "the stand-in's authority");
        let key = KeyPair::generate().unwrap();
        Certificates {
            ca_pem: params.self_signed(&key).unwrap().pem(),
            issuer: Issuer::new(params, key),
            configs: HashMap::new(),
        }
    }

    /// Returns a configuration for TLS 1.2 and 1.3, with a certificate
    /// for the address and for `localhost`.
    pub fn config(&mut self, address: IpAddr) -> Arc<ServerConfig> {
        if !self.configs.contains_key(&address) {
            self.issue(address, vec![address.to_string(), "localhost".to_owned()]);
        }
        Arc::clone(&self.configs[&address])
    }

    /// Gives an address a new certificate, for these names.
    pub fn issue(&mut self, address: IpAddr, names: Vec<String>) {
        let key = KeyPair::generate().unwrap();
        let certificate = CertificateParams::new(names).unwrap();
        let certificate = certificate.signed_by(&key, &self.issuer).unwrap();
        #[expect(deprecated, reason = "ring lacks post-quantum key exchange")]
        let config = ServerConfig::builder_with_provider(ring::default_provider().into())
            .with_protocol_versions(rustls::ALL_VERSIONS)
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(
                vec![CertificateDer::from(certificate)],
                PrivateKeyDer::try_from(key.serialize_der()).unwrap(),
            );
        self.configs.insert(address, Arc::new(config.unwrap()));
    }
}
