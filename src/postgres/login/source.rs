//! Where the user and the password of a new connection come from: the program's function, the option `password`, or the passfile.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use crate::config::Config;
use crate::config::postgres::{Credentials, CredentialsFn, Passwords, Secret};
use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::logging::Logger;
use crate::net::call::{Call, Waiters};
use crate::net::deadline::Deadline;
use crate::postgres::login::admission::Fingerprint;
use crate::thread;

/// The number of calls of the program's function that a pool runs at a time. It limits the threads that a function which hangs
/// can hold.
const MAX_RUNNING: usize = 16;

/// The user and the password of one login.
pub(super) struct Identity {
    pub(super) user: String,
    pub(super) password: Option<Secret>,
    pub(super) fingerprint: Fingerprint,
}

/// The source of a pool's logins.
pub(super) struct Source {
    user: String,
    database: String,
    hosts: Vec<String>,
    host_names: Vec<(String, String)>,
    /// `None` if there is a password.
    passfile: Option<PathBuf>,
    last: Mutex<LastRead>,
    function: Option<Arc<Supplier>>,
    logger: Logger,
}

#[derive(Default)]
struct LastRead {
    passwords: Arc<Passwords>,
    /// Why the passfile was ignored. It is logged once.
    fault: Option<String>,
}

impl Source {
    pub(super) fn new(config: &Config) -> Self {
        let own = &config.postgres;
        let passfile = own.passfile.as_ref().or(own.default_passfile.as_ref());
        let given = own.password.clone().map(Passwords::given);
        let supplier = |function: &CredentialsFn| Supplier {
            function: function.clone(),
            time_limit: config.dial_timeout,
            running: AtomicUsize::new(0),
            waiters: Waiters::default(),
        };
        Source {
            user: own.user.clone(),
            database: config.name().to_owned(),
            hosts: config.hosts.clone(),
            host_names: own.host_names.clone(),
            passfile: passfile.filter(|_| given.is_none()).cloned(),
            last: Mutex::new(LastRead {
                passwords: Arc::new(given.unwrap_or_default()),
                fault: None,
            }),
            function: own.credentials.as_ref().map(supplier).map(Arc::new),
            logger: config.logger.clone(),
        }
    }

    pub(super) fn has_function(&self) -> bool {
        self.function.is_some()
    }

    /// Reports whether `other` logs in the same user in the same way at `address`. If so, its function applies here too.
    pub(super) fn share_with(&mut self, other: &Source, address: &str) -> bool {
        let is_same = self.user == other.user
            && self.passwords().of(address) == other.passwords().of(address);
        if is_same {
            self.function.clone_from(&other.function);
        }
        is_same
    }

    /// Returns the configured passwords. The passfile is read each time, as libpq does. One that can no longer be read leaves its
    /// last passwords: a program may remove it, or give up its privileges, once it has opened its pool.
    pub(super) fn passwords(&self) -> Arc<Passwords> {
        let Some(path) = &self.passfile else {
            return Arc::clone(&self.last.lock().passwords);
        };
        let read = self.read(path, &self.user);
        let mut last = self.last.lock();
        let fault = read.as_ref().err().cloned();
        let before = std::mem::replace(&mut last.fault, fault.clone());
        if let Ok(Some(passwords)) = read {
            last.passwords = Arc::new(passwords);
        }
        let passwords = Arc::clone(&last.passwords);
        drop(last);
        if let Some(fault) = fault.filter(|fault| Some(fault) != before.as_ref()) {
            let path = path.display();
            self.logger
                .warn(format_args!("the password file {path} is ignored: {fault}"));
        }
        passwords
    }

    fn read(&self, passfile: &Path, user: &str) -> Result<Option<Passwords>, String> {
        let read = Passwords::read(passfile, &self.database, user, &self.hosts)?;
        Ok(read.map(|read| read.with_names(&self.host_names, &self.hosts)))
    }

    /// Returns the fingerprint of the configured user and passwords.
    pub(super) fn fingerprint(&self) -> Fingerprint {
        self.fingerprint_of(&self.passwords())
    }

    /// It is the same at each host, so that a refusal by one keeps the others from being asked.
    fn fingerprint_of(&self, passwords: &Passwords) -> Fingerprint {
        let all = self.hosts.iter().filter_map(|host| passwords.of(host));
        Fingerprint::of((&self.user, all.map(Secret::expose).collect::<BTreeSet<_>>()))
    }

    /// Returns the login for a new connection to `address`. Blocks until `call` ends at the latest.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Authentication`] if the program's function fails or takes too long.
    pub(super) fn identity(&self, address: &str, call: &Call<'_>) -> Result<Identity> {
        let configured = || {
            let passwords = self.passwords();
            (
                passwords.of(address).cloned(),
                self.fingerprint_of(&passwords),
            )
        };
        let Some(supplier) = &self.function else {
            let (password, fingerprint) = configured();
            let user = self.user.clone();
            return Ok(Identity {
                user,
                password,
                fingerprint,
            });
        };
        let Credentials { user, password, .. } = supplier.ask(address, &self.user, call)?;
        if user.is_empty() {
            return Err(failure("has returned an empty user"));
        }
        let password = password.or_else(|| match &self.passfile {
            Some(path) if user != self.user => self.read(path, &user).ok()??.of(address).cloned(),
            _ => configured().0,
        });
        let fingerprint = Fingerprint::of((&user, password.as_ref().map(Secret::expose)));
        Ok(Identity {
            user,
            password,
            fingerprint,
        })
    }
}

/// Calls the program's function on threads of their own, since nothing can interrupt it.
struct Supplier {
    function: CredentialsFn,
    time_limit: Duration,
    running: AtomicUsize,
    /// The callers that wait for a call of the function to end.
    waiters: Waiters,
}

impl Supplier {
    fn ask(self: &Arc<Self>, address: &str, user: &str, call: &Call<'_>) -> Result<Credentials> {
        let bounded = call.at_most(Deadline::after(self.time_limit));
        let credentials = Credentials {
            address: address.to_owned(),
            deadline: bounded.deadline,
            user: user.to_owned(),
            password: None,
        };
        self.run(credentials, &bounded)
            .map_err(|error| match error.kind() {
                ErrorKind::Timeout if call.check().is_ok() => failure(&format!(
                    "has not returned within {:?}, the dial_timeout",
                    self.time_limit
                )),
                ErrorKind::Timeout => error.context("waiting for the credentials function"),
                _ => error,
            })
    }

    fn run(self: &Arc<Self>, mut credentials: Credentials, call: &Call<'_>) -> Result<Credentials> {
        call.check()?;
        self.waiters.wait(call, || self.enter())?;
        let answer = Arc::new(Mutex::new(None));
        let work = {
            let (supplier, answer) = (Arc::clone(self), Arc::clone(&answer));
            move || {
                let done =
                    catch_unwind(AssertUnwindSafe(|| (supplier.function.0)(&mut credentials)));
                *answer.lock() = Some(match done {
                    Ok(Ok(())) => Ok(credentials),
                    Ok(Err(error)) => Err(failure(&format!("failed: {error}")).with_source(error)),
                    Err(_) => Err(failure("panicked")),
                });
                supplier.leave();
            }
        };
        if let Err(error) = thread::start("quorate-login", work) {
            self.leave();
            let text = "cannot start a thread for the credentials function";
            return Err(Error::new(ErrorKind::Connect, text).with_source(error));
        }
        self.waiters.wait(call, || answer.lock().take())?
    }

    /// Counts a call of the function, unless too many are running.
    fn enter(&self) -> Option<()> {
        let mut count = self.running.load(Ordering::SeqCst);
        while count < MAX_RUNNING {
            match self.running.compare_exchange(
                count,
                count + 1,
                Ordering::SeqCst,
                Ordering::SeqCst,
            ) {
                Ok(_) => return Some(()),
                Err(now) => count = now,
            }
        }
        None
    }

    fn leave(&self) {
        self.running.fetch_sub(1, Ordering::SeqCst);
        self.waiters.wake_all();
    }
}

fn failure(what: &str) -> Error {
    Error::new(
        ErrorKind::Authentication,
        format!("the credentials function {what}"),
    )
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;
    use std::sync::RwLock;

    use super::*;

    #[test]
    fn the_passfile_is_read_without_a_password() {
        let directory = tempfile::tempdir().unwrap();
        let home = directory.path().to_str().unwrap();
        let file = directory.path().join(".pgpass");
        fs::write(&file, "a:4327:db:app:one\n*:*:db:app:two\n").unwrap();
        fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).unwrap();
        let find = |text: &str, address: &str| {
            let config = Config::parse_in(text, &|name| (name == "HOME").then(|| home.to_owned()));
            let passwords = Source::new(&config.unwrap()).passwords();
            passwords.of(address).map(|p| p.expose().to_owned())
        };
        assert_eq!(
            find("picodata://app@a/db", "a:4327").as_deref(),
            Some("one")
        );
        assert_eq!(
            find("picodata://app@a/db", "b:4327").as_deref(),
            Some("two")
        );
        assert_eq!(find("picodata://app@a/other", "a:4327"), None);
        assert_eq!(
            find("picodata://app:x@a/db", "a:4327").as_deref(),
            Some("x")
        );
        assert_eq!(find("picodata://app@a/db?passfile=/none", "a:4327"), None);
    }

    #[test]
    fn a_function_that_hangs_holds_a_limited_number_of_threads() {
        let gate = Arc::new(RwLock::new(()));
        let closed = gate.write().unwrap();
        let mut config =
            Config::parse_in("postgres://app@a/db?dial_timeout=1m", &|_| None).unwrap();
        config.set_credentials({
            let gate = Arc::clone(&gate);
            move |_| {
                drop(gate.read());
                Err(std::io::Error::other("no token").into())
            }
        });
        let source = Source::new(&config);
        let ask = |time| {
            source
                .identity("a:5432", &Call::until(Deadline::after(time)))
                .err()
                .unwrap()
        };
        for _ in 0..2 * MAX_RUNNING {
            assert_eq!(ask(Duration::from_millis(5)).kind(), ErrorKind::Timeout);
        }
        let running = &source.function.as_ref().unwrap().running;
        assert!(running.load(Ordering::SeqCst) <= MAX_RUNNING);
        drop(closed);
        let error = ask(Duration::from_secs(30));
        assert_eq!(error.kind(), ErrorKind::Authentication);
        assert!(
            std::error::Error::source(&error)
                .unwrap()
                .is::<std::io::Error>()
        );
    }
}
