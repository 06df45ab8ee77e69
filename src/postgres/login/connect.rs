//! Opens a session at an address, over TLS or not, and sends the request to cancel the statement of a session.
//!
//! With `prefer` and `allow`, the other way is tried only if the server has not begun authentication: a 28000 before
//! that comes from pg_hba.conf, while one after the password means that the role may not log in. Neither mode
//! verifies a certificate, since an attacker could as well answer that the server has no TLS.
//!
//! A failed handshake is an error in every mode: the server has offered TLS, so its program expects to be encrypted.

use std::os::fd::AsFd;
use std::sync::Arc;

use rustix::event::PollFlags;

use crate::config::postgres::ChannelBinding;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::address::Address;
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::socket::{Socket, disconnected};
use crate::postgres::cancel_request::CancelRequest;
use crate::postgres::channel::Channel;
use crate::postgres::encryption::Encryption;
use crate::postgres::login::admission::PasswordTurn;
use crate::postgres::login::startup::{Key, StartUp, ended};
use crate::postgres::options::ConnectOptions;
use crate::postgres::session::PostgresSession;

// Codes that are sent in place of a protocol version (PostgreSQL's manual, "Message Formats").
const SSL_REQUEST: u32 = 80_877_103;
const CANCEL_REQUEST: u32 = 80_877_102;

/// The SQLSTATE with which PostgreSQL and Picodata refuse a connection because it is not encrypted, or because it is.
const NOT_ADMITTED: &str = "28000";

/// A connection that did not become a session.
#[derive(Debug)]
pub(crate) struct Refused {
    pub(crate) error: Error,
    reason: Reason,
}

/// What a refusal has to do with encryption. All but `Other` come before the server has begun authentication.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reason {
    /// The server may not admit the user in this way, encrypted or not.
    NotAdmitted,
    TlsFailed,
    Other,
}

impl Reason {
    fn of(error: &Error) -> Reason {
        match error.kind() {
            ErrorKind::Tls => Reason::TlsFailed,
            _ if error.sqlstate() == Some(NOT_ADMITTED) => Reason::NotAdmitted,
            _ => Reason::Other,
        }
    }
}

impl From<Error> for Refused {
    fn from(error: Error) -> Self {
        Refused {
            error,
            reason: Reason::Other,
        }
    }
}

/// Opens a session with the server at `address`. Tries the password once, when it is this thread's `turn`.
///
/// Blocks until `call` ends or the connect timeout of the options has passed, at the latest.
///
/// # Errors
///
/// [`ErrorKind::Authentication`] and other permanent errors as the server returns them; [`ErrorKind::Connect`] if the
/// server cannot be reached, does not respond in time, or accepts no connection now.
pub(crate) fn connect(
    address: &str,
    options: &Arc<ConnectOptions>,
    turn: &mut PasswordTurn<'_>,
    call: &Call<'_>,
) -> Result<PostgresSession> {
    options.check()?;
    let bounded = call.at_most(Deadline::after(options.connect_timeout));
    open(address, options, turn, &bounded).map_err(|error| {
        if error.kind() == ErrorKind::Timeout && call.check().is_ok() {
            return Error::new(
                ErrorKind::Connect,
                format!("no response within {:?}", options.connect_timeout),
            );
        }
        error
    })
}

/// Opens a session with the encryption that the options prefer, and retries with the other one if they allow that.
///
/// | the server | `allow` | `prefer` |
/// | --- | --- | --- |
/// | accepts the first way | plain text | TLS |
/// | has no TLS (`N`) | – | plain text, over the same connection |
/// | fails in the handshake | – | an error |
/// | refuses with 28000 before authentication | TLS | plain text |
/// | refuses after that | its error | its error |
fn open(
    address: &str,
    options: &Arc<ConnectOptions>,
    turn: &mut PasswordTurn<'_>,
    call: &Call<'_>,
) -> Result<PostgresSession> {
    let (first, second) = options.encryption.ways(address)?;
    let refused = match open_as(first, address, options, turn, call) {
        Ok(session) => return Ok(session),
        Err(refused) => refused,
    };
    let second = match (second, refused.reason) {
        (Some(second), Reason::NotAdmitted) => second,
        (Some(_), Reason::TlsFailed) => {
            return Err(refused.error.and(
                "plain text is not tried, since the server offers tls: set sslmode to `disable` for that",
            ));
        }
        _ => return Err(refused.error),
    };
    let (tried, next) = match second {
        Encryption::Never => ("over tls", "in plain text"),
        _ => ("in plain text", "over tls"),
    };
    let first = refused.error;
    let text = first.message();
    let logger = &options.logger;
    match second {
        Encryption::Never => logger.info(format_args!("{address}: {tried}: {text}; trying {next}")),
        // With `allow`, this is normal.
        _ => logger.debug(format_args!("{address}: {tried}: {text}; trying {next}")),
    }
    open_as(second, address, options, turn, call).map_err(|again| {
        // If the server refuses both ways, its first error says more.
        let (error, how, other, how_other) = match again.reason {
            Reason::Other => (again.error, next, first, tried),
            _ => (first, tried, again.error, next),
        };
        error.context(format_args!("{how_other}: {}; {how}", other.message()))
    })
}

/// Opens a session over one connection.
fn open_as(
    encryption: Encryption,
    address: &str,
    options: &Arc<ConnectOptions>,
    turn: &mut PasswordTurn<'_>,
    call: &Call<'_>,
) -> Result<PostgresSession, Refused> {
    let socket = dial(address, options, &encryption, call)?;
    let is_encrypted = socket.is_encrypted();
    let wants_other = !matches!(encryption, Encryption::IfOffered(_)) || is_encrypted;
    let options = Arc::new(ConnectOptions {
        encryption: encryption.settled(is_encrypted),
        ..(**options).clone()
    });
    start(socket, address, &options, turn, call).map_err(|refused| match wants_other {
        true => refused,
        // If the server has no TLS, plain text is the only way.
        false => refused.error.into(),
    })
}

/// Logs in over a connected socket.
pub(crate) fn start(
    socket: Socket,
    address: &str,
    options: &Arc<ConnectOptions>,
    turn: &mut PasswordTurn<'_>,
    call: &Call<'_>,
) -> Result<PostgresSession, Refused> {
    let channel_binding_data = match options.channel_binding {
        ChannelBinding::Disable => None,
        _ => socket.channel_binding_data(),
    };
    if channel_binding_data.is_none() && options.channel_binding == ChannelBinding::Require {
        let text = "channel_binding is `require`, but authentication cannot be bound to this connection: set sslmode to `require` or \
                    better, and give the server a certificate that has a key of a supported type, and is \
                    signed with a hash (not ed25519)";
        return Err(Error::new(ErrorKind::Tls, text).into());
    }
    let is_encrypted = socket.is_encrypted();
    let mut channel = Channel::new(socket, options);
    let mut login = StartUp {
        channel: &mut channel,
        options,
        is_encrypted,
        channel_binding_data,
        turn,
        call,
        received: 0,
        has_asked: false,
    };
    let greeting = login.run().map_err(|error| Refused {
        // With TLS 1.3, the server checks the client's certificate only after the client has begun to send.
        reason: match login.has_asked {
            true => Reason::Other,
            false => Reason::of(&error),
        },
        error,
    })?;
    let options = Arc::clone(options);
    Ok(PostgresSession::new(channel, address, options, greeting))
}

/// Connects a socket, and encrypts it if requested.
pub(super) fn dial(
    address: &str,
    options: &ConnectOptions,
    encryption: &Encryption,
    call: &Call<'_>,
) -> Result<Socket, Refused> {
    let mut socket = options.dialer.dial(address, call)?;
    let (Encryption::Always(tls) | Encryption::IfOffered(tls)) = encryption else {
        return Ok(socket);
    };
    if tls.protocol().is_none() && !request_tls(&mut socket, call)? {
        if let Encryption::IfOffered(_) = encryption {
            return Ok(socket);
        }
        return Err(Refused {
            error: Error::new(
                ErrorKind::Tls,
                "the server does not support tls: enable it there, or set sslmode to `disable`",
            ),
            reason: Reason::NotAdmitted,
        });
    }
    let host = Address::parse(address, None).ok();
    let host = host.as_ref().and_then(Address::host).unwrap_or_default();
    socket.start_tls(tls, host, call).map_err(|error| Refused {
        reason: match error.kind() {
            ErrorKind::Disconnected => Reason::TlsFailed,
            _ => Reason::of(&error),
        },
        error: match tls.protocol() {
            Some(_) if has_no_tls(&error) => error.and(
                "sslnegotiation=direct needs PostgreSQL 17 or later; for others, set it to `postgres`",
            ),
            _ => error,
        },
    })
}

/// Reports whether a server has answered the start of TLS with something else, or by closing the connection.
fn has_no_tls(error: &Error) -> bool {
    let source = std::error::Error::source(error).and_then(|source| source.downcast_ref());
    error.kind() == ErrorKind::Disconnected
        || matches!(source, Some(rustls::Error::InvalidMessage(_)))
}

/// Requests TLS from the server (manual, "SSL Session Encryption"). Returns false if it has none. The response is one
/// byte; what follows it belongs to TLS.
pub(super) fn request_tls(socket: &mut Socket, call: &Call<'_>) -> Result<bool, Refused> {
    let request = [8, SSL_REQUEST].map(u32::to_be_bytes).concat();
    let mut answer = [0];
    let count = write(socket, &request, call).and_then(|()| read(socket, &mut answer, call));
    let text = match (count.map_err(ended)?, &answer) {
        (0, _) => "the server closed the connection during the start-up, when it was asked for tls",
        (_, b"S") => return Ok(true),
        (_, b"N") => return Ok(false),
        // PostgreSQL's response if it cannot fork. The text is not shown, since anyone may have sent it (CVE-2024-10977).
        (_, b"E") => {
            "the server cannot start a session now (see its log), or does not understand a request for tls (set sslmode \
             to `disable`)"
        }
        _ => {
            let text = "the server does not understand a request for tls: correct its address, or set sslmode to `disable`";
            return Err(Error::new(ErrorKind::Tls, text).into());
        }
    };
    Err(Error::new(ErrorKind::Connect, text).into())
}

/// Asks the server to cancel the statement of the session with `key`. Does not wait for it.
///
/// The outcome of an error is that of the request: with `Unknown`, it may still cancel a later statement.
pub(crate) fn send_cancel(
    address: &str,
    options: &ConnectOptions,
    key: Key,
    call: &Call<'_>,
) -> Result<CancelRequest> {
    // The connection is encrypted like that of the session.
    let dialled = dial(address, options, &options.encryption, call);
    let mut socket = dialled.map_err(|refused| refused.error)?;
    let code = CANCEL_REQUEST.to_be_bytes();
    let request = [16_u32.to_be_bytes(), code, key.process, key.secret].concat();
    write(&mut socket, &request, call).map_err(|error| error.with_outcome(Outcome::Unknown))?;
    Ok(CancelRequest::new(socket, options.pooler.is_seen()))
}

pub(super) fn write(socket: &mut Socket, mut left: &[u8], call: &Call<'_>) -> Result<()> {
    while !left.is_empty() || socket.wants_write() {
        let written = if left.is_empty() {
            socket.try_flush().map(|()| 0)
        } else {
            socket.try_write(left)
        };
        match written {
            Ok(count) => left = left.get(count..).unwrap_or_default(),
            Err(error) if is_pause(&error) => {
                call.wait_fd(socket.as_fd(), PollFlags::OUT)?;
            }
            Err(error) => return Err(disconnected(&error)),
        }
    }
    Ok(())
}

/// Returns 0 at the end of the stream.
pub(super) fn read(socket: &mut Socket, buffer: &mut [u8], call: &Call<'_>) -> Result<usize> {
    loop {
        match socket.try_read(buffer) {
            Ok(count) => return Ok(count),
            Err(error) if is_pause(&error) => {
                call.wait_fd(socket.as_fd(), PollFlags::IN)?;
            }
            // A server may close the connection without a close_notify of TLS.
            Err(error) if error.kind() == std::io::ErrorKind::UnexpectedEof => return Ok(0),
            Err(error) => return Err(disconnected(&error)),
        }
    }
}

fn is_pause(error: &std::io::Error) -> bool {
    matches!(
        error.kind(),
        std::io::ErrorKind::WouldBlock | std::io::ErrorKind::Interrupted
    )
}
