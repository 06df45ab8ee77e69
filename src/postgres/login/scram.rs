//! The client's side of SCRAM-SHA-256 (RFC 5802, RFC 7677), without I/O.
//!
//! postgres-protocol has one, which refuses more than 100,000 iterations and cannot be interrupted at a deadline.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring::digest::{SHA256, digest};
use ring::hmac;
use ring::rand::{SecureRandom, SystemRandom};
use zeroize::Zeroizing;

use crate::config::postgres::Secret;
use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::net::call::Call;

/// The most iterations that a server may ask for: seconds of work. PostgreSQL's default is 4096.
const MAX_ITERATIONS: u32 = 10_000_000;
/// The number of iterations between two looks at the deadline: a fraction of a millisecond.
const CHECKED_EVERY: u32 = 512;

type Hash = Zeroizing<[u8; 32]>;

/// What the client says about channel binding.
pub(super) enum Binding {
    /// It has none.
    Unsupported,
    /// It has one, and the server does not offer to use it.
    NotOffered,
    /// The hash of the server's certificate.
    EndPoint(Vec<u8>),
}

/// The last salted password of a pool. It spares all connections but the first the iterations, as RFC 5802 suggests.
#[derive(Clone, Default)]
pub(crate) struct SaltedPasswords(Arc<Mutex<Option<Salted>>>);

struct Salted {
    password: Secret,
    salt: Vec<u8>,
    iterations: u32,
    hash: Hash,
}

impl SaltedPasswords {
    fn of(&self, password: &Secret, challenge: &Challenge<'_>, call: &Call<'_>) -> Result<Hash> {
        let Challenge {
            salt, iterations, ..
        } = challenge;
        if let Some(last) = &*self.0.lock()
            && (&last.password, &last.salt, &last.iterations) == (password, salt, iterations)
        {
            return Ok(last.hash.clone());
        }
        let hash = salt_password(password.expose(), salt, *iterations, call)?;
        *self.0.lock() = Some(Salted {
            password: password.clone(),
            salt: salt.clone(),
            iterations: *iterations,
            hash: hash.clone(),
        });
        Ok(hash)
    }
}

/// One exchange.
pub(super) struct Scram {
    binding: Binding,
    /// The client's first message, without its header. The user is that of the start-up message.
    first: String,
    nonce: String,
}

/// What the server must send to prove that it knows the password.
pub(super) struct ServerProof {
    key: hmac::Key,
    transcript: String,
}

/// The server's first message.
struct Challenge<'a> {
    text: &'a str,
    nonce: &'a str,
    salt: Vec<u8>,
    iterations: u32,
}

impl Scram {
    pub(super) fn new(binding: Binding) -> Result<Self> {
        let mut random = [0; 18];
        let filled = SystemRandom::new().fill(&mut random);
        filled.map_err(|_| {
            Error::new(
                ErrorKind::Connect,
                "the system's random number generator failed",
            )
        })?;
        let nonce = STANDARD.encode(random);
        Ok(Scram {
            binding,
            first: format!("n=,r={nonce}"),
            nonce,
        })
    }

    fn header(&self) -> (&'static str, &[u8]) {
        match &self.binding {
            Binding::Unsupported => ("n,,", &[]),
            Binding::NotOffered => ("y,,", &[]),
            Binding::EndPoint(hash) => ("p=tls-server-end-point,,", hash),
        }
    }

    pub(super) fn first_message(&self) -> String {
        format!("{}{}", self.header().0, self.first)
    }

    /// Returns the response to the server's first message, which proves that the client knows the password.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Authentication`] if the message is wrong; the error of `call` if it ends first.
    pub(super) fn respond(
        &self,
        challenge: &[u8],
        password: &Secret,
        known: &SaltedPasswords,
        call: &Call<'_>,
    ) -> Result<(String, ServerProof)> {
        let challenge =
            Challenge::parse(challenge).ok_or_else(|| failed("its challenge is malformed"))?;
        if !challenge.nonce.starts_with(&self.nonce) {
            return Err(failed("its nonce is not that of the client"));
        }
        if challenge.iterations > MAX_ITERATIONS {
            return Err(failed(&format!(
                "it asks for {} iterations, and the limit is {MAX_ITERATIONS}: lower scram_iterations, and set the password again",
                challenge.iterations
            )));
        }
        let salted = key(&*known.of(password, &challenge, call)?);
        let (header, binding) = self.header();
        let binding = STANDARD.encode([header.as_bytes(), binding].concat());
        let response = format!("c={binding},r={}", challenge.nonce);
        let transcript = format!("{},{},{response}", self.first, challenge.text);

        let mut proof = sign(&salted, b"Client Key");
        let stored = key(digest(&SHA256, &*proof).as_ref());
        xor(&mut proof, &sign(&stored, transcript.as_bytes()));
        let of_server = ServerProof {
            key: key(&*sign(&salted, b"Server Key")),
            transcript,
        };
        Ok((
            format!("{response},p={}", STANDARD.encode(*proof)),
            of_server,
        ))
    }
}

impl ServerProof {
    /// Checks the server's last message.
    pub(super) fn verify(&self, message: &[u8]) -> Result<()> {
        let first = message
            .split(|byte| *byte == b',')
            .next()
            .unwrap_or_default();
        let proof = first
            .strip_prefix(b"v=")
            .and_then(|proof| STANDARD.decode(proof).ok());
        let proof = proof.ok_or_else(|| failed("it sends no proof that it knows the password"))?;
        hmac::verify(&self.key, self.transcript.as_bytes(), &proof)
            .map_err(|_| failed("its proof that it knows the password is wrong"))
    }
}

impl<'a> Challenge<'a> {
    /// Parses `r=NONCE,s=SALT,i=ITERATIONS`, which optional extensions may follow.
    fn parse(message: &'a [u8]) -> Option<Self> {
        let text = str::from_utf8(message).ok()?;
        let mut attributes = text.split(',');
        let mut next = |name| attributes.next()?.strip_prefix(name);
        Some(Challenge {
            text,
            nonce: next("r=")?,
            salt: STANDARD.decode(next("s=")?).ok()?,
            iterations: next("i=")?.parse().ok().filter(|count| *count > 0)?,
        })
    }
}

/// PBKDF2 with one block of output. As in PostgreSQL, a password that SASLprep refuses is used as it is.
fn salt_password(password: &str, salt: &[u8], iterations: u32, call: &Call<'_>) -> Result<Hash> {
    let prepared = stringprep::saslprep(password)
        .ok()
        .filter(|text| !text.is_empty());
    let prepared = Zeroizing::new(prepared.map_or_else(|| password.to_owned(), Into::into));
    let password = key(prepared.as_bytes());
    let mut block = sign(&password, &[salt, &1_u32.to_be_bytes()].concat());
    let mut hash = block.clone();
    for done in 1..iterations {
        if done % CHECKED_EVERY == 0 {
            call.check()?;
        }
        let next = hmac::sign(&password, &*block);
        block.copy_from_slice(next.as_ref());
        xor(&mut hash, &block);
    }
    Ok(hash)
}

fn key(bytes: &[u8]) -> hmac::Key {
    hmac::Key::new(hmac::HMAC_SHA256, bytes)
}

fn sign(key: &hmac::Key, message: &[u8]) -> Hash {
    let mut hash = Hash::default();
    hash.copy_from_slice(hmac::sign(key, message).as_ref());
    hash
}

fn xor(into: &mut [u8; 32], other: &[u8; 32]) {
    into.iter_mut()
        .zip(other)
        .for_each(|(byte, other)| *byte ^= other);
}

fn failed(why: &str) -> Error {
    let text = format!("the server failed its part of scram-sha-256: {why}");
    Error::new(ErrorKind::Authentication, text)
}

/// Reads bytes as each message of the server.
#[cfg(any(test, fuzzing))]
pub(crate) fn fuzz(data: &[u8]) {
    if let Some(challenge) = Challenge::parse(data) {
        assert!(challenge.iterations > 0 && !challenge.nonce.contains(','));
    }
    let proof = ServerProof {
        key: key(b"key"),
        transcript: String::new(),
    };
    assert!(proof.verify(data).is_err());
}

#[cfg(test)]
mod tests {
    use std::num::NonZeroU32;

    use ring::pbkdf2;

    use super::*;
    use crate::net::deadline::Deadline;

    #[test]
    fn the_salted_password_is_that_of_pbkdf2_whatever_was_salted_before() {
        let mut random = fastrand::Rng::with_seed(1);
        let known = SaltedPasswords::default();
        for _ in 0..100 {
            let (password, prepared) =
                [("a", "a"), ("I\u{ad}X", "IX"), ("\u{7}", "\u{7}")][random.usize(..3)];
            let challenge = Challenge {
                text: "",
                nonce: "",
                salt: vec![random.u8(..2)],
                iterations: [1, CHECKED_EVERY + 1][random.usize(..2)],
            };
            let mut expected = [0; 32];
            let iterations = NonZeroU32::new(challenge.iterations).unwrap();
            let algorithm = pbkdf2::PBKDF2_HMAC_SHA256;
            pbkdf2::derive(
                algorithm,
                iterations,
                &challenge.salt,
                prepared.as_bytes(),
                &mut expected,
            );
            let hash = known.of(
                &Secret::new(password),
                &challenge,
                &Call::until(Deadline::NONE),
            );
            assert_eq!(*hash.unwrap(), expected);
        }
    }

    #[test]
    fn the_iterations_end_with_the_call() {
        let call = Call::until(Deadline::after(std::time::Duration::from_millis(5)));
        let error = salt_password("a", b"salt", u32::MAX, &call).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Timeout);
    }
}
