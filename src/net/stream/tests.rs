use super::*;
use crate::net::cancel::CancelHandle;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::net::UnixStream;
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

fn pair() -> (Stream, UnixStream) {
    let (ours, peer) = UnixStream::pair().unwrap();
    (Stream::new(Socket::new(ours.into()).unwrap()), peer)
}

#[test]
fn the_buffer_grows_with_what_is_received_at_once() {
    let call = Call::until(Deadline::after(Duration::from_secs(10)));
    let (mut stream, mut peer) = pair();
    for _ in 0..100 {
        peer.write_all(b"answer").unwrap();
        stream.fill(1, &call).unwrap();
        stream.consume(6);
    }
    assert_eq!(stream.input_size(), FIRST_INPUT_SIZE);
    let sent: Vec<u8> = (0..1_000_000u32).map(|n| (n % 251) as u8).collect();
    thread::scope(|scope| {
        scope.spawn(|| peer.write_all(&sent).unwrap());
        let mut received: Vec<u8> = Vec::new();
        while received.len() < sent.len() {
            stream.fill(1, &call).unwrap();
            received.extend(stream.unread());
            stream.consume(stream.unread().len());
        }
        assert!(received == sent);
    });
    assert_eq!(stream.input_size(), INPUT_SIZE);
}

#[test]
fn a_request_sent_ahead_reports_whether_it_is_answered() {
    let call = Call::until(Deadline::after(Duration::from_secs(10)));
    let (mut stream, mut peer) = pair();
    stream.output().extend(b"one");
    assert_eq!(stream.submit().unwrap(), Submission::Whole);
    peer.write_all(b"answer").unwrap();
    stream.output().extend(b"two");
    assert_eq!(stream.submit().unwrap(), Submission::Answered);
    stream.fill(6, &call).unwrap();
    assert_eq!(stream.unread(), b"answer");

    // The end of the connection is reported by the read that follows.
    peer.shutdown(std::net::Shutdown::Write).unwrap();
    stream.output().extend(b"three");
    assert_eq!(stream.submit().unwrap(), Submission::Answered);
    let error = stream.fill(7, &call).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Disconnected);
    let mut sent = [0; 11];
    peer.read_exact(&mut sent).unwrap();
    assert_eq!(&sent, b"onetwothree");
}

#[test]
fn a_response_and_the_end_of_the_stream_end_a_blocking_read() {
    let (mut stream, mut peer) = pair();
    let writer = thread::spawn(move || {
        for byte in b"answer" {
            thread::sleep(Duration::from_millis(2));
            peer.write_all(&[*byte]).unwrap();
        }
    });
    let call = Call::until(Deadline::NONE);
    stream.fill(6, &call).unwrap();
    assert_eq!(stream.unread(), b"answer");
    writer.join().unwrap();
    let error = stream.fill(7, &call).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Disconnected);
}

#[test]
fn timed_pending_responses_are_received_within_the_deadline() {
    let (mut stream, mut peer) = pair();
    stream.expect(ResponsePattern::before(GATHER_FROM));
    let writer = thread::spawn(move || {
        for _ in 0..200 {
            peer.write_all(b"answer").unwrap();
        }
        peer
    });
    let call = Call::until(Deadline::after(Duration::from_secs(10)));
    for _ in 0..200 {
        stream.fill(6, &call).unwrap();
        stream.consume(6);
        assert_eq!(stream.consumed(6), b"answer");
    }
    let _peer = writer.join().unwrap();
    let start = Instant::now();
    let call = Call::until(Deadline::at(start.into(), Duration::from_millis(30)));
    let error = stream.fill(1, &call).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Timeout);
    assert!(start.elapsed() < Duration::from_secs(2));
}

const PART: usize = 4096;

/// Returns a stream that reads parts, and its peer. The peer sends parts as a dqlite node does, each with one
/// write, while the kernel holds back data until earlier data is acknowledged.
fn tcp_pair() -> (Stream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let ours = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    let mut stream = Stream::new(Socket::new(ours.into()).unwrap());
    stream.expect(ResponsePattern::Parts);
    (stream, listener.accept().unwrap().0)
}

#[test]
fn slow_parts_are_received_as_they_arrive() {
    let (mut stream, mut peer) = tcp_pair();
    let (sender, sent) = mpsc::channel();
    let writer = thread::spawn(move || {
        peer.read_exact(&mut [0; 3]).unwrap();
        for _ in 0..80 {
            sender.send(Instant::now()).unwrap();
            peer.write_all(&[0; PART]).unwrap();
            thread::sleep(3 * PART_TIMEOUT);
        }
        peer
    });
    let call = Call::until(Deadline::after(Duration::from_secs(30)));
    stream.output().extend(b"go!");
    stream.flush(&call).unwrap();
    let mut delays = Vec::new();
    for _ in 0..80 {
        stream.fill(PART, &call).unwrap();
        stream.consume(PART);
        delays.push(sent.recv().unwrap().elapsed());
    }
    writer.join().unwrap();
    delays.sort();
    // The kernel would hold a part back for 40 ms.
    assert!(delays[40] < Duration::from_millis(15), "{delays:?}");
}

#[test]
fn timed_a_call_that_can_be_cancelled_does_not_sleep_in_a_read() {
    let (mut stream, _peer) = pair();
    let handle = CancelHandle::new();
    let call = Call {
        deadline: Deadline::NONE,
        cancel: Some(&handle),
        closing: None,
    };
    assert!(
        call.has_time(READ_SLEEP_MARGIN),
        "nobody else holds the handle"
    );
    let other = handle.clone();
    assert!(!call.has_time(READ_SLEEP_MARGIN));
    let start = Instant::now();
    let _running = handle.enter();
    let canceller = thread::spawn(move || {
        thread::sleep(Duration::from_millis(20));
        other.cancel();
    });
    let error = stream.fill(1, &call).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Cancelled);
    assert!(start.elapsed() < Duration::from_millis(400));
    canceller.join().unwrap();
}

/// What only Linux does: a sleep in a read, and acknowledging at once. A run with `QUORATE_PORTABLE` skips this module.
#[cfg(target_os = "linux")]
mod linux_calls {
    use super::*;

    #[test]
    fn timed_a_deadline_is_kept_after_a_sleep_in_a_read() {
        let (mut stream, _peer) = pair();
        let start = Instant::now();
        let deadline = Deadline::at(start.into(), READ_SLEEP_MARGIN + Duration::from_millis(30));
        let call = Call::until(deadline);
        assert!(call.has_time(READ_SLEEP_MARGIN) && stream.socket.can_wait());
        let error = stream.fill(1, &call).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Timeout);
        let late = start.elapsed() - READ_SLEEP_MARGIN - Duration::from_millis(30);
        assert!(late < READ_SLEEP_MARGIN, "{late:?} too late");
    }

    #[test]
    fn the_parts_of_a_long_response_are_left_to_gather() {
        let (mut stream, mut peer) = tcp_pair();
        let call = Call::until(Deadline::after(Duration::from_secs(30)));
        // A thread that is held up misses the moment, which then comes again.
        let first_delayed = (0..1000).find(|_| {
            peer.write_all(&[0; PART]).unwrap();
            stream.fill(PART, &call).unwrap();
            stream.consume(PART);
            !rustix::net::sockopt::tcp_quickack(&stream.socket).unwrap()
        });
        assert!(first_delayed >= Some(UNGATHERED_READS), "{first_delayed:?}");
    }

    #[test]
    fn timed_the_last_part_is_not_held_back() {
        let (mut stream, mut peer) = tcp_pair();
        let responses = 1000;
        let writer = thread::spawn(move || {
            for response in 0..responses {
                peer.read_exact(&mut [0; 3]).unwrap();
                for _ in 0..=response % 12 {
                    peer.write_all(&[0; PART]).unwrap();
                    let written = Instant::now();
                    while written.elapsed() < Duration::from_micros(60) {}
                }
                peer.write_all(&[0; PART / 2]).unwrap();
            }
            peer
        });
        let call = Call::until(Deadline::after(Duration::from_secs(30)));
        let mut late = 0;
        for response in 0..responses {
            let begun = Instant::now();
            stream.expect(ResponsePattern::One);
            stream.output().extend(b"go!");
            stream.flush(&call).unwrap();
            for part in 0..=response % 12 + 1 {
                let length = if part > response % 12 { PART / 2 } else { PART };
                stream.fill(length, &call).unwrap();
                stream.consume(length);
                stream.expect(ResponsePattern::Parts);
            }
            // The kernel delays an acknowledgement by 40 ms.
            late += usize::from(begun.elapsed() > Duration::from_millis(35));
        }
        writer.join().unwrap();
        // One of the twelve lengths that is held back makes 83.
        assert!(late < 80, "{late} of {responses} responses were late");
    }
}

#[test]
fn a_deferred_check_keeps_a_request_from_a_closed_connection() {
    let (mut stream, peer) = pair();
    let answer_locally = |stream: &mut Stream| {
        assert!(!stream.defer_idle_check());
        stream.supply(b"rows");
        assert!(!stream.defer_idle_check());
        stream.consume(4);
        assert!(stream.defer_idle_check());
    };
    answer_locally(&mut stream);
    stream.output().extend(b"one");
    assert!(stream.flush_some().unwrap());

    // As over TCP, a write would still succeed.
    peer.shutdown(std::net::Shutdown::Write).unwrap();
    answer_locally(&mut stream);
    stream.output().extend(b"two");
    for _ in 0..2 {
        let error = stream.flush_some().unwrap_err();
        assert_eq!((error.kind(), stream.sent()), (ErrorKind::Disconnected, 3));
    }
}
