//! Measures how long writes take while a cluster of three loses its leader, and draws the result.
//!
//!     cargo run --release --example failover docs/failover.svg [NETWORK_LATENCY_MS]

mod cluster;
mod plot;
mod writes;

use std::error::Error;
use std::fs;
use std::time::Duration;

use cluster::Cluster;
use quorate::Pool;

/// The network latency of the nodes in milliseconds, as set by `quorate node --network-latency`.
const LATENCY: &str = "30";

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match words[..] {
        [cluster::NODE, directory, latency, address, ref others @ ..] => {
            cluster::run_node(directory, milliseconds(latency)?, address, others)
        }
        [file] => draw(file, LATENCY),
        [file, latency] => draw(file, latency),
        _ => Err("give the file that the plot goes to".into()),
    }
}

fn milliseconds(text: &str) -> Result<Duration, Box<dyn Error>> {
    Ok(Duration::from_millis(text.parse()?))
}

fn draw(file: &str, latency: &str) -> Result<(), Box<dyn Error>> {
    let mut cluster = Cluster::start(latency)?;
    let pool = Pool::open(&cluster.url())?;
    pool.exec("CREATE TABLE beat (id INTEGER PRIMARY KEY)", ())?;
    let measured = writes::measure(&pool, || cluster.kill_leader())?;
    let found: usize = pool.query_row("SELECT count(*) FROM beat", ())?;
    fs::write(file, plot::svg(&measured, latency))?;
    println!("{measured}, {found} rows found; {file} is written");
    Ok(())
}
