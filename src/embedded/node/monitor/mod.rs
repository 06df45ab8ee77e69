//! What the operator of a node sees: its log, and with the option `monitor` its health and metrics (docs/monitoring.md).
//!
//! The node's loop leaves its reports in a [`Board`], and waits for nothing there. One thread turns their changes into the lines of
//! the [`journal`], since the program's logger may block. Another answers [`http`] requests from the board alone.

mod board;
mod health;
mod http;
mod journal;
mod metrics;
mod scribe;
mod spare;

use std::sync::Arc;
use std::sync::mpsc::Receiver;
use std::time::Instant;

use crate::embedded::node::engine::watch::Watcher;
use crate::embedded::node::monitor::board::{Board, News};
use crate::embedded::node::monitor::http::{Answer, Server};
use crate::embedded::node::monitor::scribe::Scribe;
use crate::embedded::node::transport::address::{Address, Bindable};
use crate::error::{Error, ErrorKind, Result};
use crate::logging::Logger;
use crate::net::tls::TlsAcceptor;

pub(crate) use crate::embedded::node::monitor::board::Subject;
pub(crate) use crate::embedded::node::monitor::spare::confirm_spare;

/// The threads that tell of a node. They end when this is dropped.
pub(crate) struct Monitor {
    _server: Option<Server>,
    _scribe: Option<Scribe>,
}

/// The monitor of a node that starts. It answers requests already, and keeps the lines of the log for later.
pub(crate) struct Starting {
    board: Arc<Board>,
    news: Receiver<News>,
    server: Option<Server>,
}

/// Parses the value of the option `monitor`.
pub(crate) fn parse_address(text: &str) -> Result<Address> {
    match Address::parse(text) {
        Ok(address @ Address::Tcp { .. }) => Ok(address),
        _ => Err(Error::new(
            ErrorKind::Config,
            format!(
                "the option monitor is {text:?}, which is not host:port: give 127.0.0.1:9101, for example, or 0.0.0.0:9101 for all \
                 interfaces"
            ),
        )),
    }
}

fn serve(
    address: &str,
    answer: impl Fn(&str) -> Answer + Send + 'static,
) -> Result<Option<Server>> {
    match parse_address(address)?.resolve()? {
        Bindable::Tcp(address) => Server::start(address, answer).map(Some),
        _ => Ok(None),
    }
}

/// Serves the result of `text` as /metrics, until the returned value is dropped. For the program `quorate` alone.
pub fn serve_metrics<F>(address: &str, text: F) -> Result<impl Sized + use<F>>
where
    F: Fn() -> String + Send + 'static,
{
    serve(address, move |path| match path {
        "/metrics" => Answer::metrics(text()),
        _ => Answer::new(http::NOT_FOUND, "the only path is /metrics"),
    })
}

impl Starting {
    /// Serves HTTP at `address`, if there is one.
    pub(crate) fn new(subject: Subject, address: Option<&str>) -> Result<Starting> {
        let (board, news) = Board::new(subject);
        let board = Arc::new(board);
        let shown = Arc::clone(&board);
        let server = address.map(|address| serve(address, move |path| answer(&shown, path)));
        let server = server.transpose()?.flatten();
        Ok(Starting {
            board,
            news,
            server,
        })
    }

    pub(crate) fn note_acceptor(&self, acceptor: Option<Arc<TlsAcceptor>>) {
        self.board.acceptor.get_or_init(|| acceptor);
    }

    pub(crate) fn watcher(&self) -> Arc<dyn Watcher> {
        Arc::<Board>::clone(&self.board)
    }

    /// Begins to log. A node that has started has reported, unless its libdqlite cannot.
    pub(crate) fn finish(self, logger: Logger) -> Result<Monitor> {
        let has_reports = self.board.status().is_some();
        let scribe = has_reports.then(|| Scribe::start(self.board, self.news, logger));
        Ok(Monitor {
            _server: self.server,
            _scribe: scribe.transpose()?,
        })
    }
}

fn answer(board: &Board, path: &str) -> Answer {
    let (status, now) = (board.status(), Instant::now());
    let status = status.as_deref();
    let verdict = match path {
        "/livez" => health::live(status, now),
        "/readyz" => health::ready(status, board.is_spare(), now),
        "/metrics" => return Answer::metrics(metrics::text(board, status, now)),
        _ => {
            return Answer::new(
                http::NOT_FOUND,
                "the paths are /livez, /readyz and /metrics",
            );
        }
    };
    match verdict {
        Ok(()) => Answer::new(http::OK, "ok"),
        Err(why) => Answer::new(http::UNAVAILABLE, why),
    }
}
