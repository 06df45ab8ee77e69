//! The sources of settings that a connection string leaves out: environment variables, and the service file with its
//! named sections. The environment is a function, so that a test can provide its own.

use std::path::{Path, PathBuf};

use crate::config::options::check_known;
use crate::config::postgres::settings::{Origin, Settings};
use crate::config::text::trim;
use crate::config::{Database, bad};
use crate::error::Result;

/// The variables that set each option, under libpq's names (its manual, "Environment Variables"). PGKRBSRVNAME and
/// PGGSSLIB have no meaning without Kerberos, and PGDATESTYLE, PGTZ and PGGEQO do not concern the connection.
pub(crate) const VARIABLES: &[(&str, &str)] = &[
    ("host", "PGHOST"),
    ("hostaddr", "PGHOSTADDR"),
    ("port", "PGPORT"),
    ("user", "PGUSER"),
    ("password", "PGPASSWORD"),
    ("passfile", "PGPASSFILE"),
    ("dbname", "PGDATABASE"),
    ("sslmode", "PGSSLMODE"),
    ("requiressl", "PGREQUIRESSL"),
    ("sslrootcert", "PGSSLROOTCERT"),
    ("sslcert", "PGSSLCERT"),
    ("sslkey", "PGSSLKEY"),
    ("sslcertmode", "PGSSLCERTMODE"),
    ("sslcrl", "PGSSLCRL"),
    ("sslcrldir", "PGSSLCRLDIR"),
    ("sslsni", "PGSSLSNI"),
    ("sslcompression", "PGSSLCOMPRESSION"),
    ("sslnegotiation", "PGSSLNEGOTIATION"),
    ("ssl_min_protocol_version", "PGSSLMINPROTOCOLVERSION"),
    ("ssl_max_protocol_version", "PGSSLMAXPROTOCOLVERSION"),
    ("require_auth", "PGREQUIREAUTH"),
    ("requirepeer", "PGREQUIREPEER"),
    ("channel_binding", "PGCHANNELBINDING"),
    ("gssencmode", "PGGSSENCMODE"),
    ("gssdelegation", "PGGSSDELEGATION"),
    ("min_protocol_version", "PGMINPROTOCOLVERSION"),
    ("max_protocol_version", "PGMAXPROTOCOLVERSION"),
    ("client_encoding", "PGCLIENTENCODING"),
    ("application_name", "PGAPPNAME"),
    ("options", "PGOPTIONS"),
    ("connect_timeout", "PGCONNECT_TIMEOUT"),
    ("target_session_attrs", "PGTARGETSESSIONATTRS"),
    ("load_balance_hosts", "PGLOADBALANCEHOSTS"),
    ("service", "PGSERVICE"),
    ("servicefile", "PGSERVICEFILE"),
];

/// The source of environment variables.
#[derive(Clone, Copy)]
pub(crate) struct Environment<'a> {
    variable: &'a dyn Fn(&str) -> Option<String>,
}

impl<'a> Environment<'a> {
    pub(crate) fn new(variable: &'a dyn Fn(&str) -> Option<String>) -> Self {
        Environment { variable }
    }

    /// Returns the value of a variable. An empty one counts as not set.
    pub(crate) fn get(&self, name: &str) -> Option<String> {
        (self.variable)(name).filter(|value| !value.is_empty())
    }

    /// Returns the path of a file in the user's home directory.
    pub(crate) fn home_file(&self, name: &str) -> Option<PathBuf> {
        self.get("HOME").map(|home| PathBuf::from(home).join(name))
    }
}

/// Returns the name of the user that the process runs as, from the system's user database.
pub(crate) fn system_user() -> Option<String> {
    let user = crate::platform::user::by_id(rustix::process::geteuid().as_raw())?;
    user.name.filter(|name| !name.is_empty())
}

/// Adds the settings in the section of the service that are not set yet. `file` is the
/// service file, if one was named.
pub(crate) fn fill_from_service(
    settings: &mut Settings,
    service: &str,
    file: Option<PathBuf>,
    environment: &Environment<'_>,
) -> Result<()> {
    let named = file.is_some();
    let files = match file {
        Some(file) => vec![file],
        None => {
            let system = environment.get("PGSYSCONFDIR").map(PathBuf::from);
            environment
                .home_file(".pg_service.conf")
                .into_iter()
                .chain(system.map(|directory| directory.join("pg_service.conf")))
                .collect()
        }
    };
    for file in files {
        let text = match std::fs::read_to_string(&file) {
            Ok(text) => text,
            Err(error) if !named && error.kind() == std::io::ErrorKind::NotFound => continue,
            Err(error) => {
                return Err(bad(format!(
                    "the service file {} cannot be read: {error}",
                    file.display()
                ))
                .with_source(error));
            }
        };
        if let Some(section) = section(&text, service, &file)? {
            for (name, value) in section {
                settings.fill(name, value.to_owned(), Origin::Service(file.clone()));
            }
            return Ok(());
        }
    }
    Err(bad(
        "the service that is named by the option service, or by PGSERVICE, is in no service file; it is looked for in \
         PGSERVICEFILE, or else in ~/.pg_service.conf and $PGSYSCONFDIR/pg_service.conf",
    ))
}

/// Returns the settings of a section, or `None` if there is no such section.
fn section<'t>(
    text: &'t str,
    service: &str,
    file: &Path,
) -> Result<Option<Vec<(&'t str, &'t str)>>> {
    let mut found: Option<Vec<(&str, &str)>> = None;
    for (index, line) in text.lines().enumerate() {
        let line = trim(line);
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        if let Some(rest) = line.strip_prefix('[') {
            if found.is_some() {
                break;
            }
            if rest.strip_suffix(']').map(str::trim) == Some(service) {
                found = Some(Vec::new());
            }
            continue;
        }
        let Some(settings) = &mut found else { continue };
        // The error does not repeat the line, which may contain a password.
        let fault = |fault: &str| {
            bad(format!(
                "line {} of the service file {} {fault}",
                index + 1,
                file.display()
            ))
        };
        if line.starts_with("ldap") && line.contains("://") {
            return Err(fault("asks an LDAP server, which is not supported"));
        }
        let (name, value) = line
            .split_once('=')
            .map(|(name, value)| (trim(name), trim(value)))
            .filter(|(name, _)| !name.is_empty())
            .ok_or_else(|| fault("is not of the form keyword=value"))?;
        if matches!(name, "service" | "servicefile") {
            return Err(fault("names a service, which is not allowed in a service"));
        }
        let place = format!("line {} of the service file {}", index + 1, file.display());
        let previous = settings.last().map(|(name, _)| *name);
        check_known(Database::Picodata, (name, value), previous, &place)?;
        // The first setting of a name counts.
        if !settings.iter().any(|(known, _)| *known == name) {
            settings.push((name, value));
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::ErrorKind;

    const TEXT: &str = "\u{feff}\
# settings of both\nignored=1\n\n[first]\nhost=a\nport = 5433\nhost=b\n# password=no\n\
 [ second ] \npassword= it's = a\r\n[first]\nhost=c\n[empty]\n";

    fn read(text: &str, service: &str) -> Result<Option<Vec<(String, String)>>> {
        let found = section(text, service, Path::new("/etc/s.conf"))?;
        Ok(found.map(|all| {
            all.iter()
                .map(|(n, v)| ((*n).to_owned(), (*v).to_owned()))
                .collect()
        }))
    }

    #[test]
    fn a_section_is_found_by_its_name() {
        let pair = |n: &str, v: &str| (n.to_owned(), v.to_owned());
        assert_eq!(
            read(TEXT, "first").unwrap().unwrap(),
            [pair("host", "a"), pair("port", "5433")]
        );
        assert_eq!(
            read(TEXT, "second").unwrap().unwrap(),
            [pair("password", "it's = a")]
        );
        assert_eq!(read(TEXT, "empty").unwrap().unwrap(), []);
        assert_eq!(read(TEXT, "none").unwrap(), None);
        assert_eq!(read("", "none").unwrap(), None);
    }

    #[test]
    fn an_invalid_line_is_reported_by_its_number_only() {
        for (text, part) in [
            ("[s]\n\ns3cret", "line 3"),
            ("[s]\n=s3cret", "keyword=value"),
            ("[s]\nservice=s3cret", "not allowed"),
            ("[s]\nldap://s3cret/", "LDAP"),
        ] {
            let error = read(text, "s").unwrap_err();
            assert_eq!(error.kind(), ErrorKind::Config);
            assert!(error.message().contains(part), "{error}");
            assert!(error.message().contains("/etc/s.conf"), "{error}");
            assert!(!format!("{error:?}").contains("s3cret"), "{error}");
            assert_eq!(read(text, "other").unwrap(), None);
        }
    }
}
