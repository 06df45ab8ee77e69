//! The passfile, with its lines `host:port:database:user:password`.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::Path;

use rustix::fs::OFlags;
use zeroize::Zeroizing;

use crate::config::postgres::secret::Secret;
use crate::config::text::is_blank;
use crate::net::address::bare;

/// How much of a passfile is read, in bytes.
const MAX_FILE: u64 = 1 << 20;

/// The directory in which the system's libpq looks for a socket by default. `localhost` in a passfile stands for it too. Not for
/// `/tmp` on Linux, where any user can make a socket.
const DEFAULT_SOCKETS: &[&str] = match cfg!(target_os = "linux") {
    true => &["/var/run/postgresql", "/run/postgresql"],
    false => &["/tmp"],
};

/// The passwords of one user for one database, by instance.
#[derive(Debug, Clone, Default)]
pub(crate) struct Passwords {
    /// The password for every instance that no line matches.
    general: Option<Secret>,
    /// In the order of the file. The first match counts.
    lines: Vec<Line>,
    /// Addresses that the file knows by a name.
    names: Vec<(String, String)>,
}

/// A line for the right database and user.
#[derive(Debug, Clone)]
struct Line {
    /// `None` matches any host. The same holds for the port.
    host: Option<String>,
    port: Option<String>,
    /// `None` if it is empty: the host gets no password, whatever later lines say.
    password: Option<Secret>,
}

impl Passwords {
    /// Returns one password for all instances.
    pub(crate) fn given(password: Secret) -> Self {
        Passwords {
            general: Some(password),
            ..Passwords::default()
        }
    }

    /// Reads a passfile. Returns `None` if it is missing.
    ///
    /// # Errors
    ///
    /// Why the file is ignored: as in libpq, one that is not a regular file, or that the group or others can access.
    pub(crate) fn read(
        path: &Path,
        database: &str,
        user: &str,
        hosts: &[String],
    ) -> Result<Option<Self>, String> {
        match open(path) {
            Ok(text) => Ok(Some(Passwords::parse(&text?, database, user, hosts))),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error.to_string()),
        }
    }

    fn parse(text: &str, database: &str, user: &str, hosts: &[String]) -> Self {
        let lines = text
            .lines()
            // A host never begins with a blank or with the byte order mark that some editors write. A
            // password may end with a blank.
            .map(|line| line.trim_start_matches(is_blank).trim_end_matches('\r'))
            .filter(|line| !line.starts_with('#'))
            .filter_map(|line| Line::parse(line, database, user))
            .collect();
        let mut passwords = Passwords {
            lines,
            ..Passwords::default()
        };
        passwords.find_general(hosts);
        passwords
    }

    /// Has the lines for each name count in place of those for its address: libpq's `host` beside `hostaddr`.
    pub(crate) fn with_names(mut self, names: &[(String, String)], hosts: &[String]) -> Self {
        self.names = names.to_vec();
        self.find_general(hosts);
        self
    }

    fn find_general(&mut self, hosts: &[String]) {
        self.general = None;
        // The other instances of a Picodata cluster have the same users, but no file contains their addresses. Any of the hosts
        // may name them, so they get a password only if each of the hosts could have asked for it itself.
        let mut of_hosts = hosts.iter().map(|host| self.of(host));
        let first = of_hosts.next().flatten();
        let shared = first.filter(|_| of_hosts.all(|other| other == first));
        self.general = shared.cloned();
    }

    /// Returns the password for the instance at `address`, which is `host:port` or the path of a Unix socket.
    /// An instance that no line matches, because it was learned from the cluster, has the password that all given hosts have.
    pub(crate) fn of(&self, address: &str) -> Option<&Secret> {
        // PostgreSQL's sockets are named after the port, and the file contains their directory.
        let socket = address.rsplit_once("/.s.PGSQL.");
        let (host, port) = socket.or_else(|| address.rsplit_once(':'))?;
        let named = self.names.iter().find(|(known, _)| known == bare(host));
        let host = named.map_or(host, |(_, name)| name);
        let is_host = |wanted: &str| match socket {
            Some(_) => wanted == host || wanted == "localhost" && DEFAULT_SOCKETS.contains(&host),
            // Beside `hostaddr`, the name may be a path.
            None if host.starts_with(['/', '@']) => wanted == host,
            None => wanted.eq_ignore_ascii_case(bare(host)),
        };
        let line = self.lines.iter().find(|line| {
            line.host.as_deref().is_none_or(is_host)
                && line.port.as_deref().is_none_or(|wanted| wanted == port)
        });
        line.map_or(&self.general, |line| &line.password).as_ref()
    }
}

impl Line {
    /// Parses a line. Returns `None` if it is for another database or user, or is incomplete.
    fn parse(line: &str, database: &str, user: &str) -> Option<Self> {
        let mut fields = fields(line);
        let (host, port) = (fields.next()?, fields.next()?);
        let (for_database, for_user) = (fields.next()?, fields.next()?);
        let password = fields.next()?;
        // A password that is not UTF-8 cannot be sent.
        let is_usable = !password.is_empty() && !password.contains(char::REPLACEMENT_CHARACTER);
        let matches = |wanted: Option<String>, given| wanted.is_none_or(|wanted| wanted == given);
        (matches(any(for_database), database) && matches(any(for_user), user)).then(|| Line {
            host: any(host),
            port: any(port),
            password: is_usable.then(|| Secret::new(unescape(password))),
        })
    }
}

/// Returns the fields of a line, still escaped.
fn fields(line: &str) -> impl Iterator<Item = &str> {
    let mut escaped = false;
    line.split(move |char| {
        let ends = char == ':' && !escaped;
        escaped = char == '\\' && !escaped;
        ends
    })
}

/// Returns the value of a field, or `None` for `*`, which matches any value.
fn any(field: &str) -> Option<String> {
    (field != "*").then(|| unescape(field))
}

fn unescape(field: &str) -> String {
    let mut value = String::with_capacity(field.len());
    let mut chars = field.chars();
    while let Some(char) = chars.next() {
        match char {
            // A backslash at the end stands for itself.
            '\\' => value.push(chars.next().unwrap_or('\\')),
            other => value.push(other),
        }
    }
    value
}

/// Reads the file, or returns the reason why it must not be used.
fn open(path: &Path) -> io::Result<Result<Zeroizing<String>, &'static str>> {
    // Opened without blocking, so that a named pipe is refused instead of waited for.
    let file = File::options()
        .read(true)
        .custom_flags(OFlags::NONBLOCK.bits() as i32)
        .open(path)?;
    let metadata = file.metadata()?;
    if !metadata.is_file() {
        return Ok(Err("it is not a regular file"));
    }
    if metadata.mode() & 0o077 != 0 {
        return Ok(Err(
            "users other than its owner can access it; set its permissions to 0600 or less",
        ));
    }
    let mut bytes = Zeroizing::new(Vec::new());
    file.take(MAX_FILE).read_to_end(&mut bytes)?;
    // A comment in another encoding does not spoil the other lines.
    Ok(Ok(String::from_utf8_lossy(&bytes).into_owned().into()))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    const TEXT: &str = "\u{feff}\
# host:port:database:user:password\n\
db1:4327:shop:app:one\n\
  db1:*:shop:app:two\r\n\
\\:\\:1:4327:*:app:colons \\: and \\\\ and \\x\n\
/run/postgresql:5432:shop:app:socket\n\
*:4327:other:app:other\n\
*:*:shop:someone:else's\n\
db3:4327:shop:app:\n\
db4:4327:shop:app\n\
db5:4327:shop:app:five:ignored\n\
*:9999:*:*:last\\\n";

    fn password(text: &str, address: &str) -> Option<String> {
        let passwords = Passwords::parse(text, "shop", "app", &[]);
        passwords
            .of(address)
            .map(|password| password.expose().to_owned())
    }

    #[test]
    fn the_first_line_that_matches_counts() {
        for (address, expected) in [
            ("db1:4327", Some("one")),
            ("DB1:4327", Some("one")),
            ("db1:1", Some("two")),
            ("[::1]:4327", Some("colons : and \\ and x")),
            ("[::1]:4328", None),
            ("/run/postgresql/.s.PGSQL.5432", Some("socket")),
            ("db2:4327", None),
            ("db3:4327", None),
            ("db4:4327", None),
            ("db5:4327", Some("five")),
            ("db2:9999", Some("last\\")),
            ("no address", None),
        ] {
            assert_eq!(password(TEXT, address).as_deref(), expected, "{address}");
        }
    }

    #[test]
    fn invisible_characters_before_a_line_are_skipped() {
        for text in [
            "\u{feff}a:1:*:*:x\r\n",
            " a:1:*:*:x",
            "# one\r\n\ta:1:*:*:x",
        ] {
            assert_eq!(password(text, "a:1").as_deref(), Some("x"), "{text:?}");
        }
        assert_eq!(password("a:1:*:*:x ", "a:1").as_deref(), Some("x "));
    }

    #[test]
    fn localhost_stands_for_the_default_socket_alone() {
        let text = "localhost:5432:*:*:x\n/SRV:*:*:*:y\n*:*:*:*:z";
        let of = |directory| password(text, &format!("{directory}/.s.PGSQL.5432")).unwrap();
        assert_eq!(of(DEFAULT_SOCKETS[0]), "x");
        assert_eq!((of("/SRV"), of("/srv")), ("y".into(), "z".into()));
        assert_eq!(of("/tmp") == "x", !cfg!(target_os = "linux"));
    }

    #[test]
    fn an_empty_password_keeps_later_lines_from_a_host() {
        let text = "a:*:*:*:\n*:*:*:*:x";
        assert_eq!(password(text, "a:1"), None);
        assert_eq!(password(text, "b:1").as_deref(), Some("x"));
    }

    #[test]
    fn an_escaped_star_is_a_star() {
        assert_eq!(password("\\*:1:*:*:x", "a:1"), None);
        assert_eq!(password("*:1:*:*:x", "a:1").as_deref(), Some("x"));
    }

    #[test]
    fn a_discovered_instance_gets_only_a_password_that_every_host_has() {
        let of = |hosts: [&str; 2], address| {
            let passwords = Passwords::parse(TEXT, "shop", "app", &hosts.map(String::from));
            passwords.of(address).map(|one| one.expose().to_owned())
        };
        assert_eq!(of(["db1:1", "db1:2"], "10.0.0.7:4327").unwrap(), "two");
        assert_eq!(of(["db1:1", "db1:2"], "db5:4327").unwrap(), "five");
        for hosts in [
            ["db9:1", "db1:1"],
            ["db1:1", "db9:1"],
            ["db1:1", "db5:4327"],
        ] {
            assert_eq!(of(hosts, "10.0.0.7:4327"), None);
            assert_eq!(of(hosts, "db9:1"), None);
        }
        let given = Passwords::given(Secret::new("given"));
        assert_eq!(given.of("db1:4327").map(Secret::expose), Some("given"));
    }

    #[test]
    fn a_file_that_others_may_read_is_ignored() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("pgpass");
        fs::write(&path, TEXT).unwrap();
        for (mode, read) in [
            (0o600, true),
            (0o400, true),
            (0o700, true),
            (0o640, false),
            (0o604, false),
            (0o620, false),
            (0o644, false),
        ] {
            fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
            let passwords = Passwords::read(&path, "shop", "app", &[]);
            assert_eq!(passwords.is_ok(), read, "{mode:o}");
        }
        let read = |path: &Path| Passwords::read(path, "shop", "app", &[]);
        assert!(read(directory.path()).is_err());
        assert!(read(&directory.path().join("none")).unwrap().is_none());
        let pipe = directory.path().join("pipe");
        rustix::fs::mknodat(
            rustix::fs::CWD,
            &pipe,
            rustix::fs::FileType::Fifo,
            rustix::fs::Mode::from_raw_mode(0o600),
            0,
        )
        .unwrap();
        assert!(read(&pipe).is_err());
    }

    #[test]
    fn debug_shows_no_password() {
        let passwords = Passwords::parse(TEXT, "shop", "app", &["db1:4327".into()]);
        let shown = format!("{passwords:?}");
        assert!(shown.contains("db5"), "{shown}");
        for password in ["\"one\"", "two", "colons", "socket", "five", "last"] {
            assert!(!shown.contains(password), "{shown}");
        }
    }
}
