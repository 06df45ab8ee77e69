//! Checks of PostgreSQL servers, each queried separately. For an instance of Picodata, its cluster is checked.

mod standbys;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use quorate::{Config, Connection, Error, ErrorKind, Pool, Result};

use super::{Report, certificate, check_clock, metrics, now, picodata, shown};
use crate::common::{Warnings, cause};

/// The share of its connections in use from which a server may soon refuse a new one.
const FULL: f64 = 0.9;

const FACTS: &str = "SELECT current_setting('server_version'), pg_is_in_recovery(), \
     extract(epoch FROM clock_timestamp())::float8, \
     (SELECT count(*) FROM pg_stat_activity WHERE datid IS NOT NULL), current_setting('max_connections')::int8";

const SIZE: &str = "SELECT current_database()::text, pg_database_size(current_database())";

/// Selects the number of application tables, and the number and names of those that the user may not read.
const RIGHTS: &str = "SELECT count(*), count(*) FILTER (WHERE NOT may), \
     coalesce(string_agg(name, ', ' ORDER BY name) FILTER (WHERE NOT may), ''), current_user::text \
     FROM (SELECT c.oid::regclass::text AS name, has_table_privilege(c.oid, 'SELECT') \
                  AND has_schema_privilege(c.relnamespace, 'USAGE') AS may \
           FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace \
           WHERE c.relkind IN ('r', 'p', 'v', 'm') AND n.nspname NOT LIKE 'pg!_%' ESCAPE '!' \
           AND n.nspname <> 'information_schema') tables";

/// The maximum length of a list of names in a message, in characters.
const MAX_NAMES: usize = 200;

struct Server {
    address: String,
    connection: Connection,
    /// Kept because the connection ends with its pool.
    _pool: Pool,
    is_standby: bool,
    version: String,
}

/// Returns a pool of all hosts if the cluster of `pool` lacks some of the `others`, which may be its instances' mapped ports.
fn with_mapped_ports(pool: Pool, config: &Config, others: &[String]) -> Pool {
    let instances = pool.instances();
    let is_listed = |host: &String| instances.iter().any(|one| *one.address == **host);
    if others.iter().all(is_listed) {
        return pool;
    }
    let is_same = |all: &Pool| {
        all.acquire().is_ok()
            && all
                .instances()
                .iter()
                .any(|one| instances.iter().any(|known| known.uuid == one.uuid))
    };
    // If that pool fails, the hosts are reported as not tried.
    Pool::with_config(config.clone())
        .ok()
        .filter(is_same)
        .unwrap_or(pool)
}

pub(super) fn check(config: &Config, time_limit: Duration, report: &mut Report) {
    let mut config = config.clone();
    let warnings = Warnings::of(&mut config, |_| {});
    // Check every host, whatever kind of session the program asks for.
    let _ = config.set("target_session_attrs", "any");

    let mut servers = Vec::new();
    let mut answering = Vec::new();
    for (index, host) in config.hosts().iter().enumerate() {
        let untried = &config.hosts()[index + 1..];
        let start = Instant::now();
        let pool = Pool::with_config(config.with_host(host));
        let connected = pool.and_then(|pool| Ok((pool.acquire()?, pool)));
        let (connection, pool) = match connected {
            Ok(connected) => connected,
            Err(error) => {
                report.measure_node(host, None);
                report_failure(&config, host, &error, time_limit, report);
                if error.kind() == ErrorKind::Authentication {
                    // Some servers lock a user out after a few failed attempts.
                    for host in untried {
                        report.skipped(host, "not tried, because the login was refused");
                    }
                    break;
                }
                continue;
            }
        };
        if !pool.instances().is_empty() {
            let pool = with_mapped_ports(pool, &config, untried);
            let instances = pool.instances();
            // Each instance is reported below, also those that have not responded so far.
            let is_instance = |address: &str| instances.iter().any(|one| &*one.address == address);
            report.forget(is_instance);
            answering = picodata::check(&pool, time_limit, report);
            answering.extend(Some(host.clone()).filter(|host| !is_instance(host)));
            for other in untried.iter().filter(|other| !is_instance(other)) {
                report.skipped(
                    other,
                    format!("not tried: the cluster of {host} has no instance at this address"),
                );
            }
            break;
        }
        answering.push(host.clone());
        report.measure_node(host, None);
        match Server::ask(host, pool, connection, start.elapsed(), report) {
            Ok(server) => servers.push(server),
            Err(error) => report_failure(&config, host, &error, time_limit, report),
        }
    }
    compare(&mut servers, report);
    if let Some(server) = servers.first_mut()
        && let Err(error) = report_rights(server, report)
    {
        let text = format!("the user's privileges cannot be read: {}", error.message());
        report.warning("rights", &server.address, text, "");
    }
    if !answering.is_empty() {
        let answering: Vec<_> = answering.iter().map(String::as_str).collect();
        certificate::check(&config, &answering, time_limit, report);
    }
    for text in warnings.take() {
        match text.strip_prefix("the password file ") {
            Some(rest) => {
                let path = rest.split(" is ignored").next().unwrap_or_default();
                let advice = format!("chmod 600 {path}");
                report.problem("passfile", "password file", text, advice);
            }
            // The failure has already been reported.
            None if report.has_problem() => {}
            None => report.warning("driver", "driver", text, ""),
        }
    }
}

impl Server {
    fn ask(
        address: &str,
        pool: Pool,
        mut connection: Connection,
        time: Duration,
        report: &mut Report,
    ) -> Result<Server> {
        let start = now();
        let facts: (String, bool, f64, i64, i64) = connection.query_row(FACTS, ())?;
        let (version, is_standby, clock, used, most) = facts;
        let role = if is_standby { "standby" } else { "primary" };
        report.measure_node(address, Some((role, time)));
        report.ok(
            address,
            format!(
                "{role}, PostgreSQL {version}, connects in {}, {used} of {most} connections in use",
                shown(time)
            ),
        );
        check_clock(address, clock - (start + now()) / 2.0, report);
        if used as f64 >= FULL * most as f64 {
            report.warning(
                "connections",
                address,
                format!("{used} of {most} connections are in use"),
                "lower pool_max_conns in the clients, raise max_connections, or use a connection pooler",
            );
        }
        Ok(Server {
            address: address.to_owned(),
            connection,
            _pool: pool,
            is_standby,
            version,
        })
    }
}

/// Reports what only a comparison of the servers shows.
fn compare(servers: &mut [Server], report: &mut Report) {
    let versions: BTreeSet<_> = servers.iter().map(|server| &*server.version).collect();
    if versions.len() > 1 {
        let all: Vec<_> = versions.into_iter().collect();
        report.warning(
            "versions",
            "servers",
            format!("they run different versions: {}", all.join(", ")),
            "upgrade the older ones, standbys first",
        );
    }
    let (standbys, mut primaries): (Vec<_>, Vec<_>) =
        servers.iter_mut().partition(|server| server.is_standby);
    if primaries.len() > 1 {
        let all: Vec<_> = primaries
            .iter()
            .map(|server| server.address.as_str())
            .collect();
        report.problem(
            "two-primaries",
            "servers",
            format!(
                "{} all accept writes, but do not replicate each other",
                all.join(" and ")
            ),
            "name only one of them in the connection string, or make the others its standbys",
        );
    }
    let Some(primary) = primaries.first_mut() else {
        if !standbys.is_empty() {
            report.problem(
                "no-primary",
                "servers",
                "no server accepts writes: all that respond are standbys",
                "start the primary, or promote a standby: SELECT pg_promote()",
            );
        }
        return;
    };
    // A server that speaks the protocol need not have these functions.
    match primary.connection.query_row::<(String, i64)>(SIZE, ()) {
        Ok((name, size)) => report.measure(metrics::SIZE, &[("database", &name)], size as f64),
        Err(error) => report.skipped(
            &primary.address,
            format!(
                "the size of the database cannot be read: {}",
                error.message()
            ),
        ),
    }
    standbys::check(primary, standbys, report);
}

fn report_rights(server: &mut Server, report: &mut Report) -> Result<()> {
    let rights: (i64, i64, String, String) = server.connection.query_row(RIGHTS, ())?;
    let (all, closed, names, user) = rights;
    if closed == 0 {
        return Ok(());
    }
    let text = format!(
        "{user} is not allowed to read {closed} of {all} tables: {}",
        shortened(names)
    );
    let advice = format!("GRANT SELECT, INSERT, UPDATE, DELETE ON … TO {user}");
    match closed == all {
        true => report.problem("rights", "user", text, advice),
        false => report.warning("rights", "user", text, advice),
    }
    Ok(())
}

/// Shortens a list of names for a message.
pub(super) fn shortened(names: String) -> String {
    match names.char_indices().nth(MAX_NAMES) {
        Some((end, _)) => format!("{}…", &names[..end]),
        None => names,
    }
}

/// Reports why a server could not be queried.
fn report_failure(
    config: &Config,
    address: &str,
    error: &Error,
    time_limit: Duration,
    report: &mut Report,
) {
    let is_told = error.kind() == ErrorKind::Tls
        && certificate::explains_failure(config, address, time_limit, report);
    if is_told {
        return;
    }
    // The pool tells only that it has no connection. What the server has answered is among the causes.
    let mut causes = error.causes().iter().map(|cause| &cause.error);
    let error = causes
        .find(|cause| cause.sqlstate().is_some())
        .unwrap_or_else(|| cause(error));
    let has = |words: &str| error.message().contains(words);
    let (code, advice) = match (error.kind(), error.sqlstate()) {
        (_, Some("3D000")) => (
            "no-database",
            "correct the name after the last / of the URL, or create the database",
        ),
        (_, Some("42501")) => ("rights", "GRANT CONNECT ON DATABASE … TO …"),
        (_, Some("53300")) => (
            "connections",
            "lower pool_max_conns in the clients, or raise max_connections",
        ),
        // Picodata's words.
        (ErrorKind::Authentication, _) if has("requires the client to use ssl") => (
            "tls",
            "add sslmode=require to the URL, or sslmode=verify-full to verify the server's certificate",
        ),
        // PostgreSQL's words, also if it would refuse an encrypted connection.
        (ErrorKind::Authentication, _) if has("no encryption") => (
            "authentication",
            "add sslmode=require or verify-full to the URL if the server accepts the user only with TLS, or let \
             pg_hba.conf accept the user",
        ),
        (ErrorKind::Authentication, _) => (
            "authentication",
            "correct the user or the password; without one in the URL, PGPASSWORD or the password file is used",
        ),
        (ErrorKind::Tls, _) => (
            "tls",
            "correct sslmode, sslrootcert or the server's certificate",
        ),
        (ErrorKind::Timeout, _) => (
            "no-answer",
            "the server hangs or is stopped, or a firewall drops packets to it",
        ),
        (ErrorKind::Connect, _) => ("unreachable", "start the server, or correct its address"),
        _ => ("failure", "see the server's log"),
    };
    report.problem(code, address, error.message(), advice);
}
