//! What a session keeps of a batch in order to send its rest again; see `resume`.

use crate::error::Error;
use crate::postgres::server::Server;
use crate::value::params::BatchItem;

/// What it takes to send the rest of a batch again.
#[derive(Default)]
pub(crate) struct Resumption {
    /// The statements that were sent last, if the server skips the rest of them after an error.
    pub(super) items: Vec<BatchItem>,
    pub(super) rounds: u8,
    /// The number of results that were left when a statement was last retried. None is retried twice.
    pub(super) retried: usize,
    /// The number of statements that could not be sent again, and the reason.
    pub(super) unsent: Option<(usize, Error)>,
}

impl Resumption {
    pub(crate) fn of(items: &[BatchItem], server: Server) -> Self {
        Resumption {
            items: match server {
                Server::Picodata => items.to_vec(),
                Server::Postgres => Vec::new(),
            },
            ..Resumption::default()
        }
    }

    /// Reports whether the statements end with a Flush, but for the last.
    pub(crate) fn flushes(&self) -> bool {
        !self.items.is_empty()
    }
}
