//! Whether the port of a node that somebody else has started is open without TLS.

use std::time::Duration;

use crate::config::Config;
use crate::dqlite::probe::Prober;
use crate::embedded::private::is_private;
use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;

/// The time for each of the two questions.
const LIMIT: Duration = Duration::from_secs(2);

/// Fails if the node at `address` answers a client without TLS. The node itself is asked, because it may be that of an
/// older release, which records nothing. A port that this machine cannot reach passes.
pub(super) fn check_has_tls(config: &Config, address: &str) -> Result<()> {
    let limit = config.timeout.map_or(LIMIT, |all| LIMIT.min(all / 2));
    let answers = |config: &Config| {
        let call = Call::until(Deadline::after(limit));
        let channel = Prober::new(config)?.dial(address, &call);
        Ok::<_, Error>(channel.is_ok_and(|mut channel| channel.leader(&call).is_ok()))
    };
    let (plain, mut secure) = (Config::of_cluster(), Config::of_cluster());
    secure.set_tls(config.tls.clone());
    // In this order, a node with TLS has no failed handshake to report.
    if is_private(address) || answers(&secure)? || !answers(&plain)? {
        return Ok(());
    }
    Err(Error::new(
        ErrorKind::Config,
        format!(
            "the node of the directory already runs, and its port {address} is open without TLS: first end the programs \
             that use the directory, then open it with the TLS options"
        ),
    ))
}
