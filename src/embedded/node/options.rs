//! The options of a node by name, for callers in other languages than Rust.

use std::str::FromStr;
use std::time::Duration;

use crate::config::{
    EXTENSIONS_FORM, ONE_ENGINE, parse_duration, parse_extensions, parse_switch, removed, word,
};
use crate::embedded::node::NodeBuilder;
use crate::error::{Error, ErrorKind, Result};
use crate::net::tls::{TlsConfig, TlsMode};

/// An option and its value, as the user wrote them.
#[derive(Clone, Copy)]
pub(crate) struct OptionValue<'a> {
    pub(crate) option: &'a str,
    pub(crate) value: &'a str,
}

impl OptionValue<'_> {
    pub(crate) fn bad(self, wanted: &str) -> Error {
        Error::new(
            ErrorKind::Config,
            format!(
                "the option {} is {:?}, which is not {wanted}",
                self.option, self.value
            ),
        )
    }

    pub(crate) fn duration(self) -> Result<Duration> {
        parse_duration(self.value).ok_or_else(|| self.bad("a duration such as 500ms"))
    }

    pub(crate) fn boolean(self) -> Result<bool> {
        parse_switch(self.value).ok_or_else(|| self.bad("true or false"))
    }

    pub(crate) fn number<N: FromStr>(self) -> Result<N> {
        self.value.trim().parse().map_err(|_| self.bad("a number"))
    }
}

impl NodeBuilder {
    /// Sets an option by name.
    pub(crate) fn set(self, option: &str, value: &str) -> Result<Self> {
        let written = OptionValue { option, value };
        Ok(match option {
            "bind_address" => self.bind_address(value),
            "monitor" => self.monitor(value),
            "quota" => self.quota(value),
            "storage" => self.storage(value),
            "extensions" => {
                let files = parse_extensions(value).ok_or_else(|| written.bad(EXTENSIONS_FORM))?;
                self.only_extensions(files)
            }
            "moved" => self.moved(written.boolean()?),
            "stop_timeout" => self.stop_timeout(written.duration()?),
            "failure_domain" => self.failure_domain(written.number()?),
            "network_latency" => self.network_latency(written.duration()?),
            "fast_election" => self.fast_election(written.boolean()?),
            "snapshot_params" => {
                let (threshold, trailing) = value
                    .split_once(',')
                    .and_then(|(a, b)| Some((a.trim().parse().ok()?, b.trim().parse().ok()?)))
                    .ok_or_else(|| written.bad("two numbers such as 1024,8192"))?;
                self.snapshot_params(threshold, trailing)
            }
            "dynamic_trailing" => self.dynamic_trailing(written.boolean()?),
            "block_size" => self.block_size(written.number()?),
            "auto_recovery" => self.auto_recovery(written.boolean()?),
            "snapshot_compression" => self.snapshot_compression(written.boolean()?),
            "pool_threads" => self.pool_threads(written.number()?),
            "busy_timeout" => self.busy_timeout(written.duration()?),
            "sslmode" | "sslrootcert" | "sslcert" | "sslkey" | "sslservername" => {
                let mut tls = self.tls_config().clone();
                set_tls(&mut tls, option, value)?;
                self.tls(tls)
            }
            _ => {
                let unknown = || {
                    Error::new(
                        ErrorKind::Config,
                        format!("a node has no option {option:?}"),
                    )
                };
                return Err(removed(option).unwrap_or_else(unknown));
            }
        })
    }
}

/// Refuses a variable that asks for another server than the engine, which would otherwise run in its place unnoticed.
pub(crate) fn check_environment() -> Result<()> {
    let is_set = |name: &&str| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    match ["QUORATE_LIBDQLITE", "QUORATE_PATCHES"]
        .into_iter()
        .find(is_set)
    {
        Some(name) => Err(Error::new(
            ErrorKind::Config,
            format!("the environment has {name}, which a node does not take: {ONE_ENGINE}"),
        )),
        None => Ok(()),
    }
}

/// Sets a TLS option. A certificate changes the mode `disable` to `verify-ca`.
fn set_tls(tls: &mut TlsConfig, option: &str, value: &str) -> Result<()> {
    match option {
        "sslmode" => tls.set_mode(word(value).parse()?),
        "sslrootcert" => tls.ca_file(value),
        "sslkey" => tls.client_key_file(value),
        "sslservername" => tls.server_name(value),
        _ => {
            if tls.mode() == TlsMode::Disable {
                tls.set_mode(TlsMode::VerifyCa);
            }
            tls.client_cert_file(value)
        }
    };
    Ok(())
}
