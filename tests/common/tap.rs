//! Records what a pool sends.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;

use quorate::Deadline;

const OPEN: u8 = 3;
pub const PREPARE: u8 = 4;
pub const EXEC: u8 = 5;
pub const QUERY: u8 = 6;
pub const FINALIZE: u8 = 7;
pub const EXEC_SQL: u8 = 8;
pub const QUERY_SQL: u8 = 9;
pub const INTERRUPT: u8 = 10;

/// The types of the requests that concern statements, over all connections dialled through it.
#[derive(Clone, Default)]
pub struct Tap {
    kinds: Arc<Mutex<Vec<u8>>>,
    bytes: Arc<Mutex<Vec<u8>>>,
    sendings: Arc<AtomicUsize>,
    hides_native: bool,
    /// The bits of `extra` that it clears in the answer to OPEN.
    hidden: u16,
}

impl Tap {
    /// Returns a tap through which no node is asked for the native protocol. The engine is then like that of 0.3.0.
    pub fn without_native() -> Tap {
        Tap {
            hides_native: true,
            ..Tap::default()
        }
    }

    /// Returns a tap through which the answer to OPEN lacks these bits of `extra`.
    pub fn hiding(hidden: u16) -> Tap {
        Tap {
            hidden,
            ..Tap::default()
        }
    }

    /// Returns how often requests for a database have arrived since the last call. Small ones that are sent together count once.
    pub fn take_sendings(&self) -> usize {
        self.sendings.swap(0, Ordering::SeqCst)
    }

    /// Returns the types of the requests since the last call. A request is recorded before the server
    /// gets it, so every request with a response is included.
    pub fn take(&self) -> Vec<u8> {
        std::mem::take(&mut self.kinds.lock().unwrap())
    }

    /// Returns the bytes of all requests since the last call.
    pub fn take_bytes(&self) -> Vec<u8> {
        std::mem::take(&mut self.bytes.lock().unwrap())
    }

    /// Connects to `address` through a relay, for [`quorate::Config::set_dial`].
    pub fn dial(&self, address: &str, _deadline: Deadline) -> io::Result<OwnedFd> {
        let server = TcpStream::connect(address)?;
        server.set_nodelay(true)?;
        let (ours, theirs) = UnixStream::pair()?;
        let (mut from_server, mut to_client) = (server.try_clone()?, ours.try_clone()?);
        let hidden = self.hidden;
        thread::spawn(move || {
            if hidden != 0 && hide(hidden, &mut from_server, &mut to_client).is_err() {
                return drop(to_client.shutdown(Shutdown::Both));
            }
            let _ = io::copy(&mut from_server, &mut to_client);
            let _ = to_client.shutdown(Shutdown::Both);
        });
        let tap = self.clone();
        thread::spawn(move || {
            let _ = tap.relay(ours, &server);
            let _ = server.shutdown(Shutdown::Both);
        });
        Ok(theirs.into())
    }

    fn relay(&self, client: UnixStream, mut server: &TcpStream) -> io::Result<()> {
        let mut client = BufReader::new(client);
        let mut version = [0; 8];
        client.read_exact(&mut version)?;
        server.write_all(&version)?;
        // The pool's thread reads the list of nodes at any time, over a connection that opens no database.
        let mut has_opened = false;
        loop {
            if client.buffer().is_empty() && !client.fill_buf()?.is_empty() && has_opened {
                self.sendings.fetch_add(1, Ordering::SeqCst);
            }
            let mut message = vec![0; 8];
            client.read_exact(&mut message)?;
            let words = u32::from_le_bytes([message[0], message[1], message[2], message[3]]);
            message.resize(8 + words as usize * 8, 0);
            client.read_exact(&mut message[8..])?;
            let kind = message[4];
            has_opened |= kind == OPEN;
            if kind == OPEN && self.hides_native {
                message[6..8].fill(0);
            }
            // Only some versions get the savepoint around a write, and the question that decides its form.
            let text = String::from_utf8_lossy(&message);
            let is_savepoint = text.contains("SAVEPOINT quorate_write")
                || text.contains("LIKE 'CREATE VIRTUAL %'");
            if (PREPARE..=INTERRUPT).contains(&kind) && !is_savepoint {
                self.kinds.lock().unwrap().push(kind);
            }
            self.bytes.lock().unwrap().extend(&message);
            server.write_all(&message)?;
        }
    }
}

/// Passes on the answers up to that to OPEN, in which it clears bits of `extra`.
fn hide(bits: u16, server: &mut TcpStream, client: &mut UnixStream) -> io::Result<()> {
    const DB: u8 = 4;
    loop {
        let mut header = [0; 8];
        server.read_exact(&mut header)?;
        let [a, b, c, d, kind, _, low, high] = header;
        if kind == DB {
            header[6..].copy_from_slice(&(u16::from_le_bytes([low, high]) & !bits).to_le_bytes());
        }
        client.write_all(&header)?;
        let size = u64::from(u32::from_le_bytes([a, b, c, d])) * 8;
        io::copy(&mut Read::by_ref(server).take(size), client)?;
        if kind == DB {
            return Ok(());
        }
    }
}
