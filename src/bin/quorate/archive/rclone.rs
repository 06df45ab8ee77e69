//! A remote of rclone. Each operation is one process, so no port is open and no state outlives a failure.

use std::ffi::OsStr;
use std::io::{self, Read, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use std::{env, fmt, thread};

use parking_lot::Mutex;
use quorate::{Error, ErrorKind};

use crate::common::{Stop, tell};

/// rclone's exit status if a folder does not exist.
const NO_FOLDER: i32 = 3;
/// Settings that the environment may change. rclone's own would hide a failure for many minutes.
const DEFAULTS: [(&str, &str); 4] = [
    ("RETRIES", "1"),
    ("CONTIMEOUT", "10s"),
    ("TIMEOUT", "30s"),
    ("ASK_PASSWORD", "false"),
];
/// How often rclone repeats a request, which is also how often it resumes a download. The second is its own default.
const REQUESTS: (&str, &str) = ("2", "10");
/// For how long a restore tries a remote that fails, and its first and its longest pause.
const PATIENCE: Duration = Duration::from_secs(45);
const PAUSE: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(5));
/// What rclone says of a file of a `crypt` remote that is damaged (backend/crypt/cipher.go).
const DAMAGE: [&str; 4] = [
    "failed to authenticate decrypted block",
    "too short to be encrypted",
    "truncated block header",
    "not an encrypted file",
];
/// Words of errors that may pass. Before a remote has answered, any other is taken for a wrong setting, which is reported at once.
const PASSING: &str = "408 429 500 502 503 504 slowdown unavailable timeout reset eof";
/// The beginnings of settings that would leave files out, or change what rclone prints.
const IGNORED: &str = "DRY_RUN INTERACTIVE IGNORE_EXISTING UPDATE EXCLUDE INCLUDE FILTER FILES_FROM MIN_AGE MAX_AGE MIN_SIZE \
    MAX_SIZE MAX_DEPTH COMPARE_DEST PROGRESS STATS VERBOSE QUIET DUMP LOG_ SYSLOG USE_JSON_LOG";

pub(crate) struct Remote {
    /// It may hold secrets.
    text: String,
    /// Whether the last listing has found its folder.
    exists: AtomicBool,
    /// Since when a restore has got nothing but errors.
    failing: Mutex<Option<Instant>>,
    /// The processes that run, or `None` after [`cancel`](Remote::cancel).
    running: Mutex<Option<Vec<Child>>>,
}

impl Remote {
    /// Fails if rclone cannot be run.
    pub(crate) fn new(text: &str) -> Result<Remote, Stop> {
        let remote = Remote {
            text: text.to_owned(),
            exists: AtomicBool::new(false),
            failing: Mutex::default(),
            running: Mutex::new(Some(Vec::new())),
        };
        match remote.run("version", &[], "") {
            Ok(_) => Ok(remote),
            Err(error) => Err(Stop::Usage(format!(
                "the remote {remote} needs the program rclone in PATH, from your system's packages or rclone.org: {}",
                error.message()
            ))),
        }
    }

    /// Reports whether rclone takes an argument for more than a local path.
    pub(crate) fn is_named_by(text: &str) -> bool {
        let rest = text.trim_start_matches(|c: char| !matches!(c, ':' | ',' | '/'));
        rest.starts_with(':') || rest.starts_with(',') && rest.contains('=')
    }

    /// Reports whether an argument is a connection string, `NAME,OPTION=VALUE:PATH`.
    pub(crate) fn has_parameters(text: &str) -> bool {
        Remote::is_named_by(text) && [',', '=', ':'].iter().all(|sign| text.contains(*sign))
    }

    /// Returns the last part of its path.
    pub(super) fn folder(&self) -> &str {
        let text = self.text.trim_end_matches('/');
        text.rsplit(['/', ':']).next().unwrap_or(text)
    }

    fn at(&self, path: &Path) -> String {
        let slash = if self.text.ends_with([':', '/']) {
            ""
        } else {
            "/"
        };
        format!("{}{slash}{}", self.text, path.display())
    }

    /// Returns the size and the path of each file that is at most `depth` levels below a folder.
    pub(super) fn list(&self, folder: &Path, depth: u8) -> Result<Vec<(u64, String)>, Error> {
        let command = format!("lsf --recursive --files-only --format=sp --max-depth={depth}");
        let lines = self.run(&command, &[self.at(folder).as_ref()], "")?;
        let lines = String::from_utf8_lossy(&lines);
        let file = |line: &str| {
            let (size, path) = line.split_once(';')?;
            Some((size.parse().ok()?, path.to_owned()))
        };
        Ok(lines.lines().filter_map(file).collect())
    }

    pub(super) fn upload(&self, file: &Path, path: &Path) -> Result<(), Error> {
        let file = Path::new(".").join(file);
        let command = "copyto --no-check-dest --error-on-no-transfer --copy-links";
        self.run(command, &[file.as_ref(), self.at(path).as_ref()], "")
            .map(drop)
    }

    /// Returns the bytes of a file from `offset` on.
    pub(super) fn read(&self, path: &Path, offset: u64) -> Result<Vec<u8>, Error> {
        let command = format!("cat --offset={offset}");
        self.run(&command, &[self.at(path).as_ref()], "")
    }

    /// Copies the files of a folder that `lines` names. One that is missing is no error.
    pub(super) fn fetch(&self, folder: &Path, lines: &str, to: &Path) -> Result<(), Error> {
        let command = "copy --files-from-raw=- --no-traverse --transfers=16";
        let to = Path::new(".").join(to);
        self.run(command, &[self.at(folder).as_ref(), to.as_ref()], lines)
            .map(drop)
    }

    /// Returns the error for a file of a `crypt` remote whose last block is cut. rclone reports that like a broken connection, so
    /// this asks for that block alone, several times.
    pub(super) fn find_cut(&self, error: &Error, path: &Path) -> Option<Error> {
        const TRIES: usize = 3;
        let is_early_end = |error: &Error| error.message().contains("unexpected EOF");
        let is_encrypted = || {
            let features = self.run("backend features", &[self.text.as_ref()], "");
            features
                .is_ok_and(|text| String::from_utf8_lossy(&text).contains("\"Encrypted drive '"))
        };
        let read_end = |_| self.run("cat --tail=1", &[self.at(path).as_ref()], "");
        let is_cut = is_early_end(error)
            && is_encrypted()
            && (0..TRIES)
                .map(read_end)
                .all(|read| read.is_err_and(|error| is_early_end(&error)));
        is_cut.then(|| Error::new(ErrorKind::Store, DAMAGE[0]))
    }

    /// Reports whether an error proves that the content of a file is wrong.
    pub(super) fn is_damage(error: &Error) -> bool {
        DAMAGE.iter().any(|words| error.message().contains(words))
    }

    /// Repeats an operation of a restore, until the remote has failed for [`PATIENCE`] without a [success](Remote::note_success).
    pub(super) fn persist<T>(
        &self,
        mut operation: impl FnMut() -> Result<T, Error>,
    ) -> Result<T, Error> {
        let mut pause = PAUSE.0;
        loop {
            let began = Instant::now();
            let error = match operation() {
                Err(error) if self.may_pass(&error) => error,
                done => return done.inspect(|_| self.note_success()),
            };
            let is_first = self.failing.lock().is_none();
            let since = *self.failing.lock().get_or_insert(began);
            if since.elapsed() >= PATIENCE && !is_first {
                return Err(error);
            }
            if pause == PAUSE.0 {
                tell(&format!(
                    "{self} fails, and is tried again: {}",
                    error.message()
                ));
            }
            thread::sleep(pause);
            pause = PAUSE.1.min(2 * pause);
        }
    }

    pub(super) fn note_success(&self) {
        *self.failing.lock() = None;
    }

    fn may_pass(&self, error: &Error) -> bool {
        let text = error.message().to_lowercase();
        let mut words = text.split(|c: char| !c.is_alphanumeric());
        let has_answered = self.exists.load(Ordering::Relaxed);
        self.running.lock().is_some()
            && !Remote::is_damage(error)
            && (has_answered || words.any(|word| PASSING.split(' ').any(|one| one == word)))
    }

    pub(super) fn delete(&self, folder: &Path, lines: &str) -> Result<(), Error> {
        let command = "delete --files-from-raw=- --no-traverse";
        self.run(command, &[self.at(folder).as_ref()], lines)
            .map(drop)
    }

    /// Removes a folder and those in it, as far as they have no files. A remote of objects has no such folders.
    pub(super) fn remove_empty(&self, folder: &Path) -> Result<(), Error> {
        self.run("rmdirs", &[self.at(folder).as_ref()], "")
            .map(drop)
    }

    /// Ends the operations that run, and refuses further ones.
    pub(super) fn cancel(&self) {
        for mut child in self.running.lock().take().unwrap_or_default() {
            // It may have ended.
            let _ = child.kill().and_then(|()| child.wait());
        }
    }

    fn run(&self, words: &str, places: &[&OsStr], input: &str) -> Result<Vec<u8>, Error> {
        let mut command = Command::new("rclone");
        command.args(words.split(' ')).arg("--").args(places);
        // Else each upload tries to create the bucket, to which a key may have no right.
        let exists = self.exists.load(Ordering::Relaxed);
        let has_given_up = (self.failing.lock()).is_some_and(|since| since.elapsed() >= PATIENCE);
        let requests = match words.starts_with("copy ") && !has_given_up {
            true => REQUESTS.1,
            false => REQUESTS.0,
        };
        for (name, value) in DEFAULTS
            .into_iter()
            .chain([("LOW_LEVEL_RETRIES", requests)])
            .chain(exists.then_some(("S3_NO_CHECK_BUCKET", "true")))
        {
            let name = format!("RCLONE_{name}");
            command.env(&name, env::var_os(&name).unwrap_or(value.into()));
        }
        for (name, _) in env::vars_os() {
            let setting = name.to_str().and_then(|name| name.strip_prefix("RCLONE_"));
            if setting.is_some_and(|name| IGNORED.split(' ').any(|one| name.starts_with(one))) {
                command.env_remove(name);
            }
        }
        let message = match self.output(command, input) {
            Ok((Some(status @ (0 | NO_FOLDER)), output, _)) if words.starts_with("lsf") => {
                self.exists.store(status == 0, Ordering::Relaxed);
                return Ok(output);
            }
            Ok((Some(0), output, _)) => return Ok(output),
            Ok((Some(NO_FOLDER), output, _)) if words == "rmdirs" => return Ok(output),
            Ok((_, _, errors)) => {
                // An error may have several lines, of which the first begins with the date.
                let last = errors.rfind("\n2").unwrap_or(0);
                let words: Vec<_> = errors[last..]
                    .split_whitespace()
                    .map(without_login)
                    .collect();
                let words = words.join(" ");
                match words.trim_start_matches(|c: char| !c.is_alphabetic()) {
                    "" => "rclone has ended without a message".into(),
                    words => format!("rclone: {}", self.without_secrets(words)),
                }
            }
            Err(error) => format!("cannot run rclone: {error}"),
        };
        Err(Error::new(ErrorKind::Store, message))
    }

    /// Returns the exit status, standard output and standard error.
    fn output(
        &self,
        mut command: Command,
        input: &str,
    ) -> io::Result<(Option<i32>, Vec<u8>, String)> {
        let cancelled = || io::Error::from(io::ErrorKind::Interrupted);
        let ((output, output_end), (errors, errors_end)) = (io::pipe()?, io::pipe()?);
        command
            .stdin(Stdio::piped())
            .stdout(output_end)
            .stderr(errors_end);
        let (id, feed) = {
            let mut running = self.running.lock();
            let running = running.as_mut().ok_or_else(cancelled)?;
            let mut child = command.spawn()?;
            let started = (child.id(), child.stdin.take());
            running.push(child);
            started
        };
        drop(command);
        let read = |mut pipe: io::PipeReader| {
            let mut bytes = Vec::new();
            pipe.read_to_end(&mut bytes).map(|_| bytes)
        };
        let errors = thread::Builder::new().spawn(move || read(errors));
        // rclone reads the whole list before it prints anything, unless it fails, which its status tells.
        let _ = feed.map(|mut feed| feed.write_all(input.as_bytes()));
        let output = read(output);
        let child = self.running.lock().as_mut().and_then(|running| {
            let place = running.iter().position(|child| child.id() == id)?;
            Some(running.swap_remove(place))
        });
        let status = child.ok_or_else(cancelled)?.wait()?;
        let errors = errors?.join().expect("BUG: a reader has panicked");
        Ok((
            status.code(),
            output?,
            String::from_utf8_lossy(&errors?).into_owned(),
        ))
    }

    /// Returns the part that may be shown, and the rest. With a wrong quote, a secret is a part of the path, so that is hidden too.
    fn parts(&self) -> (&str, &str) {
        if !self.text.contains([',', '=', '@']) {
            return (&self.text, "");
        }
        let rest = self.text.trim_start_matches(':');
        let rest = rest.trim_start_matches(|c: char| c.is_alphanumeric() || "_-./".contains(c));
        self.text.split_at(self.text.len() - rest.len())
    }

    /// rclone quotes, escapes and cuts what it repeats, so each run of letters and digits is hidden by itself.
    fn without_secrets(&self, message: &str) -> String {
        let is_gap = |c: char| !c.is_alphanumeric();
        let is_option = |name: &str| {
            name.contains('_') && name.chars().all(|c| c.is_ascii_lowercase() || c == '_')
        };
        let values = self
            .parts()
            .1
            .split(',')
            .map(|part| match part.split_once('=') {
                Some((name, value)) if is_option(name) => value,
                _ => part,
            });
        let hidden = values.collect::<Vec<_>>().join(",").to_lowercase();
        let is_secret = |word: &str| {
            (hidden.split(is_gap)).any(|one| one == word || one.len() > 3 && word.contains(one))
        };
        let message = message.replace(&self.text, &self.to_string());
        let message = percent_encoding::percent_decode_str(&message).decode_utf8_lossy();
        let shown = |piece: &str| {
            let word = piece.trim_end_matches(is_gap);
            match !word.is_empty() && is_secret(&word.to_lowercase()) {
                true => format!("*{}", &piece[word.len()..]),
                false => piece.to_owned(),
            }
        };
        message.split_inclusive(is_gap).map(shown).collect()
    }
}

/// Cuts the user and the query out of a URL. rclone's configuration may have put a secret there.
fn without_login(word: &str) -> String {
    let Some((scheme, rest)) = word.split_once("://") else {
        return word.into();
    };
    let rest = rest.split('?').next().unwrap_or(rest);
    format!("{scheme}://{}", rest.rsplit('@').next().unwrap_or(rest))
}

impl fmt::Display for Remote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.parts() {
            (all, "") => f.write_str(all),
            (name, _) => write!(f, "{name},***"),
        }
    }
}
