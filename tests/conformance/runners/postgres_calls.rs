//! The runner's calls that only PostgreSQL has: COPY, LISTEN and notices.

use std::io::Write;
use std::sync::Mutex;
use std::time::Duration;

use quorate::{Connection, CopyIn, CopyOut, Notice, Pool, Result, Value};

use super::{Call, number, ok, rows, values};

/// The notices since they were last asked for.
static NOTICES: Mutex<Vec<Vec<Value>>> = Mutex::new(Vec::new());

fn texts<const N: usize>(texts: [&str; N]) -> Vec<Value> {
    texts.map(|text| Value::Text(text.to_owned())).into()
}

pub(super) fn keep(notice: &Notice) {
    let detail = notice.detail().unwrap_or_default();
    let fields = texts([
        notice.severity(),
        notice.sqlstate(),
        notice.message(),
        detail,
    ]);
    NOTICES.lock().expect("no panic").push(fields);
}

fn write(mut copy: CopyIn<'_>, call: &Call) -> Result<String> {
    for row in call.words.split(|word| word == ";").map(values) {
        match &row[..] {
            [] => {}
            // Finishing returns the error.
            [Value::Text(data)] if call.verb != "copyrows" => drop(copy.write_all(data.as_bytes())),
            _ => copy.write_row(row)?,
        }
    }
    match call.verb.as_str() {
        "copyabort" => Ok(ok(())),
        _ => Ok(format!("changed {}", copy.finish()?)),
    }
}

fn read(mut copy: CopyOut<'_>) -> Result<String> {
    let mut data = Vec::new();
    while let Some(block) = copy.next_block()? {
        data.extend_from_slice(block);
    }
    let data = Value::Text(String::from_utf8(data).expect("UTF-8"));
    rows([Ok(vec![data, Value::Int(copy.finish()? as i64)])])
}

/// Makes the call if it is one for a pool and a connection alike.
macro_rules! on_either {
    ($on:expr, $call:expr) => {
        match $call.verb.as_str() {
            "copyin" | "copyabort" => $on.copy_in(&$call.text).and_then(|copy| write(copy, $call)),
            "copyrows" => $on
                .copy_rows(&$call.text)
                .and_then(|copy| write(copy, $call)),
            "copyout" => $on.copy_out(&$call.text).and_then(read),
            "notices" => rows(NOTICES.lock().expect("no panic").drain(..).map(Ok)),
            _ => return None,
        }
    };
}

/// Returns `None` for another call.
pub(super) fn on_pool(pool: &Pool, call: &Call) -> Option<Result<String>> {
    Some(on_either!(pool, call))
}

pub(super) fn on_connection(connection: &mut Connection, call: &Call) -> Option<Result<String>> {
    Some(match call.verb.as_str() {
        "listen" => connection.listen(&call.text).map(ok),
        "notification" => {
            let next = connection.wait_for_notification(Duration::from_millis(number(&call.text)));
            next.and_then(|next| rows(next.map(|one| Ok(texts([one.channel(), one.payload()])))))
        }
        _ => on_either!(connection, call),
    })
}
