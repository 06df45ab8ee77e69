use super::*;
use crate::error::Outcome;
use crate::net::deadline::Deadline;
use crate::net::socket::Socket;
use crate::postgres::message;
use crate::postgres::options::ConnectOptions;
use crate::postgres::server::Server;
use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::time::Duration;

/// Returns a connection to a server that has been asked to run one statement.
fn pair() -> (Channel, UnixStream) {
    let (ours, mut peer) = UnixStream::pair().unwrap();
    let options = ConnectOptions::new(Server::Postgres, "user");
    let mut channel = Channel::new(Socket::new(ours.into()).unwrap(), &options);
    peer.write_all(&said(READY_FOR_QUERY_TAG, b"I")).unwrap();
    channel.drain(&soon()).unwrap();
    channel.logged_in();
    let queued: Result<u64> = channel.queue(|requests| {
        message::sync(requests.messages)?;
        Ok(requests.end())
    });
    queued.unwrap();
    channel.send_now();
    // Closing a Unix socket resets the connection if the socket has unread bytes.
    peer.read_exact(&mut [0; 5]).unwrap();
    (channel, peer)
}

fn said(tag: u8, body: &[u8]) -> Vec<u8> {
    let len = (body.len() as u32 + 4).to_be_bytes();
    [&[tag], len.as_slice(), body].concat()
}

fn row(text: &[u8]) -> Vec<u8> {
    let len = (text.len() as u32).to_be_bytes();
    said(
        DATA_ROW_TAG,
        &[&1u16.to_be_bytes(), len.as_slice(), text].concat(),
    )
}

fn ready() -> Vec<u8> {
    said(READY_FOR_QUERY_TAG, b"T")
}

fn failed(severity: &str) -> Vec<u8> {
    let body = format!("V{severity}\0C22012\0Mdivision by zero\0\0");
    said(ERROR_RESPONSE_TAG, body.as_bytes())
}

fn soon() -> Call<'static> {
    Call::until(Deadline::after(Duration::from_secs(5)))
}

/// Reads what has been received. Appends the lengths of the rows to `rows`, and returns the row count at the end.
fn read(response: &mut Response, channel: &mut Channel, rows: &mut Vec<usize>) -> Option<u64> {
    loop {
        match response.advance(channel).unwrap() {
            Progress::Row(head) => {
                channel.take(head);
                rows.push(channel.body(head).len());
            }
            Progress::End(count) => return Some(count),
            Progress::Wait => return None,
        }
    }
}

/// Waits for a response to fail.
fn failure(answer: &[Vec<u8>], call: &Call<'_>) -> (Failure, Channel) {
    let (mut channel, mut peer) = pair();
    peer.write_all(&answer.concat()).unwrap();
    let mut response = Response::new(TO_PREPARED, 0);
    loop {
        match response.advance(&mut channel) {
            Ok(Progress::Row(head)) => channel.take(head),
            Ok(Progress::Wait) => {
                if let Err(failure) = response.wait(&mut channel, call) {
                    return (failure, channel);
                }
            }
            Ok(Progress::End(count)) => panic!("the answer ends well, with {count}"),
            Err(failure) => return (failure, channel),
        }
    }
}

#[test]
fn the_late_end_of_an_error_is_not_the_next_response() {
    let (mut channel, mut peer) = pair();
    let queued: Result<u64> = channel.queue(|requests| {
        message::sync(requests.messages)?;
        Ok(requests.end())
    });
    queued.unwrap();
    peer.write_all(&failed("ERROR")).unwrap();
    let call = Call::until(Deadline::after(Duration::from_millis(50)));
    let error = Response::new(TO_PREPARED, 0).next(&mut channel, &call);
    assert_eq!(error.unwrap_err().error.sqlstate(), Some("22012"));
    assert_eq!(channel.outstanding(), 1);
    let rest = [
        ready(),
        said(BIND_COMPLETE_TAG, b""),
        said(COMMAND_COMPLETE_TAG, b"SELECT 3\0"),
        ready(),
    ];
    peer.write_all(&rest.concat()).unwrap();
    let next = Response::new(TO_PREPARED, 0).next(&mut channel, &soon());
    assert_eq!(next.unwrap(), Progress::End(3));
    assert!(channel.is_drained());
}

#[test]
fn a_response_is_read_in_any_portions() {
    let described = [b"\0\x01t\0", [0; 6].as_slice(), &[0, 0, 0, 25], &[0; 8]].concat();
    let bound = said(BIND_COMPLETE_TAG, b"");
    let to_text = [
        said(PARSE_COMPLETE_TAG, b""),
        bound.clone(),
        said(PARAMETER_DESCRIPTION_TAG, b"\0\0"),
        said(ROW_DESCRIPTION_TAG, &described),
    ];
    is_read_however_it_is_cut(TO_PREPARED, &bound, 0);
    is_read_however_it_is_cut(TO_TEXT, &to_text.concat(), 1);
    let columns = said(ROW_DESCRIPTION_TAG, &described);
    is_read_however_it_is_cut(TO_QUERY, &columns, 1);
}

fn is_read_however_it_is_cut(parts: &'static [Part], begin: &[u8], columns: usize) {
    let answer = [
        begin.to_vec(),
        row(b"one"),
        said(b'N', b"SNOTICE\0C00000\0Mlook\0\0"),
        row(b""),
        said(b'S', b"TimeZone\0UTC\0"),
        said(COMMAND_COMPLETE_TAG, b"SELECT 2\0"),
        ready(),
    ]
    .concat();
    for cut in 0..=answer.len() {
        let (mut channel, mut peer) = pair();
        let (mut response, mut rows) = (Response::new(parts, 0), Vec::new());
        let (first, second) = answer.split_at(cut);
        let mut end = None;
        for piece in [first, second] {
            if piece.is_empty() {
                continue;
            }
            assert_eq!(end, None, "cut at {cut}");
            peer.write_all(piece).unwrap();
            channel.stream.fill_now().unwrap();
            end = read(&mut response, &mut channel, &mut rows);
            assert_eq!(end.is_some(), channel.is_drained(), "cut at {cut}");
        }
        assert_eq!((end, rows.as_slice()), (Some(2), &[9, 6][..]), "{cut}");
        assert_eq!(channel.transaction_status(), Some(b'T'));
        assert_eq!(response.columns.len(), columns);

        // The same if nothing more arrives.
        let (mut channel, mut peer) = pair();
        peer.write_all(first).unwrap();
        drop(peer);
        let mut response = Response::new(parts, 0);
        let mut waited = Ok(());
        while waited.is_ok() && read(&mut response, &mut channel, &mut rows).is_none() {
            waited = response.wait(&mut channel, &soon());
        }
        let cause = waited.map_err(|failure| failure.cause);
        let expected = if first == answer {
            Ok(())
        } else {
            Err(Cause::Broken)
        };
        assert_eq!(cause, expected, "cut at {cut}");
    }
}

#[test]
fn a_large_row_takes_memory_as_it_arrives_and_frees_it() {
    let (mut channel, mut peer) = pair();
    let large = 3 << 20;
    let writer = std::thread::spawn(move || {
        let end = [said(COMMAND_COMPLETE_TAG, b"SELECT 1\0"), ready()].concat();
        let parts = [said(BIND_COMPLETE_TAG, b""), row(&vec![b'x'; large]), end];
        peer.write_all(&parts.concat()).unwrap();
        peer
    });
    let (mut response, mut rows) = (Response::new(TO_PREPARED, 0), Vec::new());
    let mut most = 0;
    while read(&mut response, &mut channel, &mut rows).is_none() {
        response.wait(&mut channel, &soon()).unwrap();
        most = most.max(channel.stream.input_size());
    }
    assert_eq!(rows, [large + 6]);
    assert!((large..3 * large).contains(&most), "{most}");
    channel.stream.release();
    assert!(channel.stream.input_size() <= 256 * 1024);
    writer.join().unwrap();

    // The announced length alone takes no memory.
    let (mut channel, mut peer) = pair();
    peer.write_all(b"D\x3f\xff\xff\xff").unwrap();
    drop(peer);
    let failure = Response::new(TO_PREPARED, 0)
        .wait(&mut channel, &soon())
        .unwrap_err();
    assert_eq!(failure.error.kind(), ErrorKind::Disconnected);
    assert!(channel.stream.input_size() < 1 << 20);
}

#[test]
fn an_error_among_rows_is_returned_when_the_server_is_ready() {
    let rows = [said(BIND_COMPLETE_TAG, b""), row(b"one"), failed("ERROR")];
    let answer = [&rows[..], &[ready()]].concat();
    let (failure, channel) = self::failure(&answer, &soon());
    assert_eq!(failure.cause, Cause::Answered);
    assert_eq!(failure.error.outcome(), Outcome::Rejected);
    assert!(channel.is_drained());
    // The error is not lost if the server is not ready in time, and the session knows that it is not.
    let call = Call::until(Deadline::after(Duration::from_millis(20)));
    let (failure, channel) = self::failure(&rows, &call);
    assert_eq!(failure.error.message(), "division by zero");
    assert_eq!(failure.cause, Cause::Answered);
    assert!(!channel.is_drained());
}

#[test]
fn unexpected_messages_break_a_response() {
    let bound = said(BIND_COMPLETE_TAG, b"");
    let done = said(COMMAND_COMPLETE_TAG, b"INSERT 0 1\0");
    for answer in [
        vec![row(b"not bound")],
        vec![bound.clone(), bound.clone()],
        vec![bound.clone(), said(b'T', &[0, 0])],
        vec![said(PARSE_COMPLETE_TAG, b"")],
        vec![bound.clone(), said(NO_DATA_TAG, b"")],
        vec![ready()],
        vec![bound.clone(), ready()],
        vec![bound.clone(), done.clone(), done.clone(), ready()],
        vec![bound.clone(), done.clone(), row(b"late"), ready()],
        vec![bound.clone(), done.clone(), said(READY_FOR_QUERY_TAG, b"X")],
        vec![bound.clone(), done.clone(), said(READY_FOR_QUERY_TAG, b"")],
        vec![
            bound.clone(),
            done.clone(),
            said(READY_FOR_QUERY_TAG, b"II"),
        ],
        vec![bound.clone(), failed("ERROR"), done.clone(), ready()],
        vec![bound.clone(), b"D\0\0\0\x03".to_vec()],
        vec![bound.clone(), b"D\xff\xff\xff\xff".to_vec()],
        vec![said(ERROR_RESPONSE_TAG, b"Mno code\0\0")],
    ] {
        let (failure, _) = failure(&answer, &soon());
        assert_eq!(failure.cause, Cause::Broken, "{answer:?}");
        assert_eq!(failure.error.kind(), ErrorKind::Protocol, "{answer:?}");
    }
    let (failure, _) = failure(&[bound, failed("FATAL")], &soon());
    assert_eq!(failure.cause, Cause::Broken);
    assert_eq!(failure.error.message(), "division by zero");
}

#[test]
fn the_count_is_the_last_number_of_the_tag() {
    for (tag, expected) in [
        (&b"INSERT 0 5\0"[..], Some(5)),
        (b"UPDATE 12\0", Some(12)),
        (b"CREATE TABLE\0", Some(0)),
        (b"\0", Some(0)),
        (b"", None),
        (b"UPDATE 12", None),
        (b"UPDATE\0 12\0", None),
        (b"UPDATE 18446744073709551616\0", None),
        (b"\xff 12\0", None),
    ] {
        assert_eq!(count(tag), expected);
    }
}
