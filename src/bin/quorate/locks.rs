//! How `check` and `top` tell of a write lock that is held for long.

use std::time::Duration;

use quorate::dqlite::activity::{Session, State};

/// The default of `busy_timeout`: from this age of a lock on, other writes fail.
const LONG: Duration = Duration::from_secs(5);
/// A client that has done nothing with its lock for so long has forgotten it.
const FORGOTTEN: Duration = Duration::from_secs(60);

pub(crate) fn holds_long(session: &Session) -> bool {
    session.lock_age.is_some_and(|age| age >= LONG)
}

pub(crate) fn has_forgotten_lock(session: &Session) -> bool {
    let waits_for_client = matches!(session.state, State::IdleInTransaction | State::Sending);
    waits_for_client
        && session
            .lock_age
            .is_some_and(|age| age.min(session.age) >= FORGOTTEN)
}

/// Returns the id of a session as `.sessions` shows it and `.kill` takes it.
pub(crate) fn id(session: &Session) -> String {
    format!("{:016x}", session.id)
}

/// Says who holds a lock, with the most important facts first, since `top` cuts its lines.
pub(crate) fn describe(holder: &Session) -> String {
    format!(
        "{} is locked for {} s by session {} of {}, {} for {} s: {}",
        holder.database,
        holder.lock_age.unwrap_or_default().as_secs(),
        id(holder),
        match &*holder.client {
            "" => "a client that has gone",
            client => client,
        },
        holder.state.as_str(),
        holder.age.as_secs(),
        holder.statement
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lock_is_forgotten_only_if_its_client_does_nothing() {
        for (state, age, lock_age, expected) in [
            (State::IdleInTransaction, 60, Some(60), (true, true)),
            (State::Sending, 60, Some(60), (true, true)),
            (State::IdleInTransaction, 59, Some(900), (true, false)),
            (State::Active, 900, Some(900), (true, false)),
            (State::IdleInTransaction, 4, Some(4), (false, false)),
            (State::IdleInTransaction, 900, None, (false, false)),
        ] {
            let session = Session {
                certificate: String::new(),
                id: 1,
                client: String::new(),
                database: String::new(),
                state,
                age: Duration::from_secs(age),
                transaction_age: None,
                lock_age: lock_age.map(Duration::from_secs),
                statement: String::new(),
            };
            let found = (holds_long(&session), has_forgotten_lock(&session));
            assert_eq!(found, expected, "{session:?}");
        }
    }
}
