mod acceptor;
mod chains;
mod config;
mod identity;
mod stream;
mod verification;
