//! The options that only Picodata and PostgreSQL have.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use crate::config::duration::parse_duration;
use crate::config::entry::{
    Fault, OptionEntry, OptionText, count, duration, entry, field, name, optional, pairs, path,
    positive, switch, word, words,
};
use crate::config::postgres::startup;
use crate::config::postgres::url::parse_service_url;
use crate::config::postgres::{
    AuthMethods, Balance, ChannelBinding, LoadBalanceHosts, Scheme, Secret, TargetSessionAttrs,
};
use crate::net::tls::{TlsMode, TlsVersion};
use crate::topology::RoleFilter;

/// The name of PostgreSQL's protocol in a TLS handshake (registered with IANA).
const POSTGRES_PROTOCOL: &str = "postgresql";

/// Used as no limit where a duration is needed: longer than any call.
const NO_LIMIT: Duration = Duration::from_secs(24 * 3600);

/// Returns the entry of a libpq option of which only the values that ask for nothing are accepted.
macro_rules! ignored {
    ($name:literal, $accepted:expr, $wanted:literal) => {
        entry(
            $name,
            |_, value| {
                let is_known = $accepted.contains(&word(value).as_str());
                is_known.then_some(()).ok_or(Fault::Expected($wanted))
            },
            |_| None,
        )
    };
}

fn rows_in_flight(value: &str) -> Result<usize, Fault> {
    let rows = count(value).ok().filter(|rows| (1..=65_536).contains(rows));
    rows.ok_or(Fault::Expected("a number from 1 to 65536"))
}

pub(crate) const OPTIONS: &[OptionEntry] = &[
    entry(
        "user",
        |c, v| {
            if v.is_empty() {
                return Err(Fault::Expected("a name"));
            }
            if v.contains("://") {
                return Err(Fault::Expected("a name, but a url"));
            }
            name(v).map(|v| c.postgres.user = v.to_owned())
        },
        |c| named(&c.postgres.user),
    ),
    entry(
        "password",
        |c, v| {
            if v == "***" {
                return Err(Fault::Expected(
                    "a password, but the placeholder that hides a password when a connection string is shown",
                ));
            }
            optional(v).map(|v| c.postgres.password = v.map(Secret::new))
        },
        |_| None,
    ),
    entry(
        "passfile",
        |c, v| {
            if v.matches(':').count() >= 4 && !Path::new(v).exists() {
                // The path is shown, and this would be a password.
                return Err(Fault::Name(
                    "is a line of a passfile, where its path is expected",
                ));
            }
            c.postgres.passfile = (!v.is_empty()).then_some(name(v)?.into());
            Ok(())
        },
        |c| path(c.postgres.passfile.as_deref()),
    ),
    entry(
        "dbname",
        |c, v| {
            // A URL given instead may contain a password, and the name is shown.
            if v.contains("://") {
                return Err(Fault::Expected(
                    "a name, but a url: pass the url as the whole connection string",
                ));
            }
            name(v).map(|v| c.name = v.to_owned())
        },
        |c| named(&c.name),
    ),
    entry(
        "application_name",
        |c, v| optional(name(v)?).map(|v| c.postgres.application_name = v),
        |c| c.postgres.application_name.clone(),
    ),
    entry(
        "fallback_application_name",
        |c, v| {
            let fallback = optional(name(v)?)?;
            let given = &mut c.postgres.application_name;
            *given = given.take().or(fallback);
            Ok(())
        },
        |_| None,
    ),
    entry(
        "options",
        |c, v| {
            // Picodata closes the connection without an error if the text is malformed.
            let is_word = |name: &str| {
                name.bytes()
                    .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
            };
            let fits = pairs(v).is_some_and(|pairs| pairs.iter().all(|(name, _)| is_word(name)));
            if c.postgres.scheme == Scheme::Picodata && !fits {
                return Err(Fault::Expected(
                    "of the form name=value,name=value that Picodata accepts",
                ));
            }
            optional(v).map(|v| c.postgres.options = v)
        },
        |c| c.postgres.options.clone(),
    ),
    entry(
        "connect_timeout",
        |c, v| {
            let wanted = Fault::Expected("a number of seconds, where 0 is no limit");
            if v.trim_start().starts_with('-') {
                return v
                    .trim()
                    .parse::<i64>()
                    .map(|_| c.dial_timeout = NO_LIMIT)
                    .map_err(|_| wanted);
            }
            let timeout = parse_duration(v).ok_or(wanted)?;
            c.dial_timeout = if timeout.is_zero() { NO_LIMIT } else { timeout };
            Ok(())
        },
        |_| None,
    ),
    field!(
        "allow_cleartext_password",
        postgres.allow_cleartext_password,
        switch
    ),
    field!("transaction_guard", postgres.transaction_guard, switch),
    entry(
        "wait_for_cluster",
        |c, v| {
            let own = &mut c.postgres;
            let is_switchover = word(v) == "switchover";
            let wanted = |_| Fault::Expected("on, off or switchover");
            own.wait_for_cluster = !is_switchover && switch(v).map_err(wanted)?;
            own.wait_for_switchover = is_switchover;
            Ok(())
        },
        |c| match c.postgres.wait_for_switchover {
            true => Some("switchover".to_owned()),
            false => Some(c.postgres.wait_for_cluster.text()),
        },
    ),
    entry(
        "startup_parameters",
        |c, v| startup::parse(v).map(|v| c.postgres.startup_parameters = v),
        |c| named(&startup::text(&c.postgres.startup_parameters)),
    ),
    field!("crash_guard", postgres.crash_guard, switch),
    words!("parameter_types", postgres.has_own_types, "auto or value", [
        "auto" => false,
        "value" => true
    ]),
    entry(
        "balance",
        |c, v| {
            c.postgres.balance = Balance::from_name(&word(v)).ok_or(Fault::Expected(
                "round_robin, random, least_busy or lowest_latency",
            ))?;
            Ok(())
        },
        |c| c.postgres.balance.name().map(str::to_owned),
    ),
    words!("role", postgres.filter.role, "any, master or replica", [
        "any" => RoleFilter::Any,
        "master" => RoleFilter::Master,
        "replica" => RoleFilter::Replica
    ]),
    entry(
        "tier",
        |c, v| tiers(v).map(|v| c.postgres.filter.tiers = v),
        |c| Some(c.postgres.filter.tiers.join(",")),
    ),
    entry(
        "forbidden_tiers",
        |c, v| tiers(v).map(|v| c.postgres.filter.forbidden_tiers = v),
        |c| Some(c.postgres.filter.forbidden_tiers.join(",")),
    ),
    entry(
        "failure_domain",
        |c, v| {
            let parts =
                pairs(name(v)?).ok_or(Fault::Expected("of the form name=value,name=value"))?;
            let parts = parts.iter().map(|(n, v)| ((*n).into(), (*v).into()));
            c.postgres.filter.failure_domain = parts.collect::<BTreeMap<_, _>>();
            Ok(())
        },
        |c| {
            let parts = c.postgres.filter.failure_domain.iter();
            let parts: Vec<_> = parts.map(|(n, v)| format!("{n}={v}")).collect();
            Some(parts.join(","))
        },
    ),
    words!("sharding", postgres.sharding, "auto or off", ["auto" => true, "off" => false]),
    field!("sharding_delay", postgres.sharding_delay, duration),
    field!("rows_in_flight", postgres.rows_in_flight, rows_in_flight),
    field!("topology", postgres.topology, switch),
    field!("topology_interval", refresh_interval, positive),
    entry(
        "service_url",
        |c, v| {
            c.postgres.service_url = match v {
                "" => None,
                url => Some(Box::new(parse_service_url(url).map_err(Fault::Whole)?)),
            };
            Ok(())
        },
        |c| c.postgres.service_url.as_ref().map(ToString::to_string),
    ),
    entry(
        "target_session_attrs",
        |c, v| {
            let attrs = TargetSessionAttrs::from_name(&word(v)).ok_or(Fault::Expected(
                "any, read-write, read-only, primary, standby or prefer-standby",
            ))?;
            if c.postgres.scheme == Scheme::Picodata && attrs != TargetSessionAttrs::Any {
                return Err(Fault::Expected(
                    "for Picodata, where any instance runs any statement: use role=master or role=replica",
                ));
            }
            c.postgres.target_session_attrs = attrs;
            Ok(())
        },
        |c| Some(c.postgres.target_session_attrs.as_str().to_owned()),
    ),
    entry(
        "load_balance_hosts",
        |c, v| {
            c.postgres.load_balance_hosts = LoadBalanceHosts::from_name(&word(v))
                .ok_or(Fault::Expected("disable or random"))?;
            Ok(())
        },
        |c| Some(c.postgres.load_balance_hosts.as_str().to_owned()),
    ),
    // The options that say how secure a connection must be, and libpq's remaining options. One that asks for something
    // that is not offered is refused: ignoring it would make the connection weaker than requested.
    entry(
        "require_auth",
        |c, v| {
            c.postgres.require_auth = match word(v).as_str() {
                "" => None,
                methods => Some(AuthMethods::parse(methods).ok_or(Fault::Expected(
                    "a list of scram-sha-256, md5, password and none separated by commas, or with a `!` before each",
                ))?),
            };
            Ok(())
        },
        |c| c.postgres.require_auth.as_ref().map(ToString::to_string),
    ),
    entry(
        "channel_binding",
        |c, v| {
            c.postgres.channel_binding = match word(v).as_str() {
                "disable" => ChannelBinding::Disable,
                "prefer" if c.postgres.scheme == Scheme::Picodata => ChannelBinding::Disable,
                "prefer" => ChannelBinding::Prefer,
                "require" if c.postgres.scheme == Scheme::Picodata => {
                    return Err(Fault::Expected(
                        "supported by Picodata; use disable or prefer",
                    ));
                }
                "require" => ChannelBinding::Require,
                _ => return Err(Fault::Expected("disable, prefer or require")),
            };
            Ok(())
        },
        |c| {
            let binding = match c.postgres.channel_binding {
                ChannelBinding::Prefer => "prefer",
                ChannelBinding::Require => "require",
                ChannelBinding::Disable => "disable",
            };
            Some(binding.to_owned())
        },
    ),
    entry(
        "requiressl",
        |c, v| {
            // It never weakens what sslmode and the certificates ask for.
            if switch(v)? && !c.tls.mode().is_always_encrypted() {
                c.tls.set_mode(TlsMode::Require);
            }
            Ok(())
        },
        |_| None,
    ),
    entry(
        "ssl_min_protocol_version",
        |c, v| {
            c.tls.min_version = match word(v).as_str() {
                "" | "tlsv1" | "tlsv1.1" | "tlsv1.2" => TlsVersion::V1_2,
                "tlsv1.3" => TlsVersion::V1_3,
                _ => return Err(Fault::Expected("TLSv1.2 or TLSv1.3")),
            };
            Ok(())
        },
        |c| Some(c.tls.min_version.as_str().to_owned()),
    ),
    entry(
        "ssl_max_protocol_version",
        |c, v| {
            c.tls.max_version = match word(v).as_str() {
                "tlsv1.2" => TlsVersion::V1_2,
                "" | "tlsv1.3" => TlsVersion::V1_3,
                _ => return Err(Fault::Expected("supported; use TLSv1.2 or TLSv1.3")),
            };
            Ok(())
        },
        |c| Some(c.tls.max_version.as_str().to_owned()),
    ),
    field!("sslsni", tls.sends_name, switch),
    words!("sslcertmode", tls.sends_cert, "supported; use disable or allow", [
        "allow" => true,
        "disable" => false
    ]),
    // The password is for an encrypted key, which is refused.
    entry("sslpassword", |_, v| optional(v).map(drop), |_| None),
    entry(
        "sslcrl",
        |c, v| optional(name(v)?).map(|v| c.postgres.revocation.file = v.map(Into::into)),
        |c| path(c.postgres.revocation.file.as_deref()),
    ),
    entry(
        "sslcrldir",
        |c, v| optional(name(v)?).map(|v| c.postgres.revocation.directory = v.map(Into::into)),
        |c| path(c.postgres.revocation.directory.as_deref()),
    ),
    entry(
        "requirepeer",
        |c, v| {
            c.postgres.require_peer = !name(v)?.is_empty();
            Ok(())
        },
        |_| None,
    ),
    entry(
        "sslnegotiation",
        |c, v| {
            c.tls.protocol = match word(v).as_str() {
                "" | "postgres" => None,
                "direct" => Some(POSTGRES_PROTOCOL),
                _ => return Err(Fault::Expected("postgres or direct")),
            };
            Ok(())
        },
        |c| c.tls.protocol.map(|_| "direct".to_owned()),
    ),
    // As in libpq, this is a preference.
    ignored!("sslcompression", ["0", "1"], "0 or 1"),
    ignored!(
        "gssencmode",
        ["disable", "prefer"],
        "supported; use disable"
    ),
    ignored!("gssdelegation", ["0"], "supported; use 0"),
    ignored!("min_protocol_version", ["", "3.0"], "supported; use 3.0"),
    ignored!(
        "max_protocol_version",
        ["", "3.0", "3.2", "latest"],
        "3.0, 3.2 or latest"
    ),
    ignored!(
        "client_encoding",
        ["utf8", "utf-8", "unicode", "auto"],
        "UTF8, in which all text is sent"
    ),
];

/// Parses the names of tiers, with commas between.
fn tiers(value: &str) -> Result<Vec<String>, Fault> {
    let tiers: Vec<_> = name(value)?.split(',').map(str::trim).collect();
    match tiers[..] {
        [""] => Ok(Vec::new()),
        _ if tiers.contains(&"") => Err(Fault::Expected("a tier, or several separated by commas")),
        _ => Ok(tiers.into_iter().map(str::to_owned).collect()),
    }
}

/// Returns a name, or `None` if it is empty.
fn named(name: &str) -> Option<String> {
    (!name.is_empty()).then(|| name.to_owned())
}
