//! The runner in Rust. `../protocol.py` describes what it reads and prints.

mod postgres_calls;

use std::io::{Read, Write};
use std::sync::Mutex;
use std::time::Duration;
use std::{io, mem, process, thread};

use chrono::{DateTime, FixedOffset, NaiveDate};
use quorate::{
    Batch, BatchResults, Config, Connection, Error, Pool, Report, Result, TransactionMode, Value,
};

struct Call {
    verb: String,
    limit: Option<Duration>,
    is_cancellable: bool,
    text: String,
    words: Vec<String>,
}

fn read_line() -> String {
    match io::stdin().lines().next() {
        Some(line) => line.expect("a line of text"),
        None => process::exit(0),
    }
}

fn read_call() -> Call {
    let line = read_line();
    let mut words = line.split(' ').map(str::to_owned);
    let mut next = || words.next().expect("four words");
    Call {
        verb: next(),
        limit: Some(Duration::from_millis(number(&next()))).filter(|limit| !limit.is_zero()),
        is_cancellable: next() == "1",
        text: text(&next()),
        words: words.collect(),
    }
}

fn number<T: std::str::FromStr>(word: &str) -> T {
    word.parse().ok().expect("a number")
}

fn bytes(hex: &str) -> Vec<u8> {
    let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).expect("hex");
    (0..hex.len()).step_by(2).map(byte).collect()
}

fn text(hex: &str) -> String {
    String::from_utf8(bytes(hex)).expect("UTF-8")
}

fn hex(bytes: impl AsRef<[u8]>) -> String {
    let bytes = bytes.as_ref().iter();
    bytes.map(|byte| format!("{byte:02x}")).collect()
}

fn decode(word: &str) -> Value {
    match word.split_once(':').expect("a type") {
        ("null", _) => Value::Null,
        ("bool", data) => Value::Bool(data == "1"),
        ("int64", data) => Value::Int(number(data)),
        ("double", data) => Value::Float(number(data)),
        ("text", data) => Value::Text(text(data)),
        ("long", data) => Value::Text("x".repeat(number(data))),
        ("blob", data) => Value::Blob(bytes(data)),
        ("timestamp", data) => {
            let parts: Vec<&str> = data.split(',').collect();
            let time = DateTime::from_timestamp(number(parts[0]), number(parts[1]));
            let offset = FixedOffset::east_opt(number(parts[2])).expect("an offset");
            Value::Timestamp(time.expect("a time").with_timezone(&offset))
        }
        ("date", data) => Value::Date(NaiveDate::from_epoch_days(number(data)).expect("a day")),
        ("uuid", data) => Value::Uuid(data.parse().expect("a UUID")),
        ("decimal", data) => Value::Decimal(text(data)),
        ("json", data) => Value::Json(text(data)),
        (other, _) => panic!("unknown type {other}"),
    }
}

fn encode(value: &Value) -> String {
    match value {
        Value::Null => "null:".to_owned(),
        Value::Bool(truth) => format!("bool:{}", u8::from(*truth)),
        Value::Int(number) => format!("int64:{number}"),
        Value::Float(number) => format!("double:{number:e}"),
        Value::Text(text) => format!("text:{}", hex(text)),
        Value::Blob(bytes) => format!("blob:{}", hex(bytes)),
        Value::Timestamp(time) => format!(
            "timestamp:{},{},{}",
            time.timestamp(),
            time.timestamp_subsec_nanos(),
            time.offset().local_minus_utc()
        ),
        Value::Date(day) => format!("date:{}", day.to_epoch_days()),
        Value::Uuid(id) => format!("uuid:{}", id.simple()),
        Value::Decimal(text) => format!("decimal:{}", hex(text)),
        Value::Json(text) => format!("json:{}", hex(text)),
        other => panic!("unknown type of {other:?}"),
    }
}

fn values(words: &[String]) -> Vec<Value> {
    words.iter().map(|word| decode(word)).collect()
}

/// Sets a function that supplies the user and the password among the words, if there are any.
fn set_credentials(config: &mut quorate::Config, call: &Call) {
    let Ok([Value::Text(user), Value::Text(password)]) =
        <[Value; 2]>::try_from(values(&call.words))
    else {
        return;
    };
    config.set_credentials(move |login| match &*password {
        "hang" => loop {
            thread::park();
        },
        "fail" => Err("no token".into()),
        _ => {
            login.set_user(&user).set_password(&password);
            Ok(())
        }
    });
}

fn rows(found: impl IntoIterator<Item = Result<Vec<Value>>>) -> Result<String> {
    let mut reply = "rows".to_owned();
    for row in found {
        reply.extend(row?.iter().map(|value| format!(" {}", encode(value))));
        reply.push_str(" ;");
    }
    Ok(reply)
}

fn declared(columns: &quorate::Columns) -> String {
    let types = (0..).map_while(|index| columns.declared_type(index));
    let words: Vec<_> = types.map(|name| format!("text:{}", hex(name))).collect();
    format!("rows {} ;", words.join(" "))
}

fn reply(result: &Result<String>) -> String {
    let error = match result {
        Ok(reply) => return reply.clone(),
        Err(error) => error,
    };
    let code = error.code().map_or("-".to_owned(), |code| code.to_string());
    format!(
        "error {} {} {} {} {}",
        error.kind() as i32,
        error.outcome() as i32,
        u8::from(error.is_retryable()),
        error.sqlstate().unwrap_or(&code),
        hex(error.to_string())
    )
}

fn ok<T>(_: T) -> String {
    "ok".to_owned()
}

/// Reads as many rows as the call says, and then closes or drops the others.
fn leave(mut found: quorate::Rows<'_>, call: &Call) -> Result<String> {
    let [Value::Int(count), Value::Text(how)] = &values(&call.words)[..] else {
        panic!("a count and a word");
    };
    for _ in 0..*count {
        if found.next()?.is_none() {
            break;
        }
    }
    match how.as_str() {
        "close" => found.close()?,
        "drop" => drop(found),
        other => panic!("rows borrow their connection, so there is no {other}"),
    }
    Ok(ok(()))
}

/// Runs a statement on a pool or a connection, which have the same methods and no common trait.
macro_rules! statement {
    ($on:expr, $call:expr) => {{
        let named = $call.words.iter().map_while(|word| word.split_once('='));
        let named: Vec<_> = named.map(|(name, word)| (name, decode(word))).collect();
        match named.is_empty() {
            true => statement!($on, $call, values(&$call.words)),
            false => statement!($on, $call, named),
        }
    }};
    ($on:expr, $call:expr, $params:expr) => {{
        let (sql, params) = (&$call.text, $params);
        match $call.verb.as_str() {
            "exec" => Ok(format!("changed {}", $on.execute(sql, params)?)),
            "query" => rows($on.query(sql, params)?.typed()),
            "scan" => rows($on.scan(sql, params)?.typed()),
            "first" => rows([$on.query_row(sql, params)]),
            "integer" => rows([Ok(vec![Value::Int($on.query_row(sql, params)?)])]),
            "declared" => Ok(declared($on.query(sql, params)?.columns())),
            "unread" => $on.query(sql, params)?.close().map(ok),
            "leave" => leave($on.query(sql, ())?, $call),
            other => panic!("unknown call {other}"),
        }
    }};
}

fn on_connection(connection: &mut Connection, call: &Call) -> Result<String> {
    if let Some(reply) = postgres_calls::on_connection(connection, call) {
        return reply;
    }
    if call.verb != "many" {
        return statement!(connection, call);
    }
    let rows = call.words.split(|word| word == ";").map(values);
    let changed = connection.exec_many(&call.text, rows)?;
    Ok(format!("changed {changed}"))
}

fn results(mut results: BatchResults<'_>, call: &Call) -> String {
    if call.verb == "post" {
        return ok(());
    }
    let count = 0..results.left();
    let next = |_| reply(&results.query().and_then(|found| rows(found.typed())));
    count.map(next).collect::<Vec<_>>().join("\t")
}

#[allow(unsafe_code)]
fn ping_in_child(pool: &Pool) -> String {
    let (mut reading, mut writing) = io::pipe().expect("a pipe");
    // SAFETY: the child allocates, which libc allows after a fork, calls the library, which expects forks, and ends.
    let child = unsafe { libc::fork() };
    if child == 0 {
        let written = writing.write_all(reply(&pool.ping().map(ok)).as_bytes());
        // SAFETY: ends the child without the exit handlers of the parent.
        unsafe { libc::_exit(i32::from(written.is_err())) };
    }
    drop(writing);
    let mut reply = String::new();
    reading.read_to_string(&mut reply).expect("the reply");
    // SAFETY: the status may be null.
    unsafe { libc::waitpid(child, std::ptr::null_mut(), 0) };
    reply
}

/// The rows of `reports` and of `logged`, each with its statement or message.
static REPORTS: Mutex<Vec<(String, Vec<Value>)>> = Mutex::new(Vec::new());
static LOGGED: Mutex<Vec<(String, Vec<Value>)>> = Mutex::new(Vec::new());

fn keep_report(report: &Report<'_>) {
    let count = |number: u64| Value::Int(number as i64);
    let success = -1 - i64::from(report.is_settled);
    let row = vec![
        Value::Text(report.span().name),
        count(report.sets),
        count(report.params.map_or(0, |params| params.len() as u64)),
        count(report.rows_returned),
        report.rows_changed.map_or(Value::Int(-1), count),
        count(report.retries.into()),
        Value::Int(report.error.map_or(success, |error| error.outcome() as i64)),
        Value::Bool(!report.node.is_empty()),
    ];
    REPORTS.lock().unwrap().push((report.sql.into(), row));
}

fn set_hook(config: &mut Config) {
    config.set_statement_hook(keep_report);
    config.set_log(|level, message| {
        let row = vec![Value::Int(level as i64)];
        LOGGED.lock().unwrap().push((message.into(), row));
    });
}

fn take(kept: &Mutex<Vec<(String, Vec<Value>)>>, part: &str) -> Result<String> {
    let mut kept = kept.lock().unwrap();
    let found = kept.extract_if(.., |(text, _)| text.contains(part));
    rows(found.map(|(_, row)| Ok(row)))
}

#[derive(Default)]
struct Runner {
    pool: Option<Pool>,
    watch: Option<quorate::Watch>,
    occupied: Vec<Connection>,
    batch: Batch,
    /// That of the last error.
    token: String,
    outcomes: Vec<quorate::RowRange>,
}

impl Runner {
    /// Runs calls, on the connection if there is one. Returns the word that ends its use, and the last call's error.
    fn serve(&mut self, mut connection: Option<&mut Connection>) -> (String, Option<Error>) {
        let mut last = None;
        loop {
            let call = read_call();
            if ["release", "commit", "rollback", "return"].contains(&call.verb.as_str()) {
                return (call.verb, last);
            }
            let result = match connection.as_deref_mut() {
                None => self.on_pool(&call),
                Some(connection) if ["send", "post"].contains(&call.verb.as_str()) => {
                    let batch = mem::take(&mut self.batch);
                    connection.send_batch(&batch).map(|all| results(all, &call))
                }
                Some(_) if ["queue", "logged"].contains(&call.verb.as_str()) => self.on_pool(&call),
                Some(connection) if call.is_cancellable => thread::scope(|scope| {
                    let handle = connection.cancel_handle();
                    scope.spawn(move || (read_line() == "cancel").then(|| handle.cancel()));
                    on_connection(connection, &call)
                }),
                Some(connection) => on_connection(connection, &call),
            };
            println!("{}", reply(&result));
            if let Err(error) = &result {
                self.token = error.token().unwrap_or_default().to_owned();
                let rows = error.row_outcomes();
                self.outcomes = rows.map_or_else(Vec::new, |rows| rows.ranges().to_vec());
            }
            last = result.err();
        }
    }

    fn on_pool(&mut self, call: &Call) -> Result<String> {
        if call.verb == "open" {
            let mut config = Config::parse(&call.text)?;
            config.set_notice(postgres_calls::keep);
            set_credentials(&mut config, call);
            if call.text.contains("report_values") {
                set_hook(&mut config);
            }
            self.pool = Some(Pool::with_config(config)?);
            return Ok(ok(()));
        }
        let pool = self.pool.clone().expect("an open pool");
        let pool = match call.limit {
            Some(limit) => pool.within(limit),
            None => pool,
        };
        match call.verb.as_str() {
            "close" => {
                self.occupied.clear();
                pool.close().map(ok)
            }
            "reports" => take(&REPORTS, &call.text),
            "logged" => take(&LOGGED, &call.text),
            "ping" => pool.ping().map(ok),
            "settle" => {
                let token = [&call.text, &self.token][usize::from(call.text.is_empty())];
                Ok(format!("rows bool:{} ;", u8::from(pool.settle(token)?)))
            }
            "watch" => {
                let tables: Vec<_> = call.text.split_whitespace().collect();
                Ok(ok(self.watch.replace(pool.watch(&tables)?)))
            }
            "changes" => {
                let limit = Duration::from_millis(call.text.parse().expect("milliseconds"));
                let has_changed = self.watch.as_ref().expect("a watch").wait(limit)?;
                Ok(format!("rows bool:{} ;", u8::from(has_changed)))
            }
            "outcomes" => Ok(self.outcomes.iter().fold("rows".into(), |rows, one| {
                let outcome = hex(["not written", "written", "unknown"][one.outcome as usize]);
                format!(
                    "{rows} int64:{} int64:{} text:{outcome} ;",
                    one.first, one.last
                )
            })),
            "occupy" => {
                self.occupied.push(pool.acquire()?);
                Ok(ok(()))
            }
            "queue" => self.batch.queue(&call.text, values(&call.words)).map(ok),
            "send" | "post" => {
                let sent = pool.send_batch(&mem::take(&mut self.batch));
                sent.map(|all| results(all, call))
            }
            "fork" => Ok(ping_in_child(&pool)),
            "many" => on_connection(&mut pool.acquire()?, call),
            "acquire" => {
                let mut connection = pool.acquire()?;
                println!("ok");
                Ok(ok(self.serve(Some(&mut connection))))
            }
            "begin" => {
                let mut transaction = pool.begin(TransactionMode::Configured)?;
                println!("ok");
                match self.serve(Some(&mut transaction)).0.as_str() {
                    "commit" => transaction.commit().map(ok),
                    _ => transaction.rollback().map(ok),
                }
            }
            "transaction" => pool.transaction(TransactionMode::Configured, |transaction| {
                println!("attempt");
                self.serve(Some(transaction)).1.map_or(Ok(ok(())), Err)
            }),
            _ => match postgres_calls::on_pool(&pool, call) {
                Some(reply) => reply,
                None => statement!(pool, call),
            },
        }
    }
}

fn main() {
    Runner::default().serve(None);
}
