//! A TLS connection without its socket.

use std::fmt;
use std::io::{self, Read, Write};

use rustls::Connection;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};

use crate::error::{Error, ErrorKind, Result};
use crate::net::tls::certificate::{channel_binding_data, parse};
use crate::net::tls::failure::{failure, failure_of_client};
use crate::net::tls::role::Role;

/// The result of [`TlsSession::read_tls`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TlsRead {
    /// Bytes were received, or plain text is still to be taken with [`TlsSession::read_plain`]. Check the
    /// session again before waiting.
    Progress,
    /// The socket has no bytes now. Wait until it is readable.
    WouldBlock,
    /// The peer has closed the connection, and nothing more will arrive. [`TlsSession::read_plain`] tells a
    /// clean end from a truncation.
    Eof,
}

/// One end of a TLS connection, for a socket that the caller owns.
///
/// No method waits, unless the `Read` or `Write` passed to it does. A caller with a non-blocking socket runs
/// this loop, and waits in `poll(2)` within its deadline:
///
/// ```text
/// while session.is_handshaking() || session.wants_write():
///     if session.wants_write():  session.write_tls(socket), or wait until writable
///     else:                      session.read_tls(socket),  or wait until readable
/// ```
///
/// - After the handshake, read with `read_plain`. When that returns `WouldBlock`, first write what
///   [`wants_write`](TlsSession::wants_write) reports (a peer may ask for new keys while it
///   sends), then call `read_tls`.
/// - In TLS 1.3, the handshake ends before the peer has checked the client's certificate. If the peer refuses
///   it, a later `read_tls` returns the error.
/// - **After an error from `read_tls`, call [`write_tls`](TlsSession::write_tls) until `wants_write` is false**,
///   as far as the deadline allows, and then close the socket: an alert that tells the peer the reason is
///   waiting to be sent. Each further `read_tls` returns the same error.
/// - Errors have the outcome `NotSent`, which is correct for the handshake. Later, the caller knows what it has
///   sent and must set the outcome.
///
/// A session may move between threads, but only one thread at a time may use it.
pub struct TlsSession {
    connection: Connection,
    /// The name of the server, or `None` if the peer is a client.
    name: Option<ServerName<'static>>,
    has_client_cert: bool,
    began: UnixTime,
    closing: bool,
    /// The number of bytes of plain text that were received and not yet taken.
    unread: usize,
}

impl TlsSession {
    /// Creates one end of a connection. `name` is that of the server, or `None` at the server's end.
    pub(super) fn new(
        connection: Connection,
        name: Option<ServerName<'static>>,
        has_client_cert: bool,
    ) -> Self {
        TlsSession {
            connection,
            name,
            has_client_cert,
            began: UnixTime::now(),
            closing: false,
            unread: 0,
        }
    }

    /// Returns the channel binding for an authentication over the session, once the handshake is complete.
    pub(crate) fn channel_binding_data(&self) -> Option<Vec<u8>> {
        channel_binding_data(self.connection.peer_certificates()?.first()?)
    }

    /// Returns the certificates of the peer, whether that is the server, and when the session began.
    pub(super) fn peer(&self) -> (&[CertificateDer<'static>], bool, UnixTime) {
        let chain = self.connection.peer_certificates().unwrap_or_default();
        (chain, self.name.is_some(), self.began)
    }

    /// Returns the common name and the role in the certificate of a client, once that is verified.
    pub(crate) fn client(&self) -> Option<(String, Option<Role>)> {
        let certificate = parse(self.connection.peer_certificates()?.first()?)?;
        let name = certificate.subject().iter_common_name().next();
        let name = name.and_then(|name| name.as_str().ok()).unwrap_or_default();
        Some((name.to_owned(), Role::of(&certificate).ok()?))
    }

    /// Reports whether the peer has agreed to speak `protocol`, once the handshake is complete.
    pub(crate) fn speaks(&self, protocol: &str) -> bool {
        self.connection.alpn_protocol() == Some(protocol.as_bytes())
    }

    /// Reports whether [`read_tls`](TlsSession::read_tls) could make progress. Returns false while plain text
    /// waits to be taken, and after the peer's `close_notify`.
    pub fn wants_read(&self) -> bool {
        self.connection.wants_read()
    }

    /// Reports whether [`write_tls`](TlsSession::write_tls) has something to write.
    pub fn wants_write(&self) -> bool {
        self.connection.wants_write()
    }

    /// Reports whether the handshake is still in progress.
    pub fn is_handshaking(&self) -> bool {
        self.connection.is_handshaking()
    }

    /// Accepts as much of `plain` for encryption as fits the session's buffer of 64 KiB, and returns the number
    /// of bytes. 0 means that the buffer is full: call [`write_tls`](TlsSession::write_tls) first. During the
    /// handshake, the text is kept, and is sent when the handshake is complete.
    ///
    /// # Errors
    /// [`ErrorKind::Closed`] after [`send_close_notify`](TlsSession::send_close_notify).
    pub fn write_plain(&mut self, plain: &[u8]) -> Result<usize> {
        if self.closing {
            return Err(Error::new(
                ErrorKind::Closed,
                "the tls session was closed by this side",
            ));
        }
        self.connection.writer().write(plain).map_err(|error| {
            Error::new(ErrorKind::Tls, format!("cannot encrypt: {error}")).with_source(error)
        })
    }

    /// Copies received plain text into `buffer` and returns the number of bytes.
    ///
    /// 0 is the clean end: the peer has sent `close_notify` (or `buffer` is empty).
    ///
    /// # Errors
    /// [`io::ErrorKind::WouldBlock`] if there is no text now. [`io::ErrorKind::UnexpectedEof`] if the connection
    /// ended without `close_notify`, so that the received text may be incomplete.
    pub fn read_plain(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if buffer.is_empty() {
            return Ok(0);
        }
        let count = self
            .connection
            .reader()
            .read(buffer)
            .map_err(|error| match error.kind() {
                io::ErrorKind::UnexpectedEof => io::Error::new(
                    io::ErrorKind::UnexpectedEof,
                    "the peer ended the connection without tls close_notify",
                ),
                _ => error,
            })?;
        self.unread = self.unread.saturating_sub(count);
        Ok(count)
    }

    /// Reads once from the socket and processes the received bytes. An interrupted read is retried. While plain
    /// text waits to be taken, reads nothing and returns [`TlsRead::Progress`].
    ///
    /// # Errors
    /// [`ErrorKind::Tls`] if the peer is refused, refuses this side, or breaks the protocol; [`TlsSession`] says
    /// what to do then. [`ErrorKind::Disconnected`] if the socket failed, or if the peer closed it during the
    /// handshake, as both a server that is shutting down and one without TLS do.
    pub fn read_tls(&mut self, from: &mut dyn Read) -> Result<TlsRead> {
        self.process()?;
        if self.unread > 0 {
            return Ok(TlsRead::Progress);
        }
        let count = loop {
            match self.connection.read_tls(from) {
                Ok(count) => break count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    return Ok(TlsRead::WouldBlock);
                }
                Err(error) => return Err(self.broken(error)),
            }
        };
        self.process()?;
        if count > 0 {
            Ok(TlsRead::Progress)
        } else if self.connection.is_handshaking() {
            Err(self.ended_in_handshake())
        } else {
            Ok(TlsRead::Eof)
        }
    }

    /// Writes once to the socket and returns the number of bytes. An interrupted write is retried. Errors are
    /// those of the socket, including [`io::ErrorKind::WouldBlock`].
    pub fn write_tls(&mut self, to: &mut dyn Write) -> io::Result<usize> {
        loop {
            match self.connection.write_tls(to) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                other => return other,
            }
        }
    }

    /// Queues the clean end of this side's data, which [`write_tls`](TlsSession::write_tls) sends. Reading
    /// continues until the peer ends too. A second call does nothing.
    pub fn send_close_notify(&mut self) {
        if !self.closing {
            self.closing = true;
            self.connection.send_close_notify();
        }
    }

    /// Processes received bytes. Once it has failed, it fails every time.
    fn process(&mut self) -> Result<()> {
        match self.connection.process_new_packets() {
            Ok(state) => {
                self.unread = state.plaintext_bytes_to_read();
                Ok(())
            }
            Err(error) => Err(match &self.name {
                Some(name) => failure(
                    error,
                    name,
                    self.has_client_cert,
                    self.connection.is_handshaking(),
                ),
                None => failure_of_client(error),
            }),
        }
    }

    fn broken(&self, error: io::Error) -> Error {
        let message = match self.connection.is_handshaking() {
            true => format!(
                "the connection broke during the tls handshake: {error}; check that the peer uses tls on this port"
            ),
            false => format!("the connection broke: {error}"),
        };
        Error::new(ErrorKind::Disconnected, message).with_source(error)
    }

    fn ended_in_handshake(&self) -> Error {
        let demand = if self.has_client_cert || self.name.is_none() {
            ""
        } else {
            ", or demands a client certificate (set sslcert and sslkey)"
        };
        Error::new(
            ErrorKind::Disconnected,
            format!(
                "the peer closed the connection during the tls handshake: it is shutting down, does not use tls on \
                 this port{demand}"
            ),
        )
    }
}

impl fmt::Debug for TlsSession {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TlsSession")
            .field("name", &self.name)
            .field("handshaking", &self.connection.is_handshaking())
            .field("version", &self.connection.protocol_version())
            .field("closing", &self.closing)
            .field("unread", &self.unread)
            .finish_non_exhaustive()
    }
}
