//! The second look at the peers of a node's open connections, after its CA file or a revocation list has changed.

use std::collections::HashSet;
use std::sync::Arc;

use rustls::pki_types::{CertificateDer, UnixTime};

use crate::net::tls::chain::Trust;
use crate::net::tls::fitness::Purpose;
use crate::net::tls::session::TlsSession;

/// Judges sessions by one state of the files.
pub(crate) struct Recheck {
    trust: Arc<Trust>,
    /// The chains that have passed, each with whether it is a server's. Most connections have the same few.
    passed: HashSet<(bool, Vec<Vec<u8>>)>,
}

impl Recheck {
    pub(super) fn new(trust: Arc<Trust>) -> Recheck {
        let passed = HashSet::new();
        Recheck { trust, passed }
    }

    /// Reports whether both judge by the same state of the files.
    pub(crate) fn is_same(&self, other: &Recheck) -> bool {
        Arc::ptr_eq(&self.trust, &other.trust)
    }

    /// Reports whether the peer of a session, whose handshake is complete, is still trusted.
    pub(crate) fn trusts(&mut self, session: &TlsSession) -> bool {
        let (chain, is_server, began) = session.peer();
        let key = (is_server, chain.iter().map(|one| one.to_vec()).collect());
        if self.passed.contains(&key) {
            return true;
        }
        if self.verifies(chain, is_server, UnixTime::now()) {
            self.passed.insert(key);
            return true;
        }
        // A certificate that has only expired keeps its connection, or the first step of a late renewal would cut them all.
        self.verifies(chain, is_server, began)
    }

    fn verifies(&self, chain: &[CertificateDer<'_>], is_server: bool, time: UnixTime) -> bool {
        let purpose = match is_server {
            true => Purpose::Server,
            false => Purpose::Client,
        };
        (chain.split_first())
            .is_some_and(|(own, sent)| self.trust.verify(own, sent, purpose, time).is_ok())
    }
}
