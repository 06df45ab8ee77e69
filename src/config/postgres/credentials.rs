//! The function of a program that supplies the user and the password of each new connection.

use std::fmt;
use std::sync::Arc;

use crate::config::postgres::secret::Secret;
use crate::net::deadline::Deadline;

/// The user and password for a new connection, which the callback of
/// [`Config::set_credentials`](crate::Config::set_credentials) may change.
///
/// `Debug` does not show the password.
#[derive(Debug)]
pub struct Credentials {
    pub(crate) address: String,
    pub(crate) deadline: Deadline,
    pub(crate) user: String,
    pub(crate) password: Option<Secret>,
}

impl Credentials {
    /// Returns the address of the server: `host:port`, or the path of a Unix socket.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Returns the deadline after which the library stops waiting for the callback.
    pub fn deadline(&self) -> Deadline {
        self.deadline
    }

    /// Returns the user: the configured one, unless [`set_user`](Self::set_user) has changed it.
    pub fn user(&self) -> &str {
        &self.user
    }

    /// Sets the user. This does not change the database name.
    pub fn set_user(&mut self, user: impl Into<String>) -> &mut Self {
        self.user = user.into();
        self
    }

    /// Sets the password. If it is not set, or is empty, the password from the configuration or its passfile is used.
    pub fn set_password(&mut self, password: impl Into<String>) -> &mut Self {
        self.password = Some(Secret::new(password)).filter(|one| !one.expose().is_empty());
        self
    }
}

type Function =
    dyn Fn(&mut Credentials) -> Result<(), Box<dyn std::error::Error + Send + Sync>> + Send + Sync;

/// The function of [`Config::set_credentials`](crate::Config::set_credentials).
#[derive(Clone)]
pub(crate) struct CredentialsFn(pub(crate) Arc<Function>);

impl fmt::Debug for CredentialsFn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the program's own")
    }
}
