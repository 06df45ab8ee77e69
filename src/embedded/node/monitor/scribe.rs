//! The thread that gives the lines of a node's journal to the logger.

use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use crate::embedded::node::monitor::board::{Board, News, Subject};
use crate::embedded::node::monitor::journal::{Journal, is_slow};
use crate::embedded::node::monitor::spare::is_spare;
use crate::embedded::node::transport::address::PRIVATE;
use crate::embedded::thread::start_thread;
use crate::error::Result;
use crate::lock::Mutex;
use crate::logging::{LogLevel, Logger};
use crate::thread::Thread;

/// The time between two looks for what no report tells: that nothing happens.
const LOOK: Duration = Duration::from_secs(1);
/// How long the stop of a node waits for the logger, which may be what stops it.
const LAST_LINES: Duration = Duration::from_secs(1);

pub(super) struct Scribe {
    board: Arc<Board>,
    thread: Option<Thread>,
    /// Disconnected once the thread has dropped the logger.
    runs: Mutex<Receiver<()>>,
}

impl Scribe {
    pub(super) fn start(board: Arc<Board>, news: Receiver<News>, logger: Logger) -> Result<Scribe> {
        let (running, runs) = mpsc::channel();
        // The news end with the board, also if there was no room for the last one.
        let weak = Arc::downgrade(&board);
        let write = writer(&board.subject, logger);
        let thread = start_thread("quorate-log", "for the log of the node", move || {
            let (mut journal, mut was_stalled) = (Journal::default(), false);
            loop {
                match news.recv_timeout(LOOK) {
                    Ok(News::Standing(standing, at)) => journal.note_standing(standing, at),
                    Ok(News::SlowFlush(flush)) => journal.note_slow(flush, Instant::now()),
                    Ok(News::End) | Err(RecvTimeoutError::Disconnected) => break,
                    Err(RecvTimeoutError::Timeout) => {}
                }
                if let Some(board) = weak.upgrade() {
                    look(&board, &mut journal, &mut was_stalled);
                }
                journal.lines.drain(..).for_each(&write);
            }
            drop((write, running));
        })?;
        Ok(Scribe {
            board,
            thread: Some(thread),
            runs: Mutex::new(runs),
        })
    }
}

impl Drop for Scribe {
    fn drop(&mut self) {
        self.board.tell(News::End);
        let has_ended = self.runs.lock().recv_timeout(LAST_LINES) != Err(RecvTimeoutError::Timeout);
        let thread = self.thread.take().filter(|_| has_ended);
        if thread.is_some_and(|thread| thread.join().is_err()) {
            log::warn!(target: "quorate", "the logger of a node has panicked");
        }
    }
}

fn writer(subject: &Subject, logger: Logger) -> impl Fn((LogLevel, String)) + use<> {
    // A database without an address has no cluster and no operator, and its program may print each warning.
    let is_private = subject.address.starts_with(PRIVATE);
    let node = match is_private {
        true => format!("the node in {}", subject.directory.display()),
        false => format!("node {}", subject.address),
    };
    move |(level, line)| {
        let level = match level {
            LogLevel::Warn if is_private => LogLevel::Info,
            _ if is_private => LogLevel::Debug,
            level => level,
        };
        logger.write(level, format_args!("{node} {line}"));
    }
}

fn look(board: &Board, journal: &mut Journal, was_stalled: &mut bool) {
    let (Some(status), now) = (board.status(), Instant::now()) else {
        return;
    };
    // After a pause of the whole process, this thread may run before the loop does.
    let is_stalled = status.is_stalled(now);
    let is_sure = std::mem::replace(was_stalled, is_stalled) && is_stalled;
    journal.note_time(is_sure.then_some(status.at), now);
    if let Some(flush) = status.report.writing.filter(|flush| is_slow(*flush)) {
        journal.note_slow(flush, now);
    }
    let standing = &status.report.standing;
    let since = journal.long_without_leader(now);
    let since = since.filter(|_| standing.leader.is_none());
    board.set_spare(since.is_some_and(|since| is_spare(&board.subject.directory, standing, since)));
    if since.is_some() && !is_stalled {
        journal.note_no_leader(board.is_spare());
    }
}
