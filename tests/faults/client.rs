//! The campaign's client in Rust: `faults_client URL NAME SECONDS JOURNAL`.
//! `run.py` describes its work and journal.

use std::fs::File;
use std::io::Write;
use std::thread;
use std::time::{Duration, Instant, UNIX_EPOCH};

use quorate::{Batch, Outcome, Pool, Result, TransactionMode};

const INSERT: &str = "INSERT INTO written (client, n) VALUES (?, ?)";
/// Further threads only insert, so that writes meet and share commits.
const WRITERS: usize = 3;
/// With `multiplexing=on`, so many more also read, and wait for connections.
const CROWD: usize = 8;
const WRITER_PAUSE: Duration = Duration::from_millis(20);

struct Client {
    pool: Pool,
    name: String,
    journal: File,
    next: i64,
}

/// For bindings/testing/causes.py.
fn note(error: &quorate::Error) {
    let time = UNIX_EPOCH.elapsed().expect("the time").as_secs_f64();
    let message = error.to_string().replace('\n', " ");
    let line = format!("{time}\terror\t{}\t{message}\n", error.code().unwrap_or(0));
    let path = std::env::var("QUORATE_TEST_CAUSES").expect("a record");
    let mut record = File::options().append(true).open(path).expect("the record");
    record.write_all(line.as_bytes()).expect("the record");
}

fn outcome<T>(result: &Result<T>) -> String {
    match result
        .as_ref()
        .inspect_err(|error| note(error))
        .map_err(|error| (error.outcome(), error.token()))
    {
        Ok(_) => "ok".to_owned(),
        Err((_, Some(token))) => format!("unknown={token}"),
        Err((Outcome::Unknown, None)) => "unknown".to_owned(),
        Err(_) => "refused".to_owned(),
    }
}

fn timeout() -> Duration {
    let seconds = std::env::var("QUORATE_FAULTS_TIMEOUT").expect("a timeout");
    Duration::from_secs(seconds.parse().expect("seconds"))
}

impl Client {
    fn values(&mut self, count: i64) -> Vec<i64> {
        self.next += count;
        (self.next - count..self.next).collect()
    }

    /// Runs one call, and writes a line before and after it.
    fn call(&mut self, kind: &str, values: &[i64], run: impl FnOnce(&Pool, &str) -> Vec<String>) {
        let listed: Vec<String> = values.iter().map(i64::to_string).collect();
        let listed = if listed.is_empty() {
            "-".to_owned()
        } else {
            listed.join(",")
        };
        writeln!(self.journal, "begin\t{kind}\t{listed}").expect("the journal");
        let start = Instant::now();
        let outcomes = run(&self.pool, &self.name);
        let time = start.elapsed().as_micros();
        writeln!(self.journal, "end\t{}\t{time}", outcomes.join(",")).expect("the journal");
    }

    fn exec(&mut self, kind: &str, values: &[i64], sql: &str) {
        self.call(kind, values, |pool, name| {
            let result = match values.first() {
                Some(value) => pool.exec(sql, (name, *value)),
                None => pool.exec(sql, (name,)),
            };
            vec![outcome(&result)]
        });
    }

    fn insert(&mut self) {
        let values = self.values(1);
        self.exec("insert", &values, INSERT);
    }

    fn count(&mut self) {
        self.exec(
            "count",
            &[],
            "UPDATE counter SET n = n + 1 WHERE client = ?",
        );
    }

    fn transaction(&mut self) {
        let values = self.values(3);
        self.call("transaction", &values, |pool, name| {
            let result = pool.transaction(TransactionMode::Immediate, |transaction| {
                for value in &values {
                    transaction.exec(INSERT, (name, *value))?;
                }
                Ok(())
            });
            vec![outcome(&result)]
        });
    }

    fn many(&mut self) {
        let Ok(mut connection) = self.pool.acquire() else {
            return;
        };
        let values = self.values(10);
        self.call("many", &values, |_, name| {
            let rows = values.iter().map(|value| (name, *value));
            vec![outcome(&connection.exec_many(INSERT, rows))]
        });
    }

    fn transfer(&mut self) {
        let (giver, taker) = (self.next % 10, (self.next + 3) % 10);
        self.call("transfer", &[], |pool, _| {
            let result = pool.transaction(TransactionMode::Immediate, |transaction| {
                transaction.exec(
                    "UPDATE account SET amount = amount - 1 WHERE id = ?",
                    (giver,),
                )?;
                transaction.exec(
                    "UPDATE account SET amount = amount + 1 WHERE id = ?",
                    (taker,),
                )
            });
            vec![outcome(&result)]
        });
    }

    fn batch(&mut self) {
        let values = self.values(4);
        self.call("batch", &values, |pool, name| {
            let mut batch = Batch::new();
            for value in &values {
                batch
                    .queue(INSERT, (name, *value))
                    .expect("no more than the limit");
            }
            // The configured timeout would begin anew for each result.
            match pool.within(timeout()).send_batch(&batch) {
                Ok(mut results) => values.iter().map(|_| outcome(&results.exec())).collect(),
                error => vec![outcome(&error)],
            }
        });
    }

    fn number(&mut self, kind: &str, run: impl FnOnce(&Pool, &str) -> Result<i64>) {
        self.call(kind, &[], |pool, name| {
            let result = run(pool, name);
            vec![match &result {
                Ok(number) => format!("ok={number}"),
                error => outcome(error),
            }]
        });
    }

    fn read(&mut self) {
        self.number("read", |pool, name| {
            let sql = "SELECT n FROM counter WHERE client = ?";
            pool.query_row::<(i64,)>(sql, (name,)).map(|row| row.0)
        });
    }

    fn sum(&mut self) {
        if std::env::var_os("QUORATE_FAULTS_KEYED").is_some() {
            return self.read();
        }
        self.number("sum", |pool, _| {
            let sql = "SELECT CAST(sum(amount) AS BIGINT) FROM account";
            pool.query_row::<(i64,)>(sql, ()).map(|row| row.0)
        });
    }
}

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [url, name, seconds, journal] = &arguments[..] else {
        panic!("URL NAME SECONDS JOURNAL");
    };
    let pool = Pool::open(url)?;
    let is_crowded = url.contains("multiplexing=on");
    let work = [
        Client::insert,
        Client::count,
        Client::read,
        Client::transaction,
        Client::insert,
        Client::batch,
        Client::transfer,
        Client::many,
        Client::count,
        Client::sum,
    ];
    let end = Instant::now() + Duration::from_secs_f64(seconds.parse().expect("seconds"));
    let run = |suffix: String, work: &[fn(&mut Client)], pause| {
        let mut client = Client {
            pool: pool.clone(),
            name: format!("{name}{suffix}"),
            journal: File::create(format!("{journal}{suffix}")).expect("the journal"),
            next: 0,
        };
        for step in work.iter().cycle().take_while(|_| Instant::now() < end) {
            step(&mut client);
            thread::sleep(pause);
        }
    };
    thread::scope(|scope| {
        for number in 0..WRITERS {
            scope.spawn(move || run(format!("-{number}"), &[Client::insert], WRITER_PAUSE));
        }
        for number in (0..CROWD).filter(|_| is_crowded) {
            let work = [Client::insert, Client::sum, Client::sum];
            scope.spawn(move || run(format!("-crowd-{number}"), &work, WRITER_PAUSE));
        }
        run(String::new(), &work, Duration::from_millis(2));
    });
    if is_crowded {
        let count = pool.stats().multiplexed;
        println!("{count} statements have shared a connection");
        assert!(count > 0);
    }
    pool.close()
}
