//! The cryptography of TLS: ring's, and from RustCrypto what ring lacks and OpenSSL has, the curve P-521 and ECDSA with SHA-512.

use std::sync::Arc;

use p521::ecdsa::signature::Signer as _;
use p521::ecdsa::signature::hazmat::PrehashVerifier;
use p521::elliptic_curve::sec1::ToSec1Point;
use ring::digest::{Algorithm, SHA256, SHA384, SHA512, digest};
use ring::rand::{SecureRandom, SystemRandom};
use rustls::crypto::{
    ActiveKeyExchange, CryptoProvider, SharedSecret, SupportedKxGroup, WebPkiSupportedAlgorithms,
};
use rustls::pki_types::{
    AlgorithmIdentifier, InvalidSignature, PrivateKeyDer, SignatureVerificationAlgorithm,
    SubjectPublicKeyInfoDer, alg_id,
};
use rustls::sign::{Signer, SigningKey, public_key_to_spki};
use rustls::{NamedGroup, PeerMisbehaved, SignatureAlgorithm, SignatureScheme as Scheme};
use webpki::ring as of_ring;
use zeroize::Zeroizing;

/// Returns the provider of all sessions.
pub(super) fn provider() -> Arc<CryptoProvider> {
    // aws-lc-rs has it, but would be a second, large library of cryptography to compile.
    #[expect(deprecated, reason = "ring lacks post-quantum key exchange")]
    let mut provider = rustls::crypto::ring::default_provider();
    // Last, since it is the slowest: only a server that insists gets it.
    provider.kx_groups.push(&P521);
    provider.signature_verification_algorithms = SIGNATURES;
    Arc::new(provider)
}

/// The algorithms with which the signatures of certificates and handshakes are verified.
pub(super) static SIGNATURES: WebPkiSupportedAlgorithms = WebPkiSupportedAlgorithms {
    all: &[
        of_ring::ECDSA_P256_SHA256,
        of_ring::ECDSA_P256_SHA384,
        &P256_SHA512,
        of_ring::ECDSA_P384_SHA256,
        of_ring::ECDSA_P384_SHA384,
        &P384_SHA512,
        &P521_SHA256,
        &P521_SHA384,
        &P521_SHA512,
        of_ring::ED25519,
        of_ring::RSA_PSS_2048_8192_SHA256_LEGACY_KEY,
        of_ring::RSA_PSS_2048_8192_SHA384_LEGACY_KEY,
        of_ring::RSA_PSS_2048_8192_SHA512_LEGACY_KEY,
        of_ring::RSA_PKCS1_2048_8192_SHA256,
        of_ring::RSA_PKCS1_2048_8192_SHA384,
        of_ring::RSA_PKCS1_2048_8192_SHA512,
        of_ring::RSA_PKCS1_2048_8192_SHA256_ABSENT_PARAMS,
        of_ring::RSA_PKCS1_2048_8192_SHA384_ABSENT_PARAMS,
        of_ring::RSA_PKCS1_2048_8192_SHA512_ABSENT_PARAMS,
    ],
    // In the order of preference. In TLS 1.3 a scheme means its first algorithm, and in TLS 1.2 any of them.
    mapping: &[
        (
            Scheme::ECDSA_NISTP384_SHA384,
            &[
                of_ring::ECDSA_P384_SHA384,
                of_ring::ECDSA_P256_SHA384,
                &P521_SHA384,
            ],
        ),
        (
            Scheme::ECDSA_NISTP256_SHA256,
            &[
                of_ring::ECDSA_P256_SHA256,
                of_ring::ECDSA_P384_SHA256,
                &P521_SHA256,
            ],
        ),
        (
            Scheme::ECDSA_NISTP521_SHA512,
            &[&P521_SHA512, &P384_SHA512, &P256_SHA512],
        ),
        (Scheme::ED25519, &[of_ring::ED25519]),
        (
            Scheme::RSA_PSS_SHA512,
            &[of_ring::RSA_PSS_2048_8192_SHA512_LEGACY_KEY],
        ),
        (
            Scheme::RSA_PSS_SHA384,
            &[of_ring::RSA_PSS_2048_8192_SHA384_LEGACY_KEY],
        ),
        (
            Scheme::RSA_PSS_SHA256,
            &[of_ring::RSA_PSS_2048_8192_SHA256_LEGACY_KEY],
        ),
        (
            Scheme::RSA_PKCS1_SHA512,
            &[of_ring::RSA_PKCS1_2048_8192_SHA512],
        ),
        (
            Scheme::RSA_PKCS1_SHA384,
            &[of_ring::RSA_PKCS1_2048_8192_SHA384],
        ),
        (
            Scheme::RSA_PKCS1_SHA256,
            &[of_ring::RSA_PKCS1_2048_8192_SHA256],
        ),
    ],
};

/// Verifies the signature of a hash with a public key. The arguments are the key, the hash and the signature.
type Verify = fn(&[u8], &[u8], &[u8]) -> Result<(), p521::ecdsa::Error>;

/// ECDSA on one curve with one hash.
#[derive(Debug)]
struct Ecdsa {
    curve: AlgorithmIdentifier,
    verify: Verify,
    hash: &'static Algorithm,
    signature: AlgorithmIdentifier,
}

macro_rules! ecdsa {
    ($library:ident, $curve:ident, $hash:ident, $signature:ident) => {
        Ecdsa {
            curve: alg_id::$curve,
            verify: |key, hash, signature| {
                let signature = $library::ecdsa::Signature::from_der(signature)?;
                $library::ecdsa::VerifyingKey::from_sec1_bytes(key)?
                    .verify_prehash(hash, &signature)
            },
            hash: &$hash,
            signature: alg_id::$signature,
        }
    };
}

static P256_SHA512: Ecdsa = ecdsa!(p256, ECDSA_P256, SHA512, ECDSA_SHA512);
static P384_SHA512: Ecdsa = ecdsa!(p384, ECDSA_P384, SHA512, ECDSA_SHA512);
static P521_SHA256: Ecdsa = ecdsa!(p521, ECDSA_P521, SHA256, ECDSA_SHA256);
static P521_SHA384: Ecdsa = ecdsa!(p521, ECDSA_P521, SHA384, ECDSA_SHA384);
static P521_SHA512: Ecdsa = ecdsa!(p521, ECDSA_P521, SHA512, ECDSA_SHA512);

impl SignatureVerificationAlgorithm for Ecdsa {
    fn verify_signature(
        &self,
        key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        let hash = digest(self.hash, message);
        (self.verify)(key, hash.as_ref(), signature).map_err(|_| InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.curve
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.signature
    }
}

/// Returns what signs with a private key.
pub(super) fn signing_key(key: &PrivateKeyDer<'_>) -> Result<Arc<dyn SigningKey>, rustls::Error> {
    rustls::crypto::ring::sign::any_supported_type(key).or_else(|error| {
        let key = p521::SecretKey::from_der(key.secret_der()).map_err(|_| error)?;
        Ok(Arc::new(P521Key(key.into())) as Arc<dyn SigningKey>)
    })
}

/// A private key on P-521. Its `Debug` shows nothing of it.
#[derive(Debug, Clone)]
struct P521Key(p521::ecdsa::SigningKey);

impl SigningKey for P521Key {
    fn choose_scheme(&self, offered: &[Scheme]) -> Option<Box<dyn Signer>> {
        let is_offered = offered.contains(&self.scheme());
        is_offered.then(|| Box::new(self.clone()) as Box<dyn Signer>)
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        let point = self.0.verifying_key().to_sec1_point(false);
        Some(public_key_to_spki(&alg_id::ECDSA_P521, point))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for P521Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rustls::Error> {
        let signature: p521::ecdsa::Signature = self
            .0
            .try_sign(message)
            .map_err(|error| rustls::Error::General(error.to_string()))?;
        Ok(signature.to_der().as_bytes().to_vec())
    }

    fn scheme(&self) -> Scheme {
        Scheme::ECDSA_NISTP521_SHA512
    }
}

/// The key exchange on P-521. In TLS 1.2, a server uses a certificate on this curve only if the client offers it.
#[derive(Debug)]
struct P521;

/// The first byte of an uncompressed point, the only form that TLS allows (RFC 8446, section 4.2.8.2).
const UNCOMPRESSED: u8 = 4;

struct P521Exchange {
    secret: p521::SecretKey,
    public: Vec<u8>,
}

impl SupportedKxGroup for P521 {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, rustls::Error> {
        let failed = rustls::Error::FailedToGetRandomBytes;
        let mut bytes = Zeroizing::new([0; 66]);
        SystemRandom::new()
            .fill(&mut *bytes)
            .map_err(|_| failed.clone())?;
        // Of all numbers of 521 bits, fewer than one in 2^260 is no key.
        bytes[0] &= 1;
        let secret = p521::SecretKey::from_slice(&*bytes).map_err(|_| failed)?;
        let public = secret.public_key().to_sec1_point(false).as_bytes().to_vec();
        Ok(Box::new(P521Exchange { secret, public }))
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::secp521r1
    }
}

impl ActiveKeyExchange for P521Exchange {
    fn complete(self: Box<Self>, of_peer: &[u8]) -> Result<SharedSecret, rustls::Error> {
        let key = p521::PublicKey::from_sec1_bytes(of_peer).ok();
        let key = key.filter(|_| of_peer.first() == Some(&UNCOMPRESSED));
        let shared = self
            .secret
            .diffie_hellman(&key.ok_or(PeerMisbehaved::InvalidKeyShare)?);
        Ok(SharedSecret::from(&shared.raw_secret_bytes()[..]))
    }

    fn pub_key(&self) -> &[u8] {
        &self.public
    }

    fn group(&self) -> NamedGroup {
        NamedGroup::secp521r1
    }
}
