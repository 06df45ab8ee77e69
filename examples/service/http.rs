//! Just enough HTTP for the example: one thread and one request for each connection. Use a web framework instead.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::thread;
use std::time::Duration;

use serde_json::{Value, json};

const MOST_BYTES: u64 = 1 << 20;

pub(crate) struct Request {
    pub(crate) method: String,
    pub(crate) path: String,
    pub(crate) body: Vec<u8>,
}

/// `answer` returns a status and a body.
pub(crate) fn serve(
    listener: &TcpListener,
    answer: impl Fn(&Request) -> (u16, Value) + Sync,
) -> io::Result<()> {
    thread::scope(|scope| {
        loop {
            let ((mut stream, peer), answer) = (listener.accept()?, &answer);
            scope.spawn(move || {
                let (status, body) = match read(&stream) {
                    Ok(request) => answer(&request),
                    Err(error) => (400, json!(error.to_string())),
                };
                let head = "Content-Type: application/json\r\nConnection: close";
                let response = format!("HTTP/1.1 {status} \r\n{head}\r\n\r\n{body}\n");
                if let Err(error) = stream.write_all(response.as_bytes()) {
                    eprintln!("cannot answer {peer}: {error}");
                }
            });
        }
    })
}

fn read(stream: &TcpStream) -> io::Result<Request> {
    stream.set_read_timeout(Some(Duration::from_secs(10)))?;
    let mut reader = BufReader::new(stream.take(MOST_BYTES));
    let mut lines = reader.by_ref().lines();
    let first = lines.next().transpose()?.unwrap_or_default();
    let mut length = 0;
    for line in lines {
        match line?.split_once(':') {
            Some((name, value)) if name.eq_ignore_ascii_case("content-length") => {
                length = value.trim().parse().map_err(io::Error::other)?;
            }
            Some(_) => {}
            None => break,
        }
    }
    let mut body = Vec::new();
    reader.take(length).read_to_end(&mut body)?;
    let mut words = first.split(' ').map(str::to_owned);
    Ok(Request {
        method: words.next().unwrap_or_default(),
        path: words.next().unwrap_or_default(),
        body,
    })
}
