//! A session that serves the watches of a pool. The engine is asked (`engine/src/watches`), and any other server is polled.

use std::time::Duration;

use crate::dqlite::outcome::SQLITE_ERROR;
use crate::dqlite::session::DqliteSession;
use crate::dqlite::wire::WORD;
use crate::dqlite::wire::extensions::{self, COPY_AWAIT_CHANGES, COPY_CHANGES, REQUEST_COPY};
use crate::dqlite::wire::request::Request;
use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::waker::Waker;
use crate::pool::changes::{ANY_TREE, Changes, MOST_ASKED_TREES, Question, Report};
use crate::pool::driver::{Session, read_rows, read_with};
use crate::sql::{Facts, Text};
use crate::value::ValueRef;

const _: () =
    assert!(ANY_TREE == extensions::ANY_TREE && MOST_ASKED_TREES == extensions::MOST_ASKED_TREES);

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The subquery makes SQLite follow the schema.
const TREES: &str = "SELECT quorate_trees(?) FROM (SELECT count(*) FROM sqlite_master)";
const EXISTS: &str =
    "SELECT 1 FROM sqlite_master WHERE type IN ('table', 'view') AND name = ? COLLATE NOCASE";
const DATA_VERSION: &str = "PRAGMA data_version";

impl DqliteSession {
    pub(super) fn serve_watches(mut self: Box<Self>) -> Box<dyn Changes> {
        // Its answers still raise the floor of the pool's local reads.
        self.local = None;
        match self.channel.is_native() {
            true => Box::new(Asked(self)),
            false => Box::new(Polled {
                session: self,
                version: None,
                count: 0,
            }),
        }
    }
}

fn words(bytes: &[u8]) -> impl Iterator<Item = u64> {
    let (words, _) = bytes.as_chunks::<WORD>();
    words.iter().copied().map(u64::from_le_bytes)
}

/// Returns the roots of a table that cannot be queried. It may only need a function or a collation of the program's other connections.
fn after_failure(
    session: &mut DqliteSession,
    table: &str,
    error: Error,
    call: &Call<'_>,
) -> Result<Vec<u64>> {
    let (query, mut exists) = (Text::known(EXISTS, Facts::QUERY), false);
    if error.code() == Some(SQLITE_ERROR) {
        read_with(session, &query, &[ValueRef::Text(table)], call, |_| {
            exists = true
        })?;
    }
    if exists {
        Ok(vec![ANY_TREE])
    } else {
        Err(error)
    }
}

struct Asked(Box<DqliteSession>);

impl Asked {
    fn send(&mut self, action: u64, question: &Question, call: &Call<'_>) -> Result<()> {
        let roots: Vec<_> = question
            .roots
            .iter()
            .flat_map(|root| root.to_le_bytes())
            .collect();
        self.0.channel.queue(&Request::CopyWith {
            action,
            first: question.after,
            count: question.roots.len() as u64,
            words: &roots,
        })?;
        self.0.channel.flush(call)
    }

    /// Returns the answer to the last question. One that was held before it says nothing more.
    fn receive(&mut self, question: &Question, call: &Call<'_>) -> Result<Report> {
        let channel = &mut self.0.channel;
        while channel.has_unanswered() {
            channel.receive(call)?;
        }
        if channel.kind() != REQUEST_COPY {
            return Err(channel.unexpected("COPY"));
        }
        let all: Vec<_> = words(channel.body()).collect();
        self.0.rest();
        match all.as_slice() {
            &[position, of_all, ref entries @ ..] if entries.len() == question.roots.len() => {
                Ok(Report {
                    position,
                    of_all,
                    entries: entries.to_vec(),
                })
            }
            _ => Err(Error::new(
                ErrorKind::Protocol,
                "the list of changes has a wrong length",
            )),
        }
    }
}

impl Changes for Asked {
    fn trees_of(&mut self, table: &str, call: &Call<'_>) -> Result<Vec<u64>> {
        let (query, mut roots) = (Text::known(TREES, Facts::QUERY), vec![ANY_TREE]);
        let read = read_with(
            &mut *self.0,
            &query,
            &[ValueRef::Text(table)],
            call,
            |row| {
                if let [ValueRef::Blob(listed)] = row {
                    roots = words(listed).collect();
                }
            },
        );
        read.map_or_else(
            |error| after_failure(&mut self.0, table, error, call),
            |()| Ok(roots),
        )
    }

    fn ask(&mut self, question: &Question, call: &Call<'_>) -> Result<Report> {
        self.send(COPY_CHANGES, question, call)?;
        self.receive(question, call)
    }

    fn await_news(&mut self, question: &Question, call: &Call<'_>) -> Result<Option<Report>> {
        let sent = self.send(COPY_AWAIT_CHANGES, question, call);
        match sent.and_then(|()| self.receive(question, call)) {
            Err(error) if error.ends_call() => Ok(None),
            report => report.map(Some),
        }
    }
}

/// It knows only that some other connection has committed.
struct Polled {
    session: Box<DqliteSession>,
    version: Option<i64>,
    /// How often that has changed.
    count: u64,
}

impl Changes for Polled {
    fn trees_of(&mut self, table: &str, call: &Call<'_>) -> Result<Vec<u64>> {
        let query = format!("SELECT 1 FROM \"{}\" LIMIT 0", table.replace('"', "\"\""));
        match read_rows(&mut *self.session, &query, call, |_| {}) {
            Ok(()) => Ok(vec![ANY_TREE]),
            Err(error) => after_failure(&mut self.session, table, error, call),
        }
    }

    fn ask(&mut self, question: &Question, call: &Call<'_>) -> Result<Report> {
        let (query, mut version) = (Text::known(DATA_VERSION, Facts::PRAGMA), None);
        read_with(&mut *self.session, &query, &[], call, |row| {
            if let [ValueRef::Int(number)] = row {
                version = Some(*number);
            }
        })?;
        self.session.rest();
        self.count += u64::from(version.is_none() || version != self.version);
        self.version = version;
        Ok(Report {
            position: self.count,
            of_all: 0,
            entries: vec![self.count; question.roots.len()],
        })
    }

    fn await_news(&mut self, _: &Question, call: &Call<'_>) -> Result<Option<Report>> {
        let pause = call.at_most(Deadline::after(POLL_INTERVAL));
        while pause.wait(&Waker::current()).is_ok() {}
        Ok(None)
    }
}
