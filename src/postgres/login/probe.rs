//! Asks a server for a sign of life on a new connection, without a password.

use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use postgres_protocol::message::backend::{
    AUTHENTICATION_TAG, ERROR_RESPONSE_TAG, READY_FOR_QUERY_TAG,
};

use crate::error::{Error, ErrorKind, Result};
use crate::net::address::Address;
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::socket::Socket;
use crate::postgres::channel::Channel;
use crate::postgres::encryption::Encryption;
use crate::postgres::liveness::is_silence;
use crate::postgres::login::connect::{dial, read, request_tls, write};
use crate::postgres::login::startup::{Greeting, Proof, ended, write_startup};
use crate::postgres::options::ConnectOptions;
use crate::postgres::session::PostgresSession;

const GSSENC_REQUEST: u32 = 80_877_104;

/// A server that asks for no password says nothing until the session is ready, which libraries and login triggers may delay. For a
/// name of more than 63 bytes it sends a notice before those, once it has opened the database.
const NAME: &str = "quorate: checks that the server responds while a statement waits for it";

/// The least time for the rest of an answer whose beginning has come, and the most for the end of a login.
const GRACE: Duration = Duration::from_millis(500);

/// How a server has taken a question.
pub(crate) enum Reply {
    /// The other side has closed the connection without a word.
    Closed,
    Alive,
    /// It is alive, and the question was a burden to it: it has refused the login, or has been slow to finish it.
    Burdened,
    /// It has asked for no password.
    Session(Box<PostgresSession>),
}

/// Questions to a server, with the options of an earlier session there.
pub(crate) struct Probe<'a> {
    address: &'a str,
    options: &'a Arc<ConnectOptions>,
    /// The connection of a question that has got no answer in its time.
    pub(crate) unanswered: Option<Channel>,
}

impl<'a> Probe<'a> {
    pub(crate) fn new(address: &'a str, options: &'a Arc<ConnectOptions>) -> Self {
        Probe {
            address,
            options,
            unanswered: None,
        }
    }

    fn keep(&mut self, socket: Socket, error: Error) -> Error {
        self.unanswered = Some(Channel::new(socket, self.options));
        error
    }

    /// Has the server greet, for which it needs no disk, no lock and no free connection.
    ///
    /// It is asked for GSSAPI encryption, since it logs no error if the client leaves after that answer, as it does after the one for TLS.
    pub(crate) fn knock(&mut self, mut socket: Socket, call: &Call<'_>) -> Result<Reply> {
        let (address, options) = (self.address, self.options);
        let request = [8, GSSENC_REQUEST].map(u32::to_be_bytes).concat();
        match write(&mut socket, &request, call).and_then(|()| read(&mut socket, &mut [0], call)) {
            Ok(1..) => return Ok(Reply::Alive),
            Err(error) if error.kind() != ErrorKind::Disconnected => {
                return Err(self.keep(socket, error));
            }
            _ => {}
        }
        // A proxy has no server behind it, or does not know the request.
        let asked = match &options.encryption {
            Encryption::Never => {
                request_tls(&mut options.dialer.dial(address, call)?, call).map(drop)
            }
            encryption => dial(address, options, encryption, call).map(drop),
        };
        asked.map_or_else(|refused| closed(refused.error), |()| Ok(Reply::Alive))
    }

    /// Begins a login. The server's first message is its sign of life, for which it reads its catalog.
    pub(crate) fn begin_login(&mut self, socket: Socket, call: &Call<'_>) -> Result<Reply> {
        match self.await_message(socket, *call) {
            Ok(channel) => Ok(self.end_login(channel, call)),
            Err(error) if error.kind() == ErrorKind::Tls => Ok(Reply::Burdened),
            Err(error) => closed(ended(error)),
        }
    }

    fn await_message(&mut self, mut socket: Socket, mut call: Call<'_>) -> Result<Channel> {
        if let Encryption::Always(tls) = &self.options.encryption {
            match tls
                .protocol()
                .map_or_else(|| request_tls(&mut socket, &call), |_| Ok(true))
            {
                Ok(true) => {}
                Ok(false) => return Err(Error::new(ErrorKind::Tls, "the server has no tls")),
                Err(refused) => return Err(self.keep(socket, refused.error)),
            }
            if !call.has_time(GRACE) {
                call.deadline = Deadline::after(GRACE);
            }
            let address = Address::parse(self.address, None).ok();
            socket = socket.start_tls(
                tls,
                address.as_ref().and_then(Address::host).unwrap_or_default(),
                &call,
            )?;
        }
        let mut message = BytesMut::new();
        write_startup(self.options, Some(NAME), &mut message).map_err(|error| {
            Error::new(ErrorKind::Config, "a login message cannot be encoded").with_source(error)
        })?;
        write(&mut socket, &message, &call)?;
        let mut channel = Channel::new(socket, self.options);
        if let Err(failure) = channel.receive(&call) {
            self.unanswered = Some(channel);
            return Err(failure.error);
        }
        Ok(channel)
    }

    /// Leaves a login when the server asks for the password, as psql does before it prompts. That is no failed login (`STATUS_EOF`
    /// in `auth.c`), and comes before the limits of the role and the database.
    fn end_login(&self, mut channel: Channel, call: &Call<'_>) -> Reply {
        let (address, options) = (self.address, self.options);
        while call.check().is_ok()
            && channel.receive(call).is_ok()
            && let Ok(Some(head)) = channel.peek()
        {
            channel.take(head);
            match (head.tag, channel.body(head).first_chunk()) {
                (AUTHENTICATION_TAG, Some(code)) => match Proof::of(u32::from_be_bytes(*code)) {
                    Proof::None => {}
                    Proof::Hash => return leave(channel, call),
                    Proof::Password => break,
                },
                (ERROR_RESPONSE_TAG, _) => break,
                (READY_FOR_QUERY_TAG, _) => {
                    channel.logged_in();
                    let session = PostgresSession::new(
                        channel,
                        address,
                        Arc::clone(options),
                        Greeting::default(),
                    );
                    return Reply::Session(Box::new(session));
                }
                _ => {}
            }
        }
        Reply::Burdened
    }
}

/// Waits until the server has ended a login too. With `auth_delay`, it keeps the connection's place for that long.
fn leave(mut channel: Channel, call: &Call<'_>) -> Reply {
    channel.stream.socket().end_writing();
    let call = Call {
        deadline: Deadline::after(GRACE),
        ..*call
    };
    match read(channel.stream.socket(), &mut [0], &call) {
        Err(error) if error.kind() == ErrorKind::Timeout => Reply::Burdened,
        _ => Reply::Alive,
    }
}

fn closed(error: Error) -> Result<Reply> {
    match error.kind() == ErrorKind::Connect && is_silence(&error) {
        true => Ok(Reply::Closed),
        false => Err(error),
    }
}
