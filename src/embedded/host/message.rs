//! The messages between a host and its users: [`MAGIC`], a length of four bytes, and a JSON array that begins with a
//! verb. One descriptor may come with a message.

use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use rustix::event::PollFlags;
use rustix::io::Errno;
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, ReturnFlags, SendAncillaryBuffer,
    SendAncillaryMessage, recvmsg, sendmsg,
};
use serde_json::{Value, json};

use crate::config::Config;
use crate::embedded::linux;
use crate::error::{Error, ErrorKind, Result};
use crate::logging::LogLevel;
use crate::net::call::Call;

/// Tells a message from the protocol version with which a client of dqlite begins. Other releases speak to this one's
/// hosts: fields may be added at the end of a message, and any other change needs another socket.
pub(super) const MAGIC: [u8; 8] = *b"quorate1";
/// How the error of a host begins whose directory is in a file system without sockets.
pub(super) const NO_SOCKET: &str = "cannot make a socket in";
/// The most bytes of a message. Certificates are the longest part of one.
const LIMIT: usize = 16 << 20;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Message {
    /// From a new host, with the version of its program.
    Hello(String),
    /// From a process that begins to use the directory, with a descriptor that tells of its end.
    Join(Settings),
    /// The answer to `Join`, with the file that has the host's standard error.
    Welcome {
        user: u64,
        process: u64,
        address: String,
        has_same_settings: bool,
    },
    /// The answer of a new host that finds the directory locked.
    Taken,
    /// Asks for a connection to the node, which ends with this user.
    Connect(u64),
    /// Asks for the file with the node's pages. A host that has none, or is of an earlier release, closes the socket.
    Pages,
    /// The answer to `Connect`, with the connection, or to `Pages`, with the file.
    Connected,
    /// Ends a use. If it is the last one, the node stays for so many milliseconds.
    Leave(u64),
    /// The answer to `Leave`, and whether the host ends.
    Left(bool),
    Log(LogLevel, String),
    Failed {
        kind: ErrorKind,
        message: String,
        code: Option<i32>,
        node: Option<String>,
    },
}

/// What a host needs to know of a configuration.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Settings {
    url: String,
    /// The CA, the certificate and the key, if they are given as texts, which a connection string leaves out.
    pem: [Option<String>; 3],
    /// The version of this library, which is only compared.
    software: String,
}

impl std::fmt::Debug for Settings {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.url)
    }
}

impl Settings {
    pub(super) fn of(config: &Config) -> Settings {
        let mut config = config.clone();
        // These make no difference to the node.
        config.dqlite.directory = Some("/directory".into());
        config.dqlite.store_path = None;
        config.name = "database".into();
        let text = |pem: &[u8]| String::from_utf8_lossy(pem).into_owned();
        Settings {
            url: config.to_string(),
            pem: config.tls.pem_texts().map(|pem| pem.map(text)),
            software: env!("CARGO_PKG_VERSION").into(),
        }
    }

    pub(super) fn config(&self) -> Result<Config> {
        let mut config = Config::parse(&self.url)?;
        let [ca, cert, key] = &self.pem;
        if let Some(ca) = ca {
            config.tls.ca_pem(ca);
        }
        if let Some(cert) = cert {
            config.tls.client_cert_pem(cert);
        }
        if let Some(key) = key {
            config.tls.client_key_pem(key);
        }
        Ok(config)
    }
}

impl Message {
    pub(super) fn of_error(error: &Error) -> Message {
        let causes = error.causes().iter();
        let causes = causes.map(|cause| format!("; {}: {}", cause.node, cause.error));
        Message::Failed {
            kind: error.kind(),
            message: error.message().to_owned() + &causes.collect::<String>(),
            code: error.code(),
            node: error.node().map(str::to_owned),
        }
    }

    /// Returns the error that a message reports, or that it is because another one was expected.
    pub(super) fn into_error(self) -> Error {
        let Message::Failed {
            kind,
            message,
            code,
            node,
        } = self
        else {
            return unreadable();
        };
        let mut error = Error::new(kind, message);
        if let Some(code) = code {
            error = error.with_code(code);
        }
        match node {
            Some(node) => error.with_node(node),
            None => error,
        }
    }

    fn encode(&self) -> Vec<u8> {
        let body = match self {
            Message::Hello(version) => json!(["hello", version]),
            Message::Join(Settings { url, pem, software }) => {
                json!(["join", url, pem[0], pem[1], pem[2], software])
            }
            Message::Welcome {
                user,
                process,
                address,
                has_same_settings,
            } => json!(["welcome", user, process, address, has_same_settings]),
            Message::Taken => json!(["taken"]),
            Message::Connect(user) => json!(["connect", user]),
            Message::Pages => json!(["pages"]),
            Message::Connected => json!(["connected"]),
            Message::Leave(linger) => json!(["leave", linger]),
            Message::Left(ends) => json!(["left", ends]),
            Message::Log(level, text) => json!(["log", *level as i32, text]),
            Message::Failed {
                kind,
                message,
                code,
                node,
            } => json!(["failed", *kind as i32, message, code, node]),
        };
        let body = body.to_string().into_bytes();
        let length = u32::try_from(body.len()).unwrap_or(u32::MAX);
        [&MAGIC[..], &length.to_le_bytes(), &body].concat()
    }

    fn decode(body: &[u8]) -> Option<Message> {
        let fields: Value = serde_json::from_slice(body).ok()?;
        let text = |index: usize| fields[index].as_str().map(str::to_owned);
        let small = |index: usize| i32::try_from(fields[index].as_i64()?).ok();
        Some(match fields[0].as_str()? {
            "hello" => Message::Hello(text(1)?),
            "join" => Message::Join(Settings {
                url: text(1)?,
                pem: [2, 3, 4].map(text),
                software: text(5)?,
            }),
            "welcome" => Message::Welcome {
                user: fields[1].as_u64()?,
                process: fields[2].as_u64()?,
                address: text(3)?,
                has_same_settings: fields[4].as_bool()?,
            },
            "taken" => Message::Taken,
            "connect" => Message::Connect(fields[1].as_u64()?),
            "pages" => Message::Pages,
            "connected" => Message::Connected,
            "leave" => Message::Leave(fields[1].as_u64()?),
            "left" => Message::Left(fields[1].as_bool()?),
            "log" => {
                let levels = [LogLevel::Error, LogLevel::Warn, LogLevel::Info];
                let is_it = |level: &LogLevel| Some(*level as i32) == small(1);
                let level = levels.into_iter().find(is_it);
                Message::Log(level.unwrap_or(LogLevel::Debug), text(2)?)
            }
            "failed" => Message::Failed {
                kind: ErrorKind::of_number(small(1)?).unwrap_or(ErrorKind::Node),
                message: text(2)?,
                code: small(3),
                node: text(4),
            },
            _ => return None,
        })
    }
}

/// Sends a message. Fails with [`ErrorKind::Disconnected`] if the other process has closed the connection.
pub(super) fn send(
    socket: impl AsFd,
    message: &Message,
    mut descriptor: Option<BorrowedFd<'_>>,
    call: &Call<'_>,
) -> Result<()> {
    let bytes = message.encode();
    let mut rest = &bytes[..];
    while !rest.is_empty() {
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
        let mut control = SendAncillaryBuffer::new(&mut space);
        if descriptor.is_some() {
            control.push(SendAncillaryMessage::ScmRights(descriptor.as_slice()));
        }
        let flags = crate::platform::socket::SEND;
        match sendmsg(&socket, &[IoSlice::new(rest)], &mut control, flags) {
            Ok(sent) => (rest, descriptor) = (&rest[sent..], None),
            Err(Errno::AGAIN | Errno::INTR) => drop(call.wait_fd(socket.as_fd(), PollFlags::OUT)?),
            Err(errno) => return Err(broken(errno)),
        }
    }
    Ok(())
}

/// Receives a message. Fails with [`ErrorKind::Disconnected`] if the other process has closed the connection.
pub(super) fn receive(socket: impl AsFd, call: &Call<'_>) -> Result<(Message, Option<OwnedFd>)> {
    let mut descriptor = None;
    let mut header = [0; MAGIC.len() + 4];
    fill(socket.as_fd(), &mut header, &mut descriptor, call)?;
    let [magic @ .., a, b, c, d] = header;
    let length = u32::from_le_bytes([a, b, c, d]) as usize;
    if magic != MAGIC || length > LIMIT {
        return Err(unreadable());
    }
    let mut body = Vec::new();
    while body.len() < length {
        let start = body.len();
        body.resize(length.min(2 * start + 4096), 0);
        fill(socket.as_fd(), &mut body[start..], &mut descriptor, call)?;
    }
    Ok((Message::decode(&body).ok_or_else(unreadable)?, descriptor))
}

fn fill(
    socket: BorrowedFd<'_>,
    mut buffer: &mut [u8],
    descriptor: &mut Option<OwnedFd>,
    call: &Call<'_>,
) -> Result<()> {
    while !buffer.is_empty() {
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
        let mut control = RecvAncillaryBuffer::new(&mut space);
        let flags = linux::RECEIVED_CLOSE_ON_EXEC | RecvFlags::DONTWAIT;
        match recvmsg(socket, &mut [IoSliceMut::new(buffer)], &mut control, flags) {
            Ok(received) if received.bytes == 0 => return Err(broken(Errno::PIPE)),
            // The kernel had no number for the descriptor.
            Ok(received) if received.flags.contains(ReturnFlags::CTRUNC) => {
                return Err(broken(Errno::MFILE));
            }
            Ok(received) => buffer = &mut buffer[received.bytes..],
            Err(Errno::AGAIN | Errno::INTR) => drop(call.wait_fd(socket, PollFlags::IN)?),
            Err(errno) => return Err(broken(errno)),
        }
        for part in control.drain() {
            if let RecvAncillaryMessage::ScmRights(mut descriptors) = part {
                *descriptor = descriptors.next();
            }
        }
    }
    Ok(())
}

fn broken(errno: Errno) -> Error {
    if matches!(errno, Errno::PIPE | Errno::CONNRESET) {
        return Error::new(ErrorKind::Disconnected, "the node's process has ended");
    }
    let error = io::Error::from(errno);
    let message = format!("cannot reach the node's process: {error}");
    Error::new(ErrorKind::Connect, message).with_source(error)
}

fn unreadable() -> Error {
    Error::new(
        ErrorKind::Protocol,
        "the node's process has sent a message that this version does not expect",
    )
}

/// Checks that a body which is read as a message is the same message after it was written again.
#[cfg(any(test, fuzzing))]
pub(crate) fn read_and_write(body: &[u8]) {
    if let Some(message) = Message::decode(body) {
        let written = message.encode();
        assert_eq!(Message::decode(&written[MAGIC.len() + 4..]), Some(message));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::deadline::Deadline;
    use std::io::Write;
    use std::os::unix::net::UnixStream;

    fn messages() -> Vec<Message> {
        let mut config = Config::parse("dqlite:///a/b?address=127.0.0.1:1&timeout=3s").unwrap();
        config.tls.ca_pem("-".repeat(10_000));
        let settings = Settings::of(&config);
        assert_eq!(Settings::of(&settings.config().unwrap()), settings);
        vec![
            Message::Hello("1.2.3".into()),
            Message::Join(settings),
            Message::Welcome {
                user: u64::MAX,
                process: 7,
                address: "@a".into(),
                has_same_settings: true,
            },
            Message::Taken,
            Message::Connect(3),
            Message::Connected,
            Message::Leave(2000),
            Message::Left(true),
            Message::Log(LogLevel::Warn, "\"ä\"\n".into()),
            Message::of_error(&Error::new(ErrorKind::Config, "no").with_code(-1)),
        ]
    }

    #[test]
    fn a_message_may_be_cut_at_each_byte() {
        // Each read of such a socket gets one datagram.
        let (ours, theirs) = std::os::unix::net::UnixDatagram::pair().unwrap();
        let bytes: Vec<_> = messages().iter().flat_map(Message::encode).collect();
        let sender =
            std::thread::spawn(move || bytes.chunks(1).all(|byte| ours.send(byte).is_ok()));
        for message in messages() {
            let (received, _) = receive(&theirs, &Call::until(Deadline::NONE)).unwrap();
            assert_eq!(received, message);
        }
        assert!(sender.join().unwrap());
    }

    #[test]
    fn messages_arrive_with_their_own_descriptors() {
        let (ours, theirs) = UnixStream::pair().unwrap();
        let call = Call::until(Deadline::NONE);
        for (index, message) in messages().iter().enumerate() {
            send(
                &ours,
                message,
                (index % 2 == 1).then(|| ours.as_fd()),
                &call,
            )
            .unwrap();
        }
        for (index, message) in messages().into_iter().enumerate() {
            let (received, descriptor) = receive(&theirs, &call).unwrap();
            assert_eq!((received, descriptor.is_some()), (message, index % 2 == 1));
        }
    }

    #[test]
    fn a_damaged_message_is_an_error_or_another_message() {
        let mut random = fastrand::Rng::with_seed(29);
        let messages = messages();
        for _ in 0..2000 {
            let mut bytes = messages[random.usize(..messages.len())].encode();
            let (place, is_cut) = (random.usize(..bytes.len()), random.bool());
            match is_cut {
                true => bytes.truncate(place),
                false => bytes[place] = random.u8(..),
            }
            let (mut ours, theirs) = UnixStream::pair().unwrap();
            ours.write_all(&bytes).unwrap();
            ours.shutdown(std::net::Shutdown::Write).unwrap();
            let received = receive(&theirs, &Call::until(Deadline::NONE));
            assert!(!is_cut || received.is_err());
        }
    }
}
