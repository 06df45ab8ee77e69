//! Compares the driver with others for the same servers: on PostgreSQL with libpq, and with `postgres` with
//! `r2d2_postgres`; on dqlite with a loop over a socket, and with SQLite on a local file as a lower bound.
//!
//! `quorate-peers --postgres URL --dqlite URL --embedded URL [--quick] [--only WORD] [--works NAME|NAME]` prints one JSON object
//! per line, for each round and driver.
//! `--idle DRIVER` and `--growth all` measure what has no rounds: see `idle` and `growth`.
//! `--loads` is for `benches/peers/callers.py`.
//! `benches/peers/run.py` starts the program.

#[path = "../../../dqlite/client.rs"]
#[allow(dead_code, reason = "it has more than is measured here")]
mod client;
#[path = "../../../postgres/libpq.rs"]
#[allow(dead_code, reason = "it has more than is measured here")]
mod libpq;

mod beside_dqlite;
mod beside_postgres;
mod growth;
mod idle;
mod loads;
mod measure;
mod memory;
mod ours;
mod shop;
mod tables;
mod work;

/// Helpers of the loop over a socket.
#[path = "."]
mod common {
    #[path = "../../../../tests/common/raw.rs"]
    #[allow(
        dead_code,
        unreachable_pub,
        reason = "it has more than is measured here"
    )]
    pub(crate) mod raw;
}

/// The table that is read; see `benches/harness`.
#[path = "."]
mod harness {
    #[path = "../../../harness/items.rs"]
    #[allow(dead_code, reason = "it has more than is measured here")]
    pub(crate) mod items;
}

use measure::{Contender, Plan};
use work::{Sizes, Work};

/// The arguments of the program.
#[derive(Default)]
struct Arguments {
    postgres: Option<String>,
    dqlite: Option<String>,
    embedded: Option<String>,
    quick: bool,
    loads: bool,
    only: String,
    /// Whole names, separated by `|`.
    works: Option<String>,
    idle: Option<String>,
    /// A work, or `all`.
    growth: Option<String>,
    size: Option<usize>,
}

impl Arguments {
    fn read() -> Arguments {
        let mut found = Arguments::default();
        let mut words = std::env::args().skip(1);
        while let Some(word) = words.next() {
            match &*word {
                "--postgres" => found.postgres = words.next(),
                "--dqlite" => found.dqlite = words.next(),
                "--embedded" => found.embedded = words.next(),
                "--quick" => found.quick = true,
                "--loads" => found.loads = true,
                "--only" => found.only = words.next().unwrap_or_default(),
                "--works" => found.works = words.next(),
                "--idle" => found.idle = words.next(),
                "--growth" => found.growth = words.next(),
                "--size" => found.size = words.next().and_then(|word| word.parse().ok()),
                _ => panic!("unknown argument {word}"),
            }
        }
        found
    }

    fn wants(&self, database: &str, work: Work) -> bool {
        let has_it = |names: &str| names.split('|').any(|name| name == work.name());
        format!("{database} {}", work.name()).contains(&self.only)
            && self.works.as_deref().is_none_or(has_it)
    }
}

fn main() {
    // Ends the process if a thread panics, because the other threads would wait for it.
    let usual = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        usual(panic);
        std::process::exit(1);
    }));
    let arguments = Arguments::read();
    if arguments.loads {
        return loads::measure_all();
    }
    let servers = [
        ("postgres", &arguments.postgres),
        ("dqlite", &arguments.dqlite),
        ("embedded", &arguments.embedded),
    ];
    for (database, url) in servers {
        let Some(url) = url else { continue };
        if let Some(driver) = &arguments.idle {
            idle::measure(database, url, driver);
        } else if let Some(work) = &arguments.growth {
            match arguments.size {
                Some(size) => growth::measure(database, url, work, size, arguments.quick),
                None => growth::measure_all(database, url, arguments.quick),
            }
        } else {
            let (plan, sizes) = if arguments.quick {
                (Plan::QUICK, Sizes::QUICK)
            } else {
                (Plan::FULL, Sizes::FULL)
            };
            let measure = |work: Work, contenders: &[Contender<'_>]| {
                if arguments.wants(database, work) {
                    measure::measure(database, work, plan, sizes, contenders);
                }
            };
            match database {
                "postgres" => beside_postgres::run(url, sizes, measure),
                _ => beside_dqlite::run(url, database == "dqlite", sizes, measure),
            }
        }
    }
}

/// Returns the part of a connection string between the user and the database.
fn address(url: &str) -> &str {
    let host = url.split_once("://").map_or(url, |(_, rest)| rest);
    let host = host.split('/').next().unwrap_or(host);
    host.rsplit('@').next().unwrap_or(host)
}
