//! Remembers whether servers accept the user, for all pools of the process that have the same credentials.
//!
//! PostgreSQL locks nobody out. A password that it has checked itself is tried again by a call after a pause that doubles up to a
//! minute, and by a new pool at once. So is a login that was refused for another reason than its password.
//!
//! Each Picodata instance counts wrong passwords on its own, and locks the user out for everyone after the fourth
//! (`auth_login_attempt_max`). Only a login lowers the count. LDAP, PAM or RADIUS behind PostgreSQL may do the like. So after any other
//! refusal, a call tries again after a minute, and a new pool at once only until there are three refusals. A directory counts for all
//! servers, so from its second refusal on the pause is a quarter of an hour.
//!
//! Somebody else may have locked the user out at one instance, which answers as it does to a wrong password. So the first refusals in a
//! row count only for their addresses, while the pool has others. `picodata/members/trial` says how many, and where a doubted password
//! goes first.
//!
//! Where the instance is not known, behind a load balancer or among the given hosts, a refused password gets one second chance, or two
//! if raft's log shows that it is unchanged. All may have reached the same instance, so they are among the three times that it is sent.
//!
//! `Pool::reset` clears the refusals, and other credentials start with none. If a pool's password changes, the new one is tried at
//! once; on Picodata, no more than three are refused in a row.
//!
//! If many threads connected at once after
//! a password change, all of them would be refused. So one thread at a time has a server check the password, unless a
//! login succeeded a moment ago. The others connect in the meantime, and wait no longer than that server takes to
//! respond: see [`PasswordTurn`].

use std::collections::HashMap;
use std::hash::{BuildHasher, Hash, RandomState};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use crate::error::{Error, ErrorField, ErrorKind, Result};
use crate::lock::{Mutex, MutexGuard};
use crate::net::call::Call;
use crate::net::single_flight::{SingleFlight, Turn};
use crate::pool::driver::{Attempt, login_pending};
use crate::process;
use crate::system;

/// The time for which calls return the server's error after the first refusal that cannot lock the user out.
const FIRST_PAUSE: Duration = Duration::from_secs(5);
/// The longest such time, and that after any other refusal.
const PAUSE: Duration = Duration::from_secs(60);
/// The same once a directory has refused the password twice. Directories commonly forget failures after 15 to 30 minutes.
const DIRECTORY_PAUSE: Duration = Duration::from_secs(15 * 60);
/// The time after which a third instance is asked, if two have refused. By then, most services have restarted with a new password.
const THIRD_PAUSE: Duration = Duration::from_secs(5 * 60);
/// The number of refusals after which the worker tries no new password, and the error explains the pause.
const MAX_REFUSALS_PER_POOL: u32 = 2;
/// The number of refusals after which new pools and new passwords wait for the pause too: one less than Picodata allows.
const MAX_REFUSALS_OVERALL: u32 = 3;
/// The time after a login for which other threads may log in without taking turns.
const LOGIN_TRUSTED_FOR: Duration = Duration::from_secs(1);
/// The time for which one thread may keep the others waiting for a server to check the password, while no login has
/// succeeded. The server may hang.
const PASSWORD_TIMEOUT: Duration = Duration::from_secs(1);
/// The same once a login has succeeded.
const SHORT_PASSWORD_TIMEOUT: Duration = Duration::from_millis(100);
/// The time limit for taking a lock that is never held for long.
const LOCK_TIMEOUT: Duration = Duration::from_millis(50);

/// How Picodata's refusal of a password begins (`AuthError` in its `pgproto/error.rs`). PostgreSQL's begins with the method.
const REFUSAL_OF_PICODATA: &str = "authentication failed for user '";

/// The SQLSTATE of a password that the server has checked itself. For LDAP, PAM and RADIUS, PostgreSQL's is 28000 (`auth_failed` in
/// its `auth.c`).
const INVALID_PASSWORD: &str = "28P01";

/// A hash of credentials. It has a random key, so that it reveals nothing about a password.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(crate) struct Fingerprint(u64);

impl Fingerprint {
    pub(crate) fn of(credentials: impl Hash) -> Self {
        static HASHER: OnceLock<RandomState> = OnceLock::new();
        Fingerprint(HASHER.get_or_init(RandomState::new).hash_one(credentials))
    }
}

/// What is known about one user with one password at the servers of one configuration.
#[derive(Default)]
pub(crate) struct Admission {
    trying: SingleFlight,
    /// Whether there is a refusal in `state`. Saves each call from taking the lock.
    is_refused: AtomicBool,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// When a server last accepted the user.
    admitted: Option<Instant>,
    refused: Option<Refusal>,
    /// The refusals of Picodata at each address, since its last login.
    places: HashMap<Box<str>, Refusal>,
    /// The refusals by unknown instances since the last login that were given a second chance.
    excused: u32,
}

impl State {
    /// Returns the addresses that have refused since the last login anywhere, each with its refusal.
    fn in_a_row(&self) -> impl Iterator<Item = (&Box<str>, &Refusal)> {
        self.places.iter().filter(|(_, one)| one.proven.is_none())
    }

    fn refuses(&self, credentials: Fingerprint) -> bool {
        (self.refused.as_ref()).is_some_and(|one| one.credentials == credentials)
    }
}

struct Refusal {
    /// The credentials that were refused last, `count` times.
    credentials: Fingerprint,
    count: u32,
    /// The refusals of any credentials since the last login, by a server that locks users out.
    towards_lockout: u32,
    /// How many of `count` may have brought a lockout nearer, on any server.
    risky: u32,
    /// How often these credentials were refused before `count` began, and had a second chance.
    excused: u32,
    when: Instant,
    /// The credentials that another address has accepted since.
    proven: Option<Fingerprint>,
    error: Error,
}

/// Admissions by a hash of the credentials, each with the id of the process that it belongs to.
type Known = HashMap<Fingerprint, (u32, Arc<Admission>)>;

static KNOWN: Mutex<Option<Known>> = Mutex::new(None);

impl Admission {
    /// Returns what is known about these credentials: the name and password of a user, and the
    /// servers that they are for.
    ///
    /// A forked child starts with the refusals of its parent.
    pub(crate) fn of(credentials: impl Hash) -> Arc<Admission> {
        let credentials = Fingerprint::of(credentials);
        let Some(mut known) = lock_soon(&KNOWN) else {
            return Arc::default();
        };
        let known = known.get_or_insert_default();
        let process = process::id();
        known.retain(|_, (_, admission)| {
            Arc::strong_count(admission) > 1
                || admission.is_refused.load(Ordering::Acquire)
                || admission
                    .state
                    .try_lock()
                    .is_none_or(|state| !state.places.is_empty() || state.excused > 0)
        });
        let admission = match known.get(&credentials) {
            Some((of, admission)) if *of == process => return Arc::clone(admission),
            Some((_, of_parent)) => Arc::new(of_parent.of_child()),
            None => Arc::default(),
        };
        known.insert(credentials, (process, Arc::clone(&admission)));
        admission
    }

    /// Returns a copy for a forked child, in which no other thread of the parent continues.
    fn of_child(&self) -> Admission {
        let copy = |refusal: &Refusal| Refusal {
            error: refusal.error.copy(),
            ..*refusal
        };
        let state = self
            .state
            .try_lock()
            .map_or_else(State::default, |state| State {
                admitted: None,
                refused: state.refused.as_ref().map(copy),
                places: (state.places.iter())
                    .map(|(address, one)| (address.clone(), copy(one)))
                    .collect(),
                excused: state.excused,
            });
        Admission {
            trying: SingleFlight::default(),
            is_refused: AtomicBool::new(state.refused.is_some()),
            state: Mutex::new(state),
        }
    }

    /// Returns the server's error if it has refused the user, unless a pool that was opened at
    /// this time may try again. `credentials` returns those that it would send, and is called only after a refusal.
    #[inline]
    pub(crate) fn check(
        &self,
        opened: Instant,
        credentials: impl FnOnce() -> Fingerprint,
    ) -> Result<()> {
        if !self.is_refused.load(Ordering::Acquire) {
            return Ok(());
        }
        self.check_refusal(opened, credentials())
    }

    /// Returns the server's error if it has refused the user, and there was no login or reset since, and no change of the
    /// credentials. `credentials` returns `None` if they are not known.
    pub(crate) fn check_any_refusal(
        &self,
        credentials: impl FnOnce() -> Option<Fingerprint>,
    ) -> Result<()> {
        if !self.is_refused.load(Ordering::Acquire) {
            return Ok(());
        }
        let credentials = credentials();
        match &self.state.lock().refused {
            Some(refusal) if !credentials.is_some_and(|now| refusal.lets_try(now)) => {
                Err(refusal.told())
            }
            _ => Ok(()),
        }
    }

    #[cold]
    fn check_refusal(&self, opened: Instant, credentials: Fingerprint) -> Result<()> {
        let state = self.state.lock();
        (state.refused.as_ref()).map_or(Ok(()), |refusal| refusal.check(opened, credentials))
    }

    /// Like [`check`](Admission::check), also for the refusals of one address.
    pub(crate) fn check_at(
        &self,
        address: &str,
        opened: Instant,
        credentials: Fingerprint,
    ) -> Result<()> {
        self.check(opened, || credentials)?;
        let state = self.state.lock();
        (state.places.get(address)).map_or(Ok(()), |refusal| refusal.check(opened, credentials))
    }

    /// Returns the server's error if it has refused the user, unless the credentials are new, and leave a call the last attempt.
    pub(crate) fn check_unasked(&self, credentials: Fingerprint) -> Result<()> {
        match &self.state.lock().refused {
            Some(refusal)
                if credentials == refusal.credentials
                    || refusal.towards_lockout >= MAX_REFUSALS_PER_POOL =>
            {
                Err(refusal.told())
            }
            _ => Ok(()),
        }
    }

    /// Reports whether a host is to be tried after the others. Once three have refused, the rest is spared.
    pub(crate) fn is_tried_last(&self, address: &str) -> bool {
        let state = self.state.lock();
        state.places.contains_key(address)
            && state.in_a_row().count() < MAX_REFUSALS_OVERALL as usize
    }

    /// Reports whether the credentials must be tried at `trial` before they go to `place`.
    ///
    /// # Errors
    ///
    /// `place` has refused them, and it is the turn of an instance that has not.
    pub(super) fn is_doubted(
        &self,
        credentials: Fingerprint,
        place: &str,
        trial: Option<&str>,
    ) -> Result<bool> {
        let (state, Some(trial)) = (self.state.lock(), trial) else {
            return Ok(false);
        };
        let same = (state.in_a_row()).filter(|(_, one)| one.credentials == credentials);
        let refusals = Vec::from_iter(same);
        // Those that have refused may only have locked the user out.
        let asks_another = match refusals[..] {
            [] => return Ok(false),
            [(address, _)] => **address == *trial,
            [(_, one), (_, other)] => system::elapsed(one.when.min(other.when)) >= THIRD_PAUSE,
            _ => false,
        };
        let own = refusals.iter().find(|(address, _)| ***address == *place);
        match own {
            Some((_, own)) if asks_another && state.refuses(credentials) => Err(own.told()),
            _ => Ok(!asks_another && place != trial),
        }
    }

    /// Begins a login of a pool that was opened at this time.
    pub(crate) fn turn<'a>(&'a self, opened: Instant, attempt: Attempt<'a>) -> PasswordTurn<'a> {
        PasswordTurn {
            admission: self,
            opened,
            credentials: Fingerprint::default(),
            attempt,
            place: None,
            has_second_chance: false,
            is_unchanged: false,
            sent: opened,
            turn: None,
            was_not_sent: false,
            is_being_checked: false,
        }
    }

    /// Records that a server has accepted the user.
    fn admitted(&self) {
        let mut state = self.state.lock();
        state.admitted = Some(system::now());
        state.refused = None;
        self.is_refused.store(false, Ordering::Release);
    }

    /// Records that the user was refused. Returns the error for the caller. `was_checked` tells that the error is the response to
    /// a password.
    fn refused(&self, error: Error, credentials: Fingerprint, was_checked: bool) -> Error {
        let mut state = self.state.lock();
        state.admitted = None;
        let mut refusal = Refusal::after(state.refused.as_ref(), error, credentials, was_checked);
        refusal.excused += std::mem::take(&mut state.excused);
        let refusal = state.refused.insert(refusal);
        self.is_refused.store(true, Ordering::Release);
        refusal.told()
    }

    /// Forgets that the user was refused.
    pub(crate) fn forget(&self) {
        let mut state = self.state.lock();
        *state = State {
            admitted: state.admitted,
            ..State::default()
        };
        self.is_refused.store(false, Ordering::Release);
    }
}

/// The turn of one login to have a server check the password. It is taken just before the password is sent, and given
/// back once the server has responded.
pub(crate) struct PasswordTurn<'a> {
    admission: &'a Admission,
    opened: Instant,
    credentials: Fingerprint,
    attempt: Attempt<'a>,
    /// The address, and how many addresses in a row may refuse the password each for itself.
    place: Option<(&'a str, u32)>,
    pub(super) has_second_chance: bool,
    pub(super) is_unchanged: bool,
    /// When the password was found fit to be sent.
    sent: Instant,
    turn: Option<Turn<'a, ()>>,
    /// Whether the password was not sent, because a server refused it in the meantime.
    was_not_sent: bool,
    /// Whether the password was sent, and the server has not accepted it.
    is_being_checked: bool,
}

impl<'a> PasswordTurn<'a> {
    pub(crate) fn at(self, address: &'a str, own_refusals: u32) -> Self {
        PasswordTurn {
            place: Some((address, own_refusals)),
            ..self
        }
    }

    /// Names the credentials of the login, for a pool whose credentials may change.
    pub(crate) fn of(self, credentials: Fingerprint) -> Self {
        PasswordTurn {
            credentials,
            ..self
        }
    }

    /// Waits until no other thread has the turn, or a login has succeeded.
    ///
    /// # Errors
    ///
    /// The server's error if it has refused the user in the meantime, or the call ends first.
    pub(crate) fn take(&mut self, call: &Call<'_>) -> Result<()> {
        let admission = self.admission;
        let vouched = || {
            let admitted = admission.state.lock().admitted?;
            (system::elapsed(admitted) <= LOGIN_TRUSTED_FOR).then_some(())
        };
        let turn = admission.trying.join(vouched, call);
        self.turn = Some(turn.map_err(|error| match error.kind() {
            ErrorKind::Timeout => login_pending().with_source(error),
            _ => error,
        })?);
        // Until now, this thread was waiting for another one.
        (self.attempt.begins)();
        let (address, _) = self.place.unwrap_or_default();
        self.sent = system::now();
        let checked = admission.check_at(address, self.opened, self.credentials);
        self.is_being_checked = checked.is_ok();
        checked.inspect_err(|_| self.was_not_sent = true)
    }

    /// Returns how long to wait for the server's response before the turn is given back without it.
    pub(crate) fn time_limit(&self) -> Duration {
        let time_limit = match self.admission.state.lock().admitted {
            Some(_) => SHORT_PASSWORD_TIMEOUT,
            None => PASSWORD_TIMEOUT,
        };
        let own = self.attempt.time_limit;
        own.map_or(time_limit, |own| own.min(time_limit))
    }

    /// Lets the next thread try.
    pub(crate) fn give_back(&mut self) {
        self.turn = None;
    }

    /// Records that the server has accepted the user, and lets the next thread try.
    pub(crate) fn admitted(&mut self) {
        self.is_being_checked = false;
        self.note_admitted();
        self.give_back();
    }

    fn note_admitted(&self) {
        self.admission.admitted();
        let mut state = self.admission.state.lock();
        state.excused = 0;
        state.places.remove(self.place.unwrap_or_default().0);
        for refusal in state.places.values_mut() {
            refusal.proven = Some(self.credentials);
        }
    }

    /// Records a refusal for the address of the login. Returns true if it counts for no other one.
    fn note_refused(&self, error: &Error) -> bool {
        let Some((address, own_refusals)) = self.place.filter(|_| is_counted_by_instance(error))
        else {
            return false;
        };
        let mut state = self.admission.state.lock();
        state.admitted = None;
        if self.has_second_chance && own_refusals == 0 && !state.places.contains_key(address) {
            let is_excused = state.refused.is_none()
                && state.in_a_row().count() == 0
                && state.excused <= u32::from(self.is_unchanged);
            state.excused += u32::from(is_excused);
            return is_excused;
        }
        let before = state.places.remove(address);
        let refusal = Refusal::after(before.as_ref(), error.copy(), self.credentials, true);
        state.places.insert(address.into(), refusal);
        let is_same = |(_, one): &(_, &Refusal)| one.credentials == self.credentials;
        let in_a_row = state.in_a_row().filter(is_same).count();
        let may_excuse = match &before {
            // Other threads have stopped waiting for this answer, and may have sent the password too.
            _ if self.has_second_chance && system::elapsed(self.sent) >= PASSWORD_TIMEOUT => false,
            // Logins that were under way together bring the same news.
            Some(one) if self.has_second_chance => {
                state.excused < MAX_REFUSALS_PER_POOL || self.sent <= one.when
            }
            _ => state.excused == 0,
        };
        let is_proven = before.is_some_and(|one| one.proven == Some(self.credentials));
        let is_own = !state.refuses(self.credentials)
            && may_excuse
            && (is_proven || in_a_row <= own_refusals as usize);
        state.excused += u32::from(is_own && self.has_second_chance);
        is_own
    }

    /// Records the result of the login before the next thread may try.
    pub(crate) fn end<T>(self, login: Result<T>) -> Result<T> {
        match login {
            Ok(done) => {
                self.note_admitted();
                Ok(done)
            }
            Err(error)
                if error.kind() == ErrorKind::Authentication
                    && !self.was_not_sent
                    && !self.note_refused(&error) =>
            {
                Err(self
                    .admission
                    .refused(error, self.credentials, self.is_being_checked))
            }
            Err(error) => Err(error),
        }
    }
}

impl Refusal {
    /// Returns the record of a refusal that follows those `before`.
    fn after(
        before: Option<&Refusal>,
        error: Error,
        credentials: Fingerprint,
        was_checked: bool,
    ) -> Self {
        // Only the refusals of a server count, and not, for instance, that it would be sent a password in clear text.
        let is_counted = error.sqlstate().is_some();
        let may_lock = is_counted && error.message().contains(REFUSAL_OF_PICODATA);
        let of_same = before.filter(|refusal| refusal.credentials == credentials);
        let is_risky = may_lock || is_counted && was_checked && !is_checked_by_postgres(&error);
        let excused = of_same.map_or(0, |refusal| refusal.excused);
        Refusal {
            excused,
            credentials,
            count: of_same.map_or(0, |refusal| refusal.count) + u32::from(is_counted),
            towards_lockout: before.map_or(0, |refusal| {
                refusal.towards_lockout + refusal.excused - excused
            }) + u32::from(may_lock),
            risky: of_same.map_or(0, |refusal| refusal.risky) + u32::from(is_risky),
            when: system::now(),
            proven: None,
            error,
        }
    }

    /// Returns the server's error, unless a pool that was opened at this time may send these credentials.
    fn check(&self, opened: Instant, credentials: Fingerprint) -> Result<()> {
        let may_ask = system::elapsed(self.when) >= self.pause()
            || opened > self.when && !self.has_reached(MAX_REFUSALS_OVERALL);
        match self.count == 0 || self.lets_try(credentials) || may_ask {
            true => Ok(()),
            false => Err(self.told()),
        }
    }

    /// Returns the time after which a call may try again.
    fn pause(&self) -> Duration {
        if self.risky >= MAX_REFUSALS_PER_POOL && !is_counted_by_instance(&self.error) {
            return DIRECTORY_PAUSE;
        }
        if self.risky > 0 {
            return PAUSE;
        }
        let factor = 2_u32.saturating_pow(self.count.saturating_sub(1));
        FIRST_PAUSE.saturating_mul(factor).min(PAUSE)
    }

    /// Reports whether the refusal does not concern these credentials.
    fn lets_try(&self, credentials: Fingerprint) -> bool {
        credentials != self.credentials && self.towards_lockout < MAX_REFUSALS_OVERALL
    }

    /// Reports whether these credentials were refused so often, or any so often that a lockout is next.
    fn has_reached(&self, most: u32) -> bool {
        self.risky >= most || self.towards_lockout + self.excused >= MAX_REFUSALS_OVERALL
    }

    /// Returns the server's error. From the second refusal on, it explains the pause.
    fn told(&self) -> Error {
        let error = self.error.copy();
        if !self.has_reached(MAX_REFUSALS_PER_POOL) {
            return error;
        }
        let pause = self.pause();
        error.context(format_args!(
            "refused {} times, and sent only every {pause:?}, since the server may lock the user out: open a pool with the right \
             password, or call reset once the server has it",
            self.risky.max(self.towards_lockout) + self.excused
        ))
    }
}

/// Reports whether an instance of Picodata has refused a password that it checks itself. A directory counts for all instances.
pub(super) fn is_counted_by_instance(error: &Error) -> bool {
    let text = error.message();
    error.sqlstate().is_some() && text.contains(REFUSAL_OF_PICODATA) && !text.contains("LDAP: ")
}

/// Reports whether PostgreSQL has compared a password with its own record. Its text may be translated, but only its errors name a
/// routine; a proxy may pass on the text alone.
fn is_checked_by_postgres(error: &Error) -> bool {
    error.sqlstate() == Some(INVALID_PASSWORD)
        && (error.field(ErrorField::Routine).is_some()
            || error.message().contains("password authentication failed"))
}

/// Takes a lock that is never held for long. Returns `None` if it is: in a forked child, it may belong to a thread
/// that does not exist there.
fn lock_soon<T>(mutex: &Mutex<T>) -> Option<MutexGuard<'_, T>> {
    let begin = system::now();
    loop {
        if let Some(guard) = mutex.try_lock() {
            return Some(guard);
        }
        if system::elapsed(begin) > LOCK_TIMEOUT {
            return None;
        }
        std::thread::yield_now();
    }
}

#[cfg(test)]
mod tests;
