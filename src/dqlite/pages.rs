//! A connection over which a client reads and writes the pages of a database (`src/vfs/README.md`).
//!
//! `engine/src/extensions.h` describes the requests. Each method blocks until its deadline at the latest.

use std::sync::Arc;
use std::time::Duration;

use crate::dqlite::channel::{Channel, as_not_sent};
use crate::dqlite::cluster::ClusterClient;
use crate::dqlite::wire::WORD;
use crate::dqlite::wire::extensions::{
    ALL_PAGES, ANSWERS_EARLY, COMMITS_BATCH, COPY_END_VIEW, COPY_OUTCOME, COPY_VIEW,
    COPY_VIEW_PAGES, COPY_VIEW_WORD, HAS_PAGES, NEEDS_TRANSACTION, OPENS_NATIVE, OPENS_PAGES,
    OUTCOME_ABSENT, OUTCOME_FORGOTTEN, OUTCOME_PENDING, REQUEST_COPY, WANTS_PROOF,
};
use crate::dqlite::wire::request::Request;
use crate::dqlite::wire::response::Response;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::replica::{PAGE_SIZE, Page, Version};
use crate::net::stream::ResponsePattern;
use crate::value::ValueRef;

/// The silence after which the other nodes are asked whether they have a new leader. It doubles up to the second.
const PATIENCE: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(1));

/// The statements of a session, in the order of [`Statement`].
const STATEMENTS: [&str; 4] = [
    "BEGIN IMMEDIATE",
    "SELECT quorate_put_pages(?, ?, ?, ?)",
    "COMMIT",
    "ROLLBACK",
];

#[derive(Clone, Copy)]
enum Statement {
    Lock,
    Put,
    Commit,
    Rollback,
}

/// How a session is opened.
#[derive(Clone, Copy)]
pub(crate) struct Terms {
    pub(crate) answers_early: bool,
    /// Whether the leader has a quorum confirm it for each view, and trusts no lease.
    pub(crate) wants_proof: bool,
}

/// The two numbers of `COPY_VIEW`.
#[derive(Clone, Copy)]
pub(crate) struct Question {
    pub(crate) after: u64,
    pub(crate) flags: u64,
}

/// The leader's answer to a [`Question`].
#[derive(Debug, PartialEq)]
pub(crate) struct View {
    pub(crate) version: Version,
    /// The pages that may have been written after the question's entry, in ascending order, if the leader can tell.
    pub(crate) written: Option<Vec<u32>>,
    /// Some of those.
    pub(crate) sent: Vec<(u32, Arc<Page>)>,
    /// The pages of the commits that are not applied yet, and the size that those leave.
    pub(crate) ahead: Vec<(u32, Arc<Page>)>,
    pub(crate) pages_ahead: u32,
    /// Another after each start of the node. One that starts from an older copy repeats its terms.
    pub(crate) run: u64,
}

/// What a leader knows of a commit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fate {
    AppliedIn(u64),
    Absent,
    Forgotten,
    /// It may be among the commits that are not applied yet.
    Pending,
}

/// The entry of a commit.
#[derive(Clone, Copy)]
pub(crate) struct Committed {
    pub(crate) entry: u64,
    /// Whether no other commit follows it in that entry.
    pub(crate) is_last: bool,
}

/// Some of the pages of a commit, as `quorate_put_pages` takes them.
pub(crate) struct Pages<'a> {
    pub(crate) items: &'a [u8],
    /// The size of the database, if these are the last.
    pub(crate) size: Option<u32>,
    pub(crate) base: u64,
    pub(crate) id: u64,
}

pub(crate) struct PageLink {
    /// `None` for the node of this machine, which no other replaces.
    client: Option<ClusterClient>,
    address: String,
    channel: Channel,
    statements: [u32; STATEMENTS.len()],
}

impl PageLink {
    /// Opens the client's database on the leader.
    pub(crate) fn to_leader(
        client: &ClusterClient,
        terms: Terms,
        deadline: Deadline,
    ) -> Result<Self> {
        let name = client.own_database();
        let opened = client
            .within(deadline)
            .on_leader(|channel, call| open(channel, name, terms, call));
        let (address, channel, statements) = opened?;
        Ok(PageLink {
            client: Some(client.clone()),
            address,
            channel,
            statements,
        })
    }

    /// Connects to a node of any role. Only [`word`](Self::word) and then [`pages`](Self::pages) work there.
    pub(crate) fn to_replica(
        client: &ClusterClient,
        address: &str,
        deadline: Deadline,
    ) -> Result<Self> {
        let mut channel = client.within(deadline).dial(address)?;
        channel.request(&Request::Client { id: 0 }, &Call::until(deadline))?;
        if !channel.has_own_engine() {
            return Err(unsupported());
        }
        Ok(PageLink {
            client: None,
            address: address.to_owned(),
            channel,
            statements: Default::default(),
        })
    }

    /// Returns the node's address in its cluster.
    pub(crate) fn address(&self) -> &str {
        self.channel.advertised.as_deref().unwrap_or(&self.address)
    }

    /// Sends what is queued, and receives the next answer.
    fn receive(&mut self, deadline: Deadline) -> Result<()> {
        let mut patience = PATIENCE.0;
        let error = loop {
            let is_watched = self.client.is_some();
            let call = Call::until(if is_watched {
                deadline.min(Deadline::after(patience))
            } else {
                deadline
            });
            match self
                .channel
                .flush(&call)
                .and_then(|()| self.channel.receive(&call))
            {
                Ok(()) => return Ok(()),
                Err(error) if error.kind() != ErrorKind::Timeout || deadline.has_passed() => {
                    break error;
                }
                Err(_) => patience = PATIENCE.1.min(patience * 2),
            }
            let successor = (self.client.as_ref())
                .and_then(|client| client.successor_of(&self.address, deadline));
            if let Some(successor) = successor {
                let message = format!("the node does not respond, and {successor} leads now");
                break Error::new(ErrorKind::NotLeader, message);
            }
        };
        self.channel.set_broken();
        Err(error
            .with_outcome(Outcome::NotSent)
            .with_node(&*self.address))
    }

    /// Receives the answers that nobody has waited for.
    fn catch_up(&mut self, owed: usize, deadline: Deadline) -> Result<()> {
        (0..owed).try_for_each(|_| self.receive(deadline))
    }

    fn failure(&mut self, wanted: &str) -> Error {
        self.channel.unexpected(wanted).with_node(&*self.address)
    }

    fn queue_copy(&mut self, action: u64, first: u64, count: u64, name: &str) -> Result<()> {
        self.channel
            .queue(&Request::Copy {
                action,
                first,
                count,
                name,
            })
            .map(drop)
    }

    fn receive_copy(&mut self, deadline: Deadline) -> Result<&[u8]> {
        self.receive(deadline)?;
        match self.channel.kind() {
            REQUEST_COPY => Ok(self.channel.body()),
            _ => Err(as_not_sent(self.failure("COPY"))),
        }
    }

    fn ask(
        &mut self,
        action: u64,
        (first, count): (u64, u64),
        name: &str,
        deadline: Deadline,
    ) -> Result<&[u8]> {
        let owed = self.channel.count_unanswered();
        self.queue_copy(action, first, count, name)?;
        self.catch_up(owed, deadline)?;
        self.receive_copy(deadline)
    }

    fn queue(&mut self, statement: Statement, params: &[ValueRef<'_>], extra: u16) -> Result<u64> {
        let stmt = self.statements[statement as usize];
        self.channel.queue_with(
            &Request::Exec {
                db: 0,
                stmt,
                params,
            },
            extra,
        )
    }

    /// The outer error is that of the connection.
    fn receive_result(&mut self, deadline: Deadline) -> Result<Result<()>> {
        self.receive(deadline)?;
        Ok(match self.channel.response()? {
            Response::Result { .. } => Ok(()),
            _ => Err(self.failure("RESULT")),
        })
    }

    /// Returns the state of the database, as of now.
    pub(crate) fn view(&mut self, question: Question, deadline: Deadline) -> Result<View> {
        read_view(self.ask(COPY_VIEW, (question.after, question.flags), "", deadline)?)
            .ok_or_else(malformed)
    }

    /// Lets the node drop the states in these slots. Never blocks.
    pub(crate) fn end_views(&mut self, slots: u64) -> Result<()> {
        self.queue_copy(COPY_END_VIEW, slots, 0, "")?;
        self.channel.flush_some()
    }

    /// Returns pages of the state that `entry` names. Fails with [`ErrorKind::Busy`] if the node does not have that.
    pub(crate) fn pages(
        &mut self,
        entry: u64,
        first: u32,
        count: u32,
        deadline: Deadline,
    ) -> Result<&[Page]> {
        let range = u64::from(first) << 16 | u64::from(count);
        let (pages, _) = self
            .ask(COPY_VIEW_PAGES, (entry, range), "", deadline)?
            .as_chunks();
        Some(pages)
            .filter(|pages| pages.len() == count as usize)
            .ok_or_else(malformed)
    }

    /// Returns the offset of this connection's word in the node's shared file, and its ticket.
    pub(crate) fn word(&mut self, database: &str, deadline: Deadline) -> Result<(u64, u64)> {
        let [offset, ticket] =
            take_words(&mut self.ask(COPY_VIEW_WORD, (0, 0), database, deadline)?)
                .ok_or_else(malformed)?;
        Ok((offset, ticket))
    }

    /// Takes the write lock, and in the same round trip answers a question. Fails with [`ErrorKind::Busy`] once one owner has kept the
    /// lock for 50 ms (`engine/src/requests/WRITERS.md`).
    pub(crate) fn lock(
        &mut self,
        question: Option<Question>,
        deadline: Deadline,
    ) -> Result<Option<View>> {
        let owed = self.channel.count_unanswered();
        self.queue(Statement::Lock, &[], 0)?;
        if let Some(question) = question {
            self.queue_copy(COPY_VIEW, question.after, question.flags, "")?;
        }
        self.catch_up(owed, deadline)?;
        self.receive_result(deadline)?.map_err(as_not_sent)?;
        let view = question.map(|_| read_view(self.receive_copy(deadline)?).ok_or_else(malformed));
        view.transpose()
    }

    /// Releases the write lock, once all that the connection has been shown is applied.
    pub(crate) fn unlock(&mut self, deadline: Deadline) -> Result<()> {
        let owed = self.channel.count_unanswered();
        self.queue(Statement::Rollback, &[], 0)?;
        self.catch_up(owed, deadline)?;
        self.receive_result(deadline)?.map_err(as_not_sent)
    }

    /// Reports whether the connection had the lock at its last answer.
    pub(crate) fn has_lock(&self) -> bool {
        self.channel.in_transaction() == Some(true)
    }

    /// Reports whether the connection is of no more use.
    pub(crate) fn is_broken(&self) -> bool {
        self.channel.is_broken()
    }

    /// Sends pages under the lock, and commits them if they are the last. Only then can an error have [`Outcome::Unknown`].
    pub(crate) fn put(
        &mut self,
        pages: &Pages<'_>,
        deadline: Deadline,
    ) -> Result<Option<Committed>> {
        let owed = self.channel.count_unanswered();
        let params = [
            ValueRef::Blob(pages.items),
            ValueRef::Int(pages.size.unwrap_or(0).into()),
            ValueRef::Int(pages.base.cast_signed()),
            ValueRef::Int(pages.id.cast_signed()),
        ];
        self.queue(Statement::Put, &params, NEEDS_TRANSACTION)?;
        if pages.size.is_none() {
            self.catch_up(owed, deadline)?;
            return self
                .receive_result(deadline)?
                .map(|()| None)
                .map_err(as_not_sent);
        }
        let end = self.queue(Statement::Commit, &[], COMMITS_BATCH)?;
        let put = (self.catch_up(owed, deadline)).and_then(|()| self.receive_result(deadline));
        let committed = match put {
            // The COMMIT behind them rolls back.
            Ok(Err(refusal)) => return self.receive(deadline).and(Err(as_not_sent(refusal))),
            put => put.and_then(|_| self.receive_result(deadline)),
        };
        committed.map_err(|error| error.with_outcome(self.channel.outcome(end)))??;
        let unknown = || malformed().with_outcome(Outcome::Unknown);
        let (entry, later) = self.channel.take_shared_commit().ok_or_else(unknown)?;
        Ok(Some(Committed {
            entry,
            is_last: later == 0,
        }))
    }

    /// Asks for the commit `id`, which came after the entry `after` if at all. The version has no size.
    pub(crate) fn fate(
        &mut self,
        id: u64,
        after: u64,
        deadline: Deadline,
    ) -> Result<(Fate, Version)> {
        let answer = take_words(&mut self.ask(COPY_OUTCOME, (id, after), "", deadline)?);
        let [fate, term, changed, entry] = answer.ok_or_else(malformed)?;
        let fate = match fate {
            OUTCOME_ABSENT => Fate::Absent,
            OUTCOME_FORGOTTEN => Fate::Forgotten,
            OUTCOME_PENDING => Fate::Pending,
            entry => Fate::AppliedIn(entry),
        };
        Ok((
            fate,
            Version {
                term,
                changed,
                entry,
                pages: 0,
            },
        ))
    }
}

/// Returns the ids of the statements.
fn open(
    channel: &mut Channel,
    name: &str,
    terms: Terms,
    call: &Call<'_>,
) -> Result<[u32; STATEMENTS.len()]> {
    let id = (u64::from(terms.wants_proof) * (WANTS_PROOF << 32)) | u64::from(std::process::id());
    let flags = OPENS_PAGES << 32 | (u64::from(terms.answers_early) * ANSWERS_EARLY);
    channel.request(&Request::Client { id }, call)?;
    if !channel.has_own_engine() {
        return Err(unsupported());
    }
    channel.queue_with(
        &Request::Open {
            name,
            flags,
            vfs: "volatile",
        },
        OPENS_NATIVE,
    )?;
    for sql in STATEMENTS {
        channel.queue(&Request::Prepare {
            db: 0,
            sql,
            schema: 0,
        })?;
    }
    channel.stream.expect(ResponsePattern::Many);
    channel.flush(call)?;
    channel.receive(call)?;
    let Response::Db { .. } = channel.response()? else {
        return Err(
            (channel.unexpected("DB")).context(format_args!("opening the database {name:?}"))
        );
    };
    if !channel.is_native() {
        return Err(unsupported());
    }
    // A node of 0.6 is about to be replaced, or to hand over, during an upgrade.
    if channel.extra() & HAS_PAGES == 0 {
        return Err(Error::new(ErrorKind::Connect, unsupported().message()));
    }
    let mut statements = [0; STATEMENTS.len()];
    for statement in &mut statements {
        channel.receive(call)?;
        let Response::Stmt { id, .. } = channel.response()? else {
            return Err(channel.unexpected("STMT"));
        };
        *statement = id;
    }
    channel.stream.expect(ResponsePattern::One);
    Ok(statements)
}

fn unsupported() -> Error {
    let message = "the VFS needs a node of quorate 0.7 or later: upgrade this one, or use the driver, which sends SQL to any dqlite";
    Error::new(ErrorKind::Unsupported, message)
}

fn malformed() -> Error {
    Error::new(
        ErrorKind::Protocol,
        "an answer about pages has a wrong length",
    )
}

fn take_words<const N: usize>(body: &mut &[u8]) -> Option<[u64; N]> {
    let (words, _) = body.split_off(..N * WORD)?.as_chunks();
    Some(
        <[[u8; WORD]; N]>::try_from(words)
            .ok()?
            .map(u64::from_le_bytes),
    )
}

fn take_pages(body: &mut &[u8], count: u64) -> Option<Vec<(u32, Arc<Page>)>> {
    let page = |_| {
        let [number] = take_words(body)?;
        let page = Page::try_from(body.split_off(..PAGE_SIZE)?).ok()?;
        Some((u32::try_from(number).ok()?, Arc::new(page)))
    };
    (0..count).map(page).collect()
}

/// Decodes the answer to `COPY_VIEW`.
pub(crate) fn read_view(mut body: &[u8]) -> Option<View> {
    let [
        term,
        changed,
        entry,
        pages,
        pages_ahead,
        written,
        sent,
        ahead,
        run,
    ] = take_words(&mut body)?;
    let written = match written {
        ALL_PAGES => None,
        count => {
            let size = usize::try_from(count.div_ceil(2)).ok()?.checked_mul(WORD)?;
            let (numbers, _) = body.split_off(..size)?.as_chunks();
            Some(
                numbers
                    .iter()
                    .take(count as usize)
                    .copied()
                    .map(u32::from_le_bytes)
                    .collect(),
            )
        }
    };
    let view = View {
        version: Version {
            term,
            changed,
            entry,
            pages: pages.try_into().ok()?,
        },
        written,
        sent: take_pages(&mut body, sent)?,
        ahead: take_pages(&mut body, ahead)?,
        pages_ahead: pages_ahead.try_into().ok()?,
        run,
    };
    body.is_empty().then_some(view)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encode(view: &View) -> Vec<u8> {
        let Version {
            term,
            changed,
            entry,
            pages,
        } = view.version;
        let written = view
            .written
            .as_ref()
            .map_or(ALL_PAGES, |list| list.len() as u64);
        let lists = [view.sent.len() as u64, view.ahead.len() as u64];
        let words = [
            term,
            changed,
            entry,
            pages.into(),
            view.pages_ahead.into(),
            written,
            lists[0],
            lists[1],
            view.run,
        ];
        let mut body = words.map(u64::to_le_bytes).concat();
        body.extend(
            view.written
                .iter()
                .flatten()
                .flat_map(|number| number.to_le_bytes()),
        );
        body.resize(body.len().next_multiple_of(WORD), 0);
        for (number, page) in view.sent.iter().chain(&view.ahead) {
            body.extend(u64::from(*number).to_le_bytes());
            body.extend(**page);
        }
        body
    }

    #[test]
    fn a_view_is_read_back_and_a_damaged_one_causes_no_panic() {
        let mut random = fastrand::Rng::with_seed(133);
        for _ in 0..300 {
            let mut pages = || {
                (0..random.u32(..3))
                    .map(|number| (number, Arc::new([random.u8(..); PAGE_SIZE])))
                    .collect()
            };
            let (sent, ahead) = (pages(), pages());
            let view = View {
                version: Version {
                    term: random.u64(..),
                    changed: random.u64(..),
                    entry: random.u64(..),
                    pages: random.u32(..),
                },
                written: random.bool().then(|| (0..random.u32(..6)).collect()),
                sent,
                ahead,
                pages_ahead: random.u32(..),
                run: random.u64(..),
            };
            let mut body = encode(&view);
            assert_eq!(read_view(&body), Some(view));
            assert_eq!(read_view(&body[..random.usize(..body.len())]), None);
            body[random.usize(24..64)] = random.u8(..);
            read_view(&body);
        }
    }
}
