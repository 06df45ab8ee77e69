//! Rules for the sources, which need no server.

mod dependencies;
mod header;
mod releases;
mod retries;
mod rooms;
