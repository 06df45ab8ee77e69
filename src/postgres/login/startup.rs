//! The login: the start-up message, authentication, and what the server reports about itself before it is ready.

use bytes::BytesMut;
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::authentication::sasl::{SCRAM_SHA_256, SCRAM_SHA_256_PLUS};
use postgres_protocol::message::backend::{
    AUTHENTICATION_TAG, BACKEND_KEY_DATA_TAG, ERROR_RESPONSE_TAG, NOTICE_RESPONSE_TAG,
    NOTIFICATION_RESPONSE_TAG, PARAMETER_STATUS_TAG, READY_FOR_QUERY_TAG,
};
use postgres_protocol::message::frontend;

use crate::config::postgres::{AuthMethod, AuthMethods, ChannelBinding, Secret};
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::postgres::channel::{Channel, Head, MAX_LOGIN, unexpected};
use crate::postgres::error::Failure;
use crate::postgres::login::admission::PasswordTurn;
use crate::postgres::login::scram::{Binding, Scram};
use crate::postgres::options::ConnectOptions;
use crate::postgres::settings::Settings;

// The codes of authentication requests (PostgreSQL's manual, "Message Formats").
const AUTH_OK: u32 = 0;
const AUTH_CLEARTEXT: u32 = 3;
const AUTH_MD5: u32 = 5;
const AUTH_SASL: u32 = 10;
const AUTH_SASL_CONTINUE: u32 = 11;
const AUTH_SASL_FINAL: u32 = 12;

/// The key that a server requires to cancel a statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Key {
    pub(crate) process: [u8; 4],
    pub(crate) secret: [u8; 4],
}

/// What a server asks of the user.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Proof {
    /// It trusts the user, a certificate or a Unix socket.
    #[default]
    None,
    /// SCRAM or MD5, which it checks itself.
    Hash,
    /// The password itself, which it may pass on to LDAP, PAM or RADIUS.
    Password,
}

impl Proof {
    pub(super) fn of(request: u32) -> Self {
        match request {
            AUTH_OK => Proof::None,
            AUTH_MD5 | AUTH_SASL => Proof::Hash,
            _ => Proof::Password,
        }
    }
}

/// What a server has reported about itself before it was ready for the first time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Greeting {
    pub(crate) key: Option<Key>,
    pub(crate) proof: Proof,
    /// Whether it has named the user of the session, as PostgreSQL does and Picodata does not (its `pgproto.rs`).
    names_user: bool,
    /// Whether it is a standby; reported since PostgreSQL 14.
    pub(crate) in_hot_standby: Option<bool>,
    /// Whether its transactions are read-only by default; reported since PostgreSQL 14.
    pub(crate) default_transaction_read_only: Option<bool>,
}

impl Greeting {
    /// Reports whether the server is certainly PostgreSQL. Some proxies in front of one send no key,
    /// and report less about it.
    pub(crate) fn is_of_postgres(&self) -> bool {
        self.key.is_some() || self.names_user
    }

    fn new(key: Option<Key>, proof: Proof, settings: &Settings) -> Self {
        let is_on = |name: &str| settings.get(name).map(|value| value == b"on");
        let names = ["session_authorization", "is_superuser"];
        Greeting {
            key,
            proof,
            names_user: names.iter().any(|name| settings.get(name).is_some()),
            in_hot_standby: is_on("in_hot_standby"),
            default_transaction_read_only: is_on("default_transaction_read_only"),
        }
    }
}

/// A login in progress.
pub(crate) struct StartUp<'a, 't> {
    pub(super) channel: &'a mut Channel,
    pub(super) options: &'a ConnectOptions,
    pub(super) is_encrypted: bool,
    /// The data of the TLS connection that authentication can be bound to.
    pub(super) channel_binding_data: Option<Vec<u8>>,
    pub(super) turn: &'a mut PasswordTurn<'t>,
    pub(super) call: &'a Call<'a>,
    /// The number of bytes that the server has sent.
    pub(super) received: usize,
    /// Whether the server has begun authentication. From then on, the user may be authenticated.
    pub(crate) has_asked: bool,
}

impl StartUp<'_, '_> {
    /// Logs in. Returns what the server has reported about itself by the time it is ready.
    ///
    /// # Errors
    ///
    /// The server's error; [`ErrorKind::Authentication`] if it asks for something that may not be sent;
    /// [`ErrorKind::Connect`] if the connection ends.
    pub(crate) fn run(&mut self) -> Result<Greeting> {
        let options = self.options;
        self.send(|out| write_startup(options, options.application_name.as_deref(), out))?;
        let (code, data) = self.request(self.call)?;
        self.authenticate(code, &data)?;
        let mut key = None;
        loop {
            let head = self.next(self.call)?;
            match (head.tag, self.channel.body(head)) {
                (READY_FOR_QUERY_TAG, _) => break,
                (BACKEND_KEY_DATA_TAG, [a, b, c, d, e, f, g, h]) => {
                    key = Some(Key {
                        process: [*a, *b, *c, *d],
                        secret: [*e, *f, *g, *h],
                    });
                }
                (tag, _) => return Err(unexpected(tag)),
            }
        }
        self.channel.logged_in();
        Ok(Greeting::new(key, Proof::of(code), &self.channel.settings))
    }

    /// Authenticates the user in the way that the server asks for.
    fn authenticate(&mut self, code: u32, data: &[u8]) -> Result<()> {
        let options = self.options;
        if let Some(admitted) = &options.require_auth {
            check_admitted(code, admitted)?;
        }
        let allow_cleartext = options.allow_cleartext || self.is_encrypted;
        check_authentication(code, options.password.is_some(), allow_cleartext)?;
        if code != AUTH_SASL && options.channel_binding == ChannelBinding::Require {
            return Err(channel_binding_error());
        }
        let secret = options.password.clone().unwrap_or_else(|| Secret::new(""));
        let password = secret.expose().as_bytes();
        let (code, _) = match (code, data) {
            (AUTH_OK, []) => return Ok(()),
            (AUTH_CLEARTEXT, []) => self.prove(|out| frontend::password_message(password, out))?,
            (AUTH_MD5, [a, b, c, d]) => {
                let hash = md5_hash(options.user.as_bytes(), password, [*a, *b, *c, *d]);
                self.prove(|out| frontend::password_message(hash.as_bytes(), out))?
            }
            (AUTH_SASL, mechanisms) => {
                self.scram(&secret, mechanisms)?;
                self.request(self.call)?
            }
            _ => return Err(malformed()),
        };
        if code != AUTH_OK {
            return Err(malformed());
        }
        self.turn.admitted();
        Ok(())
    }

    /// Authenticates with SCRAM-SHA-256, by which the server also proves that it knows the
    /// password (RFC 5802, RFC 7677).
    fn scram(&mut self, password: &Secret, mechanisms: &[u8]) -> Result<()> {
        let names = mechanisms.strip_suffix(b"\0\0").unwrap_or_default();
        let offers = |wanted: &str| {
            names
                .split(|byte| *byte == 0)
                .any(|name| name == wanted.as_bytes())
        };
        let (binding, mechanism) = match self.channel_binding_data.take() {
            Some(channel_binding_data) if offers(SCRAM_SHA_256_PLUS) => {
                (Binding::EndPoint(channel_binding_data), SCRAM_SHA_256_PLUS)
            }
            _ if self.options.channel_binding == ChannelBinding::Require => {
                return Err(channel_binding_error());
            }
            _ if !offers(SCRAM_SHA_256) => {
                let text =
                    "the server does not offer scram-sha-256, the only supported SASL mechanism";
                return Err(Error::new(ErrorKind::Authentication, text));
            }
            Some(_) => (Binding::NotOffered, SCRAM_SHA_256),
            None => (Binding::Unsupported, SCRAM_SHA_256),
        };
        let scram = Scram::new(binding)?;
        let first = scram.first_message();
        self.send(|out| frontend::sasl_initial_response(mechanism, first.as_bytes(), out))?;
        let (code, challenge) = self.request(self.call)?;
        if code != AUTH_SASL_CONTINUE {
            return Err(malformed());
        }
        let known = &self.options.salted_passwords;
        let (response, expected) = scram.respond(&challenge, password, known, self.call)?;
        let (code, proof) = self.prove(|out| frontend::sasl_response(response.as_bytes(), out))?;
        if code != AUTH_SASL_FINAL {
            return Err(malformed());
        }
        expected.verify(&proof)
    }

    /// Sends the password, or the proof that it is known, once no other thread is waiting for a server to check it.
    /// Returns the server's response.
    fn prove(
        &mut self,
        write: impl FnOnce(&mut BytesMut) -> std::io::Result<()>,
    ) -> Result<(u32, Vec<u8>)> {
        self.turn.take(self.call)?;
        self.send(write)?;
        let soon = self.call.at_most(Deadline::after(self.turn.time_limit()));
        match self.request(&soon) {
            Err(error) if error.kind() == ErrorKind::Timeout && self.call.check().is_ok() => {
                self.turn.give_back();
                self.request(self.call)
            }
            answered => answered,
        }
    }

    /// Waits for the next authentication message. Returns its code, and the data after that.
    fn request(&mut self, call: &Call<'_>) -> Result<(u32, Vec<u8>)> {
        let head = self.next(call)?;
        if head.tag != AUTHENTICATION_TAG {
            return Err(unexpected(head.tag));
        }
        self.has_asked = true;
        let (code, data) = self
            .channel
            .body(head)
            .split_first_chunk()
            .ok_or_else(malformed)?;
        Ok((u32::from_be_bytes(*code), data.to_vec()))
    }

    fn send(&mut self, write: impl FnOnce(&mut BytesMut) -> std::io::Result<()>) -> Result<()> {
        let mut message = BytesMut::new();
        write(&mut message).map_err(|error| {
            let text = "a login message cannot be encoded";
            Error::new(ErrorKind::Config, text).with_source(error)
        })?;
        self.channel.queue(|requests| {
            requests.messages.extend_from_slice(&message);
            Ok(())
        })
    }

    /// Waits for the next message that is not a notice or a parameter.
    fn next(&mut self, call: &Call<'_>) -> Result<Head> {
        loop {
            // Notices may arrive as fast as they are read, so that no wait ever checks the deadline.
            call.check()?;
            self.channel
                .receive(call)
                .map_err(|failure| ended(failure.error))?;
            let Some(head) = self.channel.peek()? else {
                continue;
            };
            self.channel.take(head);
            self.received += head.len;
            if self.received > MAX_LOGIN {
                let text = format!(
                    "the server sent {} bytes during the login and is still not ready",
                    self.received
                );
                return Err(Error::new(ErrorKind::Protocol, text));
            }
            match head.tag {
                NOTICE_RESPONSE_TAG | NOTIFICATION_RESPONSE_TAG | PARAMETER_STATUS_TAG => {
                    self.channel.note(head);
                }
                ERROR_RESPONSE_TAG => {
                    let failure = Failure::of_response(self.channel.body(head));
                    let (Ok(failure) | Err(failure)) = failure;
                    return Err(failure.error.with_outcome(Outcome::NotSent));
                }
                _ => return Ok(head),
            }
        }
    }
}

/// Writes the first message of a login.
pub(super) fn write_startup(
    options: &ConnectOptions,
    application: Option<&str>,
    out: &mut BytesMut,
) -> std::io::Result<()> {
    let own = [
        ("client_encoding", Some("UTF8")),
        ("user", Some(&*options.user)),
        ("database", options.database.as_deref()),
        ("options", options.options.as_deref()),
        ("application_name", application),
    ];
    let own = own
        .into_iter()
        .filter_map(|(name, value)| Some((name, value?)));
    let more = options.startup.iter().chain(&options.startup_parameters);
    let more = more.map(|(name, value)| (name.as_str(), value.as_str()));
    frontend::startup_message(own.chain(more), out)
}

/// Returns the error for a connection that ended during the login.
pub(super) fn ended(error: Error) -> Error {
    if error.kind() != ErrorKind::Disconnected {
        return error;
    }
    let text = format!("{} during the start-up", error.message());
    Error::new(ErrorKind::Connect, text).with_source(error)
}

fn channel_binding_error() -> Error {
    let text = "channel_binding is `require`, but the server does not support channel binding";
    Error::new(ErrorKind::Authentication, text)
}

fn malformed() -> Error {
    let text = "the server sent a malformed authentication message";
    Error::new(ErrorKind::Protocol, text)
}

/// Returns an error if the authentication method that the server asks for first is not admitted.
fn check_admitted(code: u32, admitted: &AuthMethods) -> Result<()> {
    let method = match code {
        AUTH_OK => AuthMethod::None,
        AUTH_CLEARTEXT => AuthMethod::Password,
        AUTH_MD5 => AuthMethod::Md5,
        AUTH_SASL => AuthMethod::ScramSha256,
        // This library does not offer the method, which is reported below.
        _ => return Ok(()),
    };
    if admitted.admits(method) {
        return Ok(());
    }
    Err(Error::new(
        ErrorKind::Authentication,
        format!(
            "the server asks for the authentication method {}, but the option require_auth only allows {admitted}",
            method.as_str()
        ),
    ))
}

/// Returns an error if the client must not fulfil an authentication request.
fn check_authentication(code: u32, has_password: bool, allow_cleartext: bool) -> Result<()> {
    let fault = match code {
        AUTH_OK => return Ok(()),
        AUTH_CLEARTEXT if has_password && !allow_cleartext => {
            "the server asks for the password in clear text, and the connection is not encrypted: turn \
             tls on, or allow clear text with allow_cleartext_password=on"
        }
        AUTH_CLEARTEXT | AUTH_MD5 | AUTH_SASL => {
            if has_password {
                return Ok(());
            }
            "the server asks for a password, and none is configured"
        }
        _ => {
            "the server asks for an unsupported authentication method (kerberos, gssapi or sspi); \
             md5, scram-sha-256 and clear text over tls are supported"
        }
    };
    Err(Error::new(ErrorKind::Authentication, fault))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_forbidden_authentication_method_is_refused() {
        for (methods, code, admitted) in [
            ("scram-sha-256", 10, true),
            ("scram-sha-256", AUTH_MD5, false),
            ("scram-sha-256", AUTH_CLEARTEXT, false),
            ("scram-sha-256", AUTH_OK, false),
            ("!password", AUTH_MD5, true),
            ("!password", AUTH_CLEARTEXT, false),
            ("none", AUTH_OK, true),
            ("none", AUTH_MD5, false),
        ] {
            let methods = AuthMethods::parse(methods).unwrap();
            let verdict = check_admitted(code, &methods);
            assert_eq!(verdict.is_ok(), admitted, "{methods} {code}");
        }
    }

    #[test]
    fn only_a_password_that_is_safe_is_given() {
        for (code, has_password, allow_cleartext, allowed) in [
            (AUTH_OK, false, false, true),
            (AUTH_CLEARTEXT, true, false, false),
            (AUTH_CLEARTEXT, true, true, true),
            (AUTH_CLEARTEXT, false, true, false),
            (AUTH_MD5, true, false, true),
            (AUTH_MD5, false, false, false),
            (10, true, false, true),
            (10, false, false, false),
            (7, true, true, false),
            (2, true, true, false),
        ] {
            let verdict = check_authentication(code, has_password, allow_cleartext);
            assert_eq!(verdict.is_ok(), allowed, "{code} {has_password}");
            if let Err(error) = verdict {
                assert_eq!(error.kind(), ErrorKind::Authentication);
            }
        }
    }
}
