//! Ends the connections of a relay, in both directions, whose peers are no longer trusted after a change of the TLS files.

use std::time::{Duration, Instant};

use crate::embedded::node::transport::relay::Links;
use crate::net::tls::{Recheck, TlsAcceptor};

/// How often the files are examined while there are connections.
const INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct TrustWatch<'a> {
    acceptor: &'a TlsAcceptor,
    recheck: Recheck,
    /// How often the files have changed.
    changes: u64,
    /// When they are examined next.
    pub(super) next: Instant,
}

impl<'a> TrustWatch<'a> {
    pub(super) fn new(acceptor: &'a TlsAcceptor) -> Self {
        TrustWatch {
            acceptor,
            recheck: acceptor.recheck(),
            changes: 0,
            next: Instant::now(),
        }
    }

    pub(super) fn close_distrusted(&mut self, links: &mut Links) {
        self.next = Instant::now() + INTERVAL;
        let now = self.acceptor.recheck();
        if !now.is_same(&self.recheck) {
            (self.recheck, self.changes) = (now, self.changes + 1);
        }
        if self.changes == 0 {
            return;
        }
        let before = links.all.len();
        links.all.retain(|key, link| {
            // A handshake that has begun with the old files is judged after its end.
            let is_due = link.checked < self.changes && !link.remote.is_handshaking();
            let Some(session) = link.remote.tls().filter(|_| is_due) else {
                return true;
            };
            link.checked = self.changes;
            if self.recheck.trusts(session) {
                return true;
            }
            // A forked child may have copies of the sockets, which would stay in the poller, and open.
            if let Err(error) = link.watch(&links.poller, *key, [None; 2]) {
                log::debug!(target: "quorate", "a connection of the node was closed: {error}");
            }
            link.remote.raw().abort();
            link.local.abort();
            false
        });
        if let closed @ 1.. = before - links.all.len() {
            log::warn!(
                target: "quorate",
                "the node has closed {closed} of its connections, whose peers' certificates it no longer trusts: their CA \
                 was removed, or they were revoked"
            );
        }
    }
}
