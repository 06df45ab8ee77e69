//! The sessions of a leader: for `quorate sql`, `check` and `top`. The node's side is `engine/src/requests/sessions.c`.

use std::io;
use std::time::Duration;

use crate::dqlite::channel::Channel;
use crate::dqlite::cluster::ClusterClient;
use crate::dqlite::copies::pages::{invalid, read_text, read_word, unwrapped};
use crate::dqlite::wire::extensions::{
    COPY_END_SESSION, COPY_SESSIONS, REQUEST_COPY, SESSION_ACTIVE, SESSION_COMMITTING,
    SESSION_ENDING, SESSION_HAS_NONE, SESSION_IDLE, SESSION_IN_TRANSACTION, SESSION_SENDING,
    SESSION_TEXT, SESSION_WAITING, WITH_CERTIFICATES,
};
use crate::dqlite::wire::request::Request;
use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::sql::without_values;

/// `SQLITE_MISUSE`, with which an engine answers an action that it does not know.
const UNKNOWN_ACTION: i32 = 21;

/// What a session is doing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// It has no statement and no transaction.
    Idle,
    /// It has a transaction, and waits for its client's next statement.
    IdleInTransaction,
    /// It runs a statement.
    Active,
    /// Its statement waits for the write lock.
    Waiting,
    /// It waits for its client to read rows.
    Sending,
    /// Its commit is being replicated.
    Committing,
    /// It was ended, and its statement has not stopped yet.
    Ending,
    /// A state of a later release.
    Other,
}

impl State {
    /// Returns the name, which is PostgreSQL's where that has the state.
    pub fn as_str(self) -> &'static str {
        match self {
            State::Idle => "idle",
            State::IdleInTransaction => "idle in transaction",
            State::Active => "active",
            State::Waiting => "waiting for lock",
            State::Sending => "sending rows",
            State::Committing => "committing",
            State::Ending => "ending",
            State::Other => "unknown",
        }
    }
}

/// A connection that has a database open. Its texts are its client's, and may have control characters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Session {
    /// A random number, which no other session gets.
    pub id: u64,
    /// `host:port`, or `pid N` for a process of the node's machine. Empty if the client has gone.
    pub client: String,
    /// The name of the database.
    pub database: String,
    /// What it is doing.
    pub state: State,
    /// The time since its statement began, or since the last one ended.
    pub age: Duration,
    /// The age of its transaction, or of a statement outside of one.
    pub transaction_age: Option<Duration>,
    /// For how long it has held the write lock of the database.
    pub lock_age: Option<Duration>,
    /// The beginning of its current or last statement, without values and comments.
    pub statement: String,
    /// The common name in its client's certificate. Empty if the node knows none.
    pub certificate: String,
}

/// Returns the sessions of all databases of the leader, the oldest connection first.
///
/// # Errors
/// [`ErrorKind::Unsupported`] if the leader runs another dqlite, or the engine of an earlier release.
pub fn sessions(client: &ClusterClient) -> Result<Vec<Session>> {
    let listed = client.on_leader(|channel, call| ask(channel, COPY_SESSIONS, 0, call));
    listed.map(|(_, _, sessions)| sessions)
}

/// Closes the connection of a session, which stops its statement and rolls back what it has not begun to commit. Returns the
/// session as it was, or `None` if the leader has none with this id.
///
/// # Errors
/// As for [`sessions`].
pub fn end(client: &ClusterClient, id: u64) -> Result<Option<Session>> {
    let ended = client.on_leader(|channel, call| ask(channel, COPY_END_SESSION, id, call));
    ended.map(|(_, _, mut sessions)| sessions.pop())
}

fn ask(channel: &mut Channel, action: u64, id: u64, call: &Call<'_>) -> Result<Vec<Session>> {
    let unsupported = |what: &str| {
        let text = format!(
            "listing and ending sessions is not supported by the leader, which runs {what}: run it with the engine of \
             this release of quorate"
        );
        Err(Error::new(ErrorKind::Unsupported, text))
    };
    channel.request(&Request::Client { id: 0 }, call)?;
    if !channel.has_own_engine() {
        return unsupported("another build of dqlite");
    }
    let request = Request::Copy {
        action,
        first: id,
        count: WITH_CERTIFICATES,
        name: "",
    };
    channel.request(&request, call)?;
    if channel.kind() != REQUEST_COPY {
        return match channel.unexpected("COPY") {
            error if error.code() == Some(UNKNOWN_ACTION) => unsupported("an earlier release"),
            error => Err(error),
        };
    }
    let what = "the list of sessions cannot be read";
    decode(channel.body()).map_err(|error| unwrapped(error, ErrorKind::Protocol, what))
}

pub(crate) fn decode(mut body: &[u8]) -> io::Result<Vec<Session>> {
    let format = read_word(&mut body)?;
    if format > WITH_CERTIFICATES {
        return Err(invalid("it has the format of a later release"));
    }
    let mut sessions = Vec::new();
    while !body.is_empty() {
        sessions.push(read_session(&mut body, format)?);
    }
    Ok(sessions)
}

fn read_session(body: &mut &[u8], format: u64) -> io::Result<Session> {
    let id = read_word(body)?;
    let state = match read_word(body)? {
        SESSION_IDLE => State::Idle,
        SESSION_IN_TRANSACTION => State::IdleInTransaction,
        SESSION_ACTIVE => State::Active,
        SESSION_WAITING => State::Waiting,
        SESSION_SENDING => State::Sending,
        SESSION_COMMITTING => State::Committing,
        SESSION_ENDING => State::Ending,
        _ => State::Other,
    };
    let optional = |time| (time != SESSION_HAS_NONE).then(|| Duration::from_millis(time));
    let age = Duration::from_millis(read_word(body)?);
    let (transaction_age, lock_age) = (optional(read_word(body)?), optional(read_word(body)?));
    let (client, database, text) = (read_text(body)?, read_text(body)?, read_text(body)?);
    let mut statement = without_values(&String::from_utf8_lossy(&text));
    if text.len() >= SESSION_TEXT {
        statement.push('…');
    }
    Ok(Session {
        id,
        client: String::from_utf8_lossy(&client).into_owned(),
        database: String::from_utf8_lossy(&database).into_owned(),
        state,
        age,
        transaction_age,
        lock_age,
        statement,
        certificate: match format {
            WITH_CERTIFICATES => String::from_utf8_lossy(&read_text(body)?).into_owned(),
            _ => String::new(),
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer() -> Vec<u8> {
        let words = [0, 7, SESSION_IN_TRANSACTION, 1500, 2000, SESSION_HAS_NONE];
        let texts = b"pid 12\0\0app\0\0\0\0\0SELECT 'a'\0\0\0\0\0\0";
        [&words.map(u64::to_le_bytes).concat(), &texts[..]].concat()
    }

    #[test]
    fn a_list_is_read_whole_or_not_at_all() {
        let answer = answer();
        let expected = Session {
            id: 7,
            client: "pid 12".into(),
            database: "app".into(),
            state: State::IdleInTransaction,
            age: Duration::from_millis(1500),
            transaction_age: Some(Duration::from_secs(2)),
            lock_age: None,
            statement: "SELECT ?".into(),
            certificate: String::new(),
        };
        assert_eq!(decode(&answer).unwrap(), [expected]);
        for size in 0..answer.len() {
            let empty = (size == 8).then(Vec::new);
            assert_eq!(decode(&answer[..size]).ok(), empty, "{size}");
        }
    }

    #[test]
    fn a_damaged_list_gives_an_error_or_no_more_sessions_than_fit() {
        let mut random = fastrand::Rng::with_seed(73);
        for _ in 0..5000 {
            let mut answer = answer();
            for _ in 0..3 {
                let place = random.usize(..answer.len());
                answer[place] = [0, random.u8(..)][random.usize(..2)];
            }
            assert!(decode(&answer).unwrap_or_default().len() <= 1);
        }
    }
}
