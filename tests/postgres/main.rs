//! PostgreSQL.

mod cancelled;
mod copy;
mod direct_tls;
mod first_statement;
mod hosts;
mod identity;
mod limits;
mod outcomes;
mod own_types;
mod passwords;
mod pooler;
mod pooler_neighbours;
mod schema_changes;
mod sessions;
mod stopping;
mod transactions;
mod unread_rows;
mod values;

use quorate_testing as common;
