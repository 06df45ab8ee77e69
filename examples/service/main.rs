//! A web service for notes, with structs, migrations and a watch. Any number of instances can share its database.
//!
//! ```sh
//! cargo run --features refinery,serde --example service -- dqlite://./notes/main 127.0.0.1:8080
//! curl -d '{"text": "buy pears", "tags": ["shop"]}' 127.0.0.1:8080/notes
//! curl 127.0.0.1:8080/notes/1
//! curl 127.0.0.1:8080/notes?after=1    # waits for the next note
//! ```
//!
//! For a cluster, give each instance `dqlite://10.0.0.1:9001,10.0.0.2:9001,10.0.0.3:9001/notes`.

mod http;

use std::error::Error;
use std::net::TcpListener;
use std::time::{Duration, Instant};

use quorate::{Fields, OptionalRow, Pool};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

mod embedded {
    #![allow(unreachable_pub, reason = "the macro writes `pub`")]
    refinery::embed_migrations!("examples/service/migrations");
}

#[derive(Serialize, Deserialize)]
struct Note {
    #[serde(default)]
    id: i64,
    text: String,
    #[serde(default)]
    tags: Vec<String>,
}

fn add(pool: &Pool, note: &Note) -> quorate::Result<i64> {
    let sql = "INSERT INTO note (text, tags) VALUES (:text, :tags) RETURNING id";
    pool.query_row(sql, Fields(note).without(&["id"]))
}

fn find(pool: &Pool, id: i64) -> quorate::Result<Note> {
    let Fields(note) = pool.query_row("SELECT * FROM note WHERE id = ?", [id])?;
    Ok(note)
}

fn after(pool: &Pool, id: i64) -> quorate::Result<Vec<Note>> {
    let rows = pool.query("SELECT * FROM note WHERE id > ? ORDER BY id LIMIT 99", [id])?;
    rows.deserialize().collect()
}

/// Returns as soon as any instance has added a note, or with none after half a minute.
fn wait_after(pool: &Pool, id: i64) -> quorate::Result<Vec<Note>> {
    let end = Instant::now() + Duration::from_secs(30);
    let watch = pool.watch(&["note"])?;
    loop {
        let notes = after(pool, id)?;
        if !notes.is_empty() || Instant::now() >= end || !watch.wait(end)? {
            return Ok(notes);
        }
    }
}

fn answer(pool: &Pool, request: &http::Request) -> quorate::Result<(u16, Value)> {
    let number = |prefix| request.path.strip_prefix(prefix)?.parse().ok();
    Ok(
        match (&*request.method, number("/notes/"), number("/notes?after=")) {
            ("GET", Some(id), _) => match find(pool, id).optional()? {
                Some(note) => (200, json!(note)),
                None => (404, json!("there is no such note")),
            },
            ("GET", _, Some(id)) => (200, json!(wait_after(pool, id)?)),
            ("POST", ..) if request.path == "/notes" => match serde_json::from_slice(&request.body)
            {
                Ok(note) => (201, json!(add(pool, &note)?)),
                Err(error) => (400, json!(error.to_string())),
            },
            _ => (
                404,
                json!("try POST /notes, GET /notes/1 or GET /notes?after=0"),
            ),
        },
    )
}

fn main() -> Result<(), Box<dyn Error>> {
    let [_, url, address] = &std::env::args().collect::<Vec<_>>()[..] else {
        return Err("give a connection string, and the address to listen at".into());
    };
    let mut pool = Pool::open(url)?;
    let report = embedded::migrations::runner().run(&mut pool)?;
    println!("applied {} migrations", report.applied_migrations().len());

    let listener = TcpListener::bind(address)?;
    println!("listening at {}", listener.local_addr()?);
    Ok(http::serve(&listener, |request| {
        answer(&pool, request).unwrap_or_else(|error| (500, json!(error.to_string())))
    })?)
}
