//! The users and how they authenticate: MD5, SCRAM-SHA-256, or a clear-text password.

use std::collections::HashMap;
use std::num::NonZeroU32;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use ring::{digest, hmac, pbkdf2};

use super::error::PgError;

/// An instance blocks a user after so many failures (`auth_login_attempt_max`).
const FAILURES: u64 = 4;

const ITERATIONS: NonZeroU32 = NonZeroU32::new(4096).unwrap();

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Method {
    Md5,
    Scram,
    /// LDAP, which looks to a client like a request for the password in clear text.
    Cleartext,
}

#[derive(Debug, Clone)]
pub struct User {
    pub password: String,
    pub method: Method,
    /// Whether the user may read every table.
    pub privileged: bool,
    /// The only tables that the user may read besides those of the instances, if the user may not use all.
    pub granted: Option<Vec<String>>,
    /// The number of failed logins since the last successful one.
    pub failures: u64,
    /// The same at each instance, which blocks the user by itself.
    pub failures_at: HashMap<usize, u64>,
}

impl User {
    pub fn new(password: &str, method: Method) -> User {
        User {
            password: password.to_owned(),
            method,
            privileged: false,
            granted: None,
            failures: 0,
            failures_at: HashMap::new(),
        }
    }

    pub fn may_use(&self, table: &str) -> bool {
        match &self.granted {
            _ if matches!(table, "_pico_instance" | "_pico_peer_address") => true,
            Some(granted) => granted.iter().any(|one| one == table),
            None => self.privileged || table != "_pico_tier",
        }
    }

    pub fn is_blocked(&self) -> bool {
        self.failures_at.values().any(|count| *count >= FAILURES)
    }
}

/// The users of the cluster.
#[derive(Default)]
pub struct Users(HashMap<String, User>);

impl Users {
    pub fn put(&mut self, name: &str, user: User) {
        self.0.insert(name.to_owned(), user);
    }

    pub fn get(&self, name: &str) -> Option<&User> {
        self.0.get(name)
    }

    pub fn get_mut(&mut self, name: &str) -> Option<&mut User> {
        self.0.get_mut(name)
    }

    /// Records the result of a login. A blocked user fails even with the right password.
    pub fn finish(&mut self, name: &str, node: usize, proven: bool) -> Result<(), PgError> {
        let refusal = PgError::new("28P01", format!("authentication failed for user '{name}'"));
        let user = self.0.get_mut(name).ok_or_else(|| refusal.clone())?;
        let here = user.failures_at.entry(node).or_default();
        if proven && *here < FAILURES {
            (user.failures, *here) = (0, 0);
            return Ok(());
        }
        *here += 1;
        user.failures += 1;
        Err(refusal)
    }
}

/// Returns `md5` and the digest of the salt with the digest of password and name.
pub fn md5_answer(user: &str, password: &str, salt: [u8; 4]) -> String {
    let inner = format!("{:x}", md5::compute(format!("{password}{user}")));
    format!("md5{:x}", md5::compute([inner.as_bytes(), &salt].concat()))
}

/// The SCRAM exchange after the client's first message.
#[derive(Debug)]
pub struct Scram {
    /// The client's first message without its header, and the server's first one.
    messages: String,
    header: String,
    nonce: String,
    salted: [u8; 32],
}

impl Scram {
    /// Reads the client's first message and returns the server's, or
    /// `None` if the client's is malformed.
    pub fn begin(first: &[u8], password: &str) -> Option<(Scram, String)> {
        let first = str::from_utf8(first).ok()?;
        let bare = first
            .strip_prefix("n,,")
            .or_else(|| first.strip_prefix("y,,"))?;
        let nonce = bare.split(',').find_map(|part| part.strip_prefix("r="))?;
        let nonce = format!("{nonce}{:016x}", fastrand::u64(..));
        let salt: [u8; 16] = std::array::from_fn(|_| fastrand::u8(..));
        let mut salted = [0; 32];
        pbkdf2::derive(
            pbkdf2::PBKDF2_HMAC_SHA256,
            ITERATIONS,
            &salt,
            password.as_bytes(),
            &mut salted,
        );
        let answer = format!("r={nonce},s={},i={ITERATIONS}", BASE64.encode(salt));
        let scram = Scram {
            messages: format!("{bare},{answer}"),
            header: BASE64.encode(&first[..3]),
            nonce,
            salted,
        };
        Some((scram, answer))
    }

    /// Checks the client's proof and returns the server's, or `None` if the client's is wrong.
    pub fn finish(&self, last: &[u8]) -> Option<String> {
        let last = str::from_utf8(last).ok()?;
        let (unproven, proof) = last.rsplit_once(",p=")?;
        if unproven != format!("c={},r={}", self.header, self.nonce) {
            return None;
        }
        let whole = format!("{},{unproven}", self.messages);
        let client_key = sign(&self.salted, b"Client Key");
        let stored = digest::digest(&digest::SHA256, client_key.as_ref());
        let signature = sign(stored.as_ref(), whole.as_bytes());
        let proof = BASE64.decode(proof).ok()?;
        let bytes = client_key.as_ref().iter().zip(signature.as_ref());
        let expected: Vec<u8> = bytes.map(|(key, signed)| key ^ signed).collect();
        let server_key = sign(&self.salted, b"Server Key");
        let verifier = sign(server_key.as_ref(), whole.as_bytes());
        (proof == expected).then(|| format!("v={}", BASE64.encode(verifier.as_ref())))
    }
}

fn sign(key: &[u8], message: &[u8]) -> hmac::Tag {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), message)
}
