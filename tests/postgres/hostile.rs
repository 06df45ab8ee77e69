//! PostgreSQL servers that violate the protocol: no malformed response is accepted, no call runs past its deadline,
//! and a connection that got one is not used again.

use std::fs;
use std::time::{Duration, Instant};

use quorate::{Batch, Error, ErrorKind, Outcome, Pool, Result};
use quorate_testing::fake_postgres::{
    Act, Ask, FakePostgres, authentication, columns, complete, failed, message, prepared, ran,
    ready, row, start,
};
use quorate_testing::scripted::{ScriptedServer, Step};
use quorate_testing::wait_for;

/// The time limit of a call that gets a response at once, if a wrong one.
const SOON: Duration = Duration::from_secs(5);
/// The time limit of a call that gets no response.
const SHORT: Duration = Duration::from_millis(60);
/// How long a call may run past its deadline on a machine that is busy with other tests. These tests check only that
/// a call ends; others measure how late it is.
const GRACE: Duration = Duration::from_secs(2);

const INSERT: &str = "INSERT INTO t VALUES (1)";
const SELECT: &str = "SELECT n FROM t";
/// A text that runs with the simple protocol.
const SEVERAL: &str = "INSERT INTO t VALUES (1); INSERT INTO t VALUES (2)";

fn open(address: &str, more: &str) -> Pool {
    let options = "topology=off&pool_max_conns=1&topology_interval=1h";
    Pool::open(&format!("postgres://u:secret@{address}/d?{options}{more}")).unwrap()
}

fn insert(pool: &Pool) -> Result<u64> {
    pool.exec(INSERT, ()).map(|done| done.rows_affected)
}

fn select(pool: &Pool) -> Result<i64> {
    pool.query_row::<(i64,)>(SELECT, ()).map(|(n,)| n)
}

/// Reads all rows of a response.
fn all(pool: &Pool) -> Result<Vec<i64>> {
    let rows = pool.query(SELECT, ())?;
    rows.typed::<(i64,)>()
        .map(|row| row.map(|(n,)| n))
        .collect()
}

fn several(pool: &Pool) -> Result<u64> {
    pool.exec(SEVERAL, ()).map(|done| done.rows_affected)
}

/// Runs an insert as a text, in a batch whose statements do not fit into the cache.
fn batch(pool: &Pool) -> Result<u64> {
    let mut batch = Batch::new();
    batch.queue(INSERT, ())?;
    let mut results = pool.send_batch(&batch)?;
    results.exec().map(|done| done.rows_affected)
}

/// Checks that the next connection works, and that its responses belong to its requests.
fn assert_pool_works(server: &FakePostgres, pool: &Pool) {
    let pool = pool.within(SOON);
    for _ in 0..2 {
        let before = server.runs() as i64;
        assert_eq!(select(&pool).unwrap(), before + 1);
        assert_eq!(insert(&pool).unwrap(), 1);
    }
}

/// Splits a response into its messages.
fn messages(answer: &[u8]) -> Vec<Vec<u8>> {
    let mut found = Vec::new();
    let mut rest = answer;
    while let [_, a, b, c, d, ..] = *rest {
        let len = u32::from_be_bytes([a, b, c, d]) as usize + 1;
        found.push(rest[..len].to_vec());
        rest = &rest[len..];
    }
    assert!(rest.is_empty());
    found
}

/// Returns the offsets at which the messages of a response begin.
fn places(answer: &[u8]) -> Vec<usize> {
    let mut at = 0;
    let mut places = Vec::new();
    for message in messages(answer) {
        places.push(at);
        at += message.len();
    }
    places
}

/// A kind of request, and the correct response to it.
struct Case {
    name: &'static str,
    ask: Ask,
    usual: Vec<u8>,
    call: fn(&Pool) -> Result<()>,
    /// The outcome of the statement that an error must report.
    outcome: Outcome,
    options: &'static str,
}

fn cases() -> Vec<Case> {
    let case = |name, ask, usual, call, outcome| Case {
        name,
        ask,
        usual,
        call,
        outcome,
        options: "",
    };
    let text = [
        message(b'1', b""),
        message(b'2', b""),
        message(b't', &[0, 0]),
        message(b'n', b""),
        complete("INSERT 0 1"),
        ready(b"I"),
    ];
    let simple = [complete("INSERT 0 1"), complete("INSERT 0 1"), ready(b"I")];
    vec![
        case(
            "start",
            Ask::Start,
            start(),
            |pool| insert(pool).map(drop),
            Outcome::NotSent,
        ),
        case(
            "prepare a write",
            Ask::Prepare,
            prepared(false),
            |pool| insert(pool).map(drop),
            Outcome::NotSent,
        ),
        case(
            "prepare a query",
            Ask::Prepare,
            prepared(true),
            |pool| select(pool).map(drop),
            Outcome::NotSent,
        ),
        case(
            "write",
            Ask::Run,
            ran(None),
            |pool| insert(pool).map(|count| assert_eq!(count, 1)),
            Outcome::Unknown,
        ),
        case(
            "query",
            Ask::Run,
            ran(Some(77)),
            |pool| all(pool).map(|rows| assert_eq!(rows, [77])),
            Outcome::Unknown,
        ),
        Case {
            options: "&statement_cache=0",
            ..case(
                "text",
                Ask::Text,
                text.concat(),
                |pool| batch(pool).map(|count| assert_eq!(count, 1)),
                Outcome::Unknown,
            )
        },
        case(
            "several",
            Ask::Simple,
            simple.concat(),
            |pool| several(pool).map(|count| assert_eq!(count, 1)),
            Outcome::Unknown,
        ),
    ]
}

/// Gives a request a different response, and returns the result of the call, which must end within its deadline.
fn answered(
    server: &FakePostgres,
    pool: &Pool,
    case: &Case,
    act: Act,
    within: Duration,
) -> Result<()> {
    let mut late = 0;
    let (begin, result) = loop {
        if matches!(case.ask, Ask::Start | Ask::Prepare) {
            // These requests are sent on a new connection only.
            pool.reset();
        }
        server.act(case.ask, act.clone());
        let begin = Instant::now();
        let result = (case.call)(&pool.within(within));
        let kind = result.as_ref().err().map(Error::kind);
        // The pool has room for one connection, and the previous one may still take it.
        let has_queued = kind == Some(ErrorKind::PoolTimeout);
        match server.forget() {
            0 if !has_queued => break (begin, result),
            // On a slow machine the call may have ended before it sent the request.
            _ if (has_queued || kind == Some(ErrorKind::Timeout)) && late < 50 => {
                late += 1;
                // A request in transit would take the next act.
                pool.reset();
                // This includes the connection that the call had no time for.
                wait_for("the connections end", SOON, || {
                    let idle = pool.stats().idle;
                    if idle > 0 {
                        pool.reset();
                    }
                    (server.open() == 0 && pool.stats().connections == 0).then_some(())
                });
            }
            _ => panic!("{}: the server was not asked: {result:?}", case.name),
        }
    };
    let took = begin.elapsed();
    assert!(took < within + GRACE, "{}: {took:?}", case.name);
    if let Err(error) = &result {
        assert!(!error.to_string().is_empty());
        let named = error.node() == Some(server.address())
            || error
                .causes()
                .iter()
                .any(|cause| cause.node == server.address());
        assert!(named, "{}: {error}", case.name);
    }
    result
}

/// Like [`answered`], for a response that must not be accepted. Returns `None` if the pool has retried the call.
fn fails(
    server: &FakePostgres,
    pool: &Pool,
    case: &Case,
    act: Act,
    what: &str,
    within: Duration,
) -> Option<Error> {
    let before = server.sessions();
    let result = answered(server, pool, case, act, within);
    // No statement can have run, so the pool may retry on another connection of its own.
    let repeated = case.ask == Ask::Prepare && server.sessions() > before + 1;
    match result {
        Err(error) => {
            let told = format!("{}, {what}: {error}", case.name);
            assert!(error.outcome() == case.outcome || repeated, "{told}");
            Some(error)
        }
        Ok(()) => {
            assert!(repeated, "{}: {what} is taken for an answer", case.name);
            None
        }
    }
}

/// Checks that the error, if there is one, reports a violation of the protocol.
#[track_caller]
fn is_protocol(error: Option<Error>) {
    if let Some(error) = error {
        assert_eq!(error.kind(), ErrorKind::Protocol, "{error}");
    }
}

#[test]
fn timed_a_truncated_response_is_refused() {
    for case in cases() {
        let server = FakePostgres::start();
        let pool = open(server.address(), case.options);
        for at in 0..case.usual.len() {
            let act = Act::Close(case.usual[..at].to_vec());
            fails(&server, &pool, &case, act, &format!("a cut at {at}"), SOON);
        }
        assert_pool_works(&server, &pool);
    }
}

#[test]
fn timed_a_wrong_length_is_reported() {
    for case in cases() {
        let server = FakePostgres::start();
        let pool = open(server.address(), case.options);
        for at in places(&case.usual) {
            for len in [
                0_u32,
                3,
                4,
                5,
                0x3fff_ffff,
                0x5000_0000,
                0x7fff_ffff,
                0xffff_ffff,
            ] {
                let mut bytes = case.usual.clone();
                bytes[at + 1..at + 5].copy_from_slice(&len.to_be_bytes());
                if bytes == case.usual {
                    continue;
                }
                let what = format!("message {at}, a length of {len}");
                // If the length is within the limits, the call waits for the data.
                let (within, expected) = match len {
                    4 | 5 | 0x3fff_ffff if case.ask != Ask::Start => (SHORT, false),
                    _ => (SOON, true),
                };
                let error = fails(&server, &pool, &case, Act::Send(bytes), &what, within);
                if expected && case.ask != Ask::Start {
                    println!("{}, {what}", case.name);
                    is_protocol(error);
                }
            }
        }
        assert_pool_works(&server, &pool);
    }
}

#[test]
fn timed_a_message_of_another_type_is_a_protocol_error() {
    for case in cases() {
        let server = FakePostgres::start();
        let pool = open(server.address(), case.options);
        for at in places(&case.usual) {
            for tag in *b"RKZ1t23TnDCEIGHWdcsvV?\0\xff" {
                let mut bytes = case.usual.clone();
                bytes[at] = tag;
                // A server may choose the messages that it begins with, and the
                // results of a text with several statements.
                let own =
                    case.ask == Ask::Start && at > 0 || case.ask == Ask::Simple && tag == b'I';
                if bytes == case.usual || own {
                    continue;
                }
                let what = format!("message {at}, {:?}", char::from(tag));
                fails(&server, &pool, &case, Act::Send(bytes), &what, SHORT);
            }
        }
        assert_pool_works(&server, &pool);
    }
}

#[test]
fn timed_a_missing_or_repeated_message_breaks_the_response() {
    for case in cases() {
        let server = FakePostgres::start();
        let pool = open(server.address(), case.options);
        let parts = messages(&case.usual);
        for index in 0..parts.len() {
            let tag = char::from(parts[index][0]);
            // A server may choose how many statements a text has, and the parameters, keys and rows that it sends.
            if case.ask == Ask::Simple && tag == 'C' || "SKD".contains(tag) {
                continue;
            }
            let mut less = parts.clone();
            less.remove(index);
            let what = format!("no {tag:?}");
            fails(
                &server,
                &pool,
                &case,
                Act::Send(less.concat()),
                &what,
                SHORT,
            );
            // A duplicate of the last message would come after the response.
            if index + 1 < parts.len() {
                let mut more = parts.clone();
                more.insert(index, parts[index].clone());
                let what = format!("{tag:?} twice");
                fails(
                    &server,
                    &pool,
                    &case,
                    Act::Send(more.concat()),
                    &what,
                    SHORT,
                );
            }
        }
        assert_pool_works(&server, &pool);
    }
}

#[test]
fn an_unrequested_message_is_no_response() {
    let server = FakePostgres::start();
    let pool = open(server.address(), "");
    for early in [
        ran(None),
        ready(b"I"),
        [message(b'2', b""), complete("INSERT 0 1"), ready(b"I")].concat(),
        failed(b'E', "ERROR", b"early"),
    ] {
        // After the response to the preparation, and after the start.
        for (ask, usual) in [(Ask::Prepare, prepared(false)), (Ask::Start, start())] {
            let runs = server.runs();
            server.act(ask, Act::Send([usual, early.clone()].concat()));
            let result = insert(&pool.within(SOON));
            server.forget();
            assert!(
                result.is_err() || server.runs() == runs + 1 && server.sessions() > 1,
                "{ask:?}: {early:?} is taken for an answer"
            );
            drop(result);
            assert_pool_works(&server, &pool);
            pool.reset();
        }
    }
}

#[test]
fn a_repeated_response_is_not_that_of_the_next_statement() {
    let server = FakePostgres::start();
    let pool = open(server.address(), "");
    let more: [&[u8]; 6] = [
        b"D",
        b"\0",
        b"HTTP/1.1 400 Bad Request\r\n\r\n",
        &ready(b"I"),
        &message(b'?', b""),
        &ran(Some(-1)),
    ];
    for more in more {
        let mut connection = pool.acquire().unwrap();
        connection.set_timeout(Some(4 * SHORT));
        connection.prepare(SELECT).unwrap();
        server.act(Ask::Run, Act::Send([&ran(Some(-1)), more].concat()));
        assert_eq!(connection.query_row::<(i64,)>(SELECT, ()).unwrap(), (-1,));
        let before = server.runs() as i64;
        for _ in 0..2 {
            match connection.query_row::<(i64,)>(SELECT, ()) {
                Ok((n,)) => assert!(n > before, "{more:?}: an old answer"),
                Err(error) => assert_eq!(error.outcome(), Outcome::NotSent, "{more:?}: {error}"),
            }
        }
        drop(connection);
        assert_pool_works(&server, &pool);
        server.act(Ask::Run, Act::Send([&ran(None), more].concat()));
        assert_eq!(insert(&pool.within(SOON)).unwrap(), 1);
        assert_pool_works(&server, &pool);
    }
}

#[test]
fn timed_an_unknown_transaction_status_closes_the_connection() {
    for case in cases() {
        let server = FakePostgres::start();
        let pool = open(server.address(), case.options);
        let usual = &case.usual[..case.usual.len() - 6];
        for status in [&b""[..], b"X", b"\0", b"II", b"IT"] {
            let act = Act::Send([usual, &ready(status)].concat());
            let what = format!("ready with {status:?}");
            is_protocol(fails(&server, &pool, &case, act, &what, SOON));
        }
        assert_pool_works(&server, &pool);
    }
}

#[test]
fn timed_a_tag_that_cannot_be_read_counts_no_rows() {
    let server = FakePostgres::start();
    let pool = open(server.address(), "");
    for tag in [
        &b""[..],
        b"INSERT 0 1",
        b"INSERT 0 99999999999999999999\0",
        b"INSERT 0 1\0INSERT 0 1\0",
        b"\xff\xfe 1\0",
    ] {
        let act = Act::Send([message(b'2', b""), message(b'C', tag), ready(b"I")].concat());
        let case = &cases()[3];
        let what = String::from_utf8_lossy(tag);
        is_protocol(fails(&server, &pool, case, act, &what, SOON));
    }
    assert_pool_works(&server, &pool);
}

#[test]
fn timed_rows_that_do_not_match_their_columns_are_refused() {
    let server = FakePostgres::start();
    let pool = open(server.address(), "");
    let one: &[u8] = &1_i64.to_be_bytes();
    let rows = |row: Vec<u8>| [message(b'2', b""), row, complete("SELECT 1"), ready(b"I")].concat();
    let with = |change: &dyn Fn(&mut Vec<u8>)| {
        let mut row = row(&[one]);
        change(&mut row);
        row
    };
    for bad in [
        row(&[]),
        row(&[one, one]),
        row(&[&[0; 7]]),
        message(b'D', b""),
        with(&|row| row[6] = 0xff),
        with(&|row| row[5..7].copy_from_slice(&[0xff; 2])),
        with(&|row| row[7..11].copy_from_slice(&[0x7f, 0xff, 0xff, 0xff])),
        with(&|row| row[7..11].copy_from_slice(&[0x80, 0, 0, 0])),
        with(&|row| row[10] = 7),
        with(&|row| row[10] = 9),
    ] {
        let what = format!("{bad:?}");
        is_protocol(fails(
            &server,
            &pool,
            &cases()[4],
            Act::Send(rows(bad)),
            &what,
            SOON,
        ));
    }
    let described = |body: &[u8]| {
        [
            message(b'1', b""),
            message(b't', &[0, 0]),
            message(b'T', body),
            ready(b"I"),
        ]
        .concat()
    };
    let good = columns(&[20])[5..].to_vec();
    let changed = |at: usize, byte: u8| {
        let mut body = good.clone();
        body[at] = byte;
        body
    };
    for body in [
        vec![],
        vec![0],
        vec![0xff, 0xff],
        changed(1, 2),
        changed(0, 0x80),
        changed(3, b'n'),
        good[..good.len() - 1].to_vec(),
        [&good[..], b"\0"].concat(),
        [&[0, 1, 0xff, 0xfe, 0][..], &good[4..]].concat(),
    ] {
        let what = format!("columns {body:?}");
        let act = Act::Send(described(&body));
        fails(&server, &pool, &cases()[2], act, &what, SOON);
    }
    for parameters in [&b""[..], b"\0", b"\0\x01", b"\xff\xff", b"\0\0\0"] {
        let parts = [
            message(b'1', b""),
            message(b't', parameters),
            columns(&[20]),
            ready(b"I"),
        ];
        let what = format!("parameters {parameters:?}");
        fails(
            &server,
            &pool,
            &cases()[2],
            Act::Send(parts.concat()),
            &what,
            SOON,
        );
    }
    assert_pool_works(&server, &pool);
}

#[test]
fn timed_asynchronous_messages_may_arrive_anywhere() {
    let notice = failed(b'N', "NOTICE", b"\xff\xfe look");
    let notification = message(b'A', b"\0\0\0\x07channel\0payload\0");
    let status = message(b'S', b"TimeZone\0UTC\0");
    for case in cases().iter().skip(1) {
        for said in [&failed(b'N', "NOTICE", b"look"), &notification, &status] {
            let server = FakePostgres::start();
            let pool = open(server.address(), case.options);
            let mut bytes = said.clone();
            for message in messages(&case.usual) {
                bytes.extend(message);
                bytes.extend(said);
            }
            let result = answered(&server, &pool, case, Act::Send(bytes), SOON);
            result.unwrap_or_else(|error| panic!("{}: {error}", case.name));
            assert_pool_works(&server, &pool);
            assert_eq!(server.connections(), 1, "{}", case.name);
        }
    }
    // A notice that is not valid text, among the messages that a running statement reads.
    let server = FakePostgres::start();
    let pool = open(server.address(), "");
    let act = Act::Send([notice, ran(None)].concat());
    answered(&server, &pool, &cases()[3], act, SOON).unwrap();
    assert_pool_works(&server, &pool);
}

#[test]
fn timed_an_unrequested_copy_is_a_protocol_error() {
    for case in cases().iter().skip(1) {
        let server = FakePostgres::start();
        let pool = open(server.address(), case.options);
        for tag in *b"GHW" {
            let copy = message(tag, &[0, 0, 1, 0, 0]);
            for rest in [
                vec![],
                [
                    message(b'd', b"1\n"),
                    message(b'c', b""),
                    complete("COPY 1"),
                    ready(b"I"),
                ]
                .concat(),
            ] {
                let what = format!("copy {:?}", char::from(tag));
                let act = Act::Send([&copy[..], &rest].concat());
                is_protocol(fails(&server, &pool, case, act, &what, SOON));
            }
        }
        assert_pool_works(&server, &pool);
    }
}

#[test]
fn timed_errors_that_are_no_texts_are_errors_all_the_same() {
    for case in cases() {
        let server = FakePostgres::start();
        let pool = open(server.address(), case.options);
        for (body, outcome) in [
            (failed(b'E', "ERROR", b"\xff\xfe\x80"), None),
            (failed(b'E', "ERROR", &[b'x'; 100_000]), Some(())),
            (failed(b'E', "FATAL", b"gone"), None),
            (message(b'E', b""), None),
            (message(b'E', b"\0"), None),
            (message(b'E', b"MNo code\0\0"), None),
            (message(b'E', b"SERROR\0C22012\0Mcut"), None),
            (
                message(b'E', b"SERROR\0CX\0MA code of one letter\0\0"),
                None,
            ),
            (message(b'E', b"SERROR\0C22012\0Mmore\0\0\0\0"), None),
        ] {
            let act = Act::Send([body.clone(), ready(b"I")].concat());
            let what = format!("an error {body:?}");
            let result = answered(&server, &pool, &case, act, SOON);
            // A connection that ends during a preparation has not run the statement, so the pool may retry it.
            let Err(error) = result else {
                assert_eq!(case.ask, Ask::Prepare, "{what} is taken for an answer");
                continue;
            };
            if outcome.is_some() && case.ask != Ask::Start {
                assert_eq!(error.outcome(), Outcome::Rejected, "{}: {error}", case.name);
                assert_eq!(error.sqlstate(), Some("22012"));
            }
        }
        assert_pool_works(&server, &pool);
    }
}

/// Returns the resident memory of the process in bytes.
fn resident() -> u64 {
    let status = fs::read_to_string("/proc/self/statm").unwrap();
    let pages: u64 = status.split(' ').nth(1).unwrap().parse().unwrap();
    pages * 4096
}

#[test]
fn timed_endless_rows_end_at_the_deadline_and_fill_no_memory() {
    let floods = [
        failed(b'N', "NOTICE", &[b'x'; 1000]),
        message(b'A', b"\0\0\0\x07channel\0payload\0"),
        message(b'S', b"TimeZone\0UTC\0"),
    ];
    let within = Duration::from_millis(400);
    for case in cases() {
        for flood in &floods {
            let server = FakePostgres::start();
            let pool = open(server.address(), case.options);
            let before = resident();
            let begin = match case.ask {
                Ask::Start => authentication(0, b""),
                _ => Vec::new(),
            };
            let act = Act::Flood(begin, flood.clone());
            if let Some(error) = fails(&server, &pool, &case, act, "a flood", within) {
                println!("{}, {:?}: {error}", case.name, char::from(flood[0]));
            }
            let grown = resident().saturating_sub(before);
            assert!(grown < 64 << 20, "{}: {grown} bytes", case.name);
            assert_pool_works(&server, &pool);
        }
    }
    // Parameters whose names are always new.
    let names: Vec<u8> = (0..20_000_u32)
        .flat_map(|n| message(b'S', format!("name{n}\0{}\0", "x".repeat(1000)).as_bytes()))
        .collect();
    let server = FakePostgres::start();
    let pool = open(server.address(), "");
    let act = Act::Send([authentication(0, b""), names].concat());
    let before = resident();
    fails(
        &server,
        &pool,
        &cases()[0],
        act,
        "20 MB of parameters",
        SOON,
    );
    assert!(resident().saturating_sub(before) < 64 << 20);
    // Rows that are read, and rows that are skipped.
    let server = FakePostgres::start();
    let pool = open(server.address(), "");
    let skip = |pool: &Pool| pool.query(SELECT, ()).map(drop);
    let calls: [fn(&Pool) -> Result<()>; 3] = [
        skip,
        |pool| all(pool).map(drop),
        |pool| insert(pool).map(drop),
    ];
    for call in calls {
        server.act(Ask::Run, Act::Flood(message(b'2', b""), row(&[&[0; 8]])));
        let begin = Instant::now();
        let result = call(&pool.within(within));
        assert!(begin.elapsed() < within + GRACE, "{:?}", begin.elapsed());
        if let Err(error) = result {
            assert_eq!(
                (error.kind(), error.outcome()),
                (ErrorKind::Timeout, Outcome::Unknown)
            );
        }
        assert_eq!(server.forget(), 0);
        assert_pool_works(&server, &pool);
    }
    assert_pool_works(&server, &pool);
}

#[test]
fn timed_a_flooded_idle_connection_is_closed() {
    let server = FakePostgres::start();
    let pool = open(server.address(), "");
    let notice = failed(b'N', "NOTICE", &[b'x'; 1000]);
    server.act(Ask::Run, Act::Flood(ran(None), notice));
    assert_eq!(insert(&pool.within(SOON)).unwrap(), 1);
    let begin = Instant::now();
    let _ = insert(&pool.within(Duration::from_millis(400)));
    assert!(begin.elapsed() < Duration::from_millis(400) + GRACE);
    drop(pool);
    assert!(begin.elapsed() < SOON);
}

#[test]
fn timed_a_server_that_floods_a_cancel_request_delays_no_call() {
    let server = FakePostgres::start();
    let pool = open(server.address(), "");
    assert_pool_works(&server, &pool);
    server.act(Ask::Run, Act::Send(vec![]));
    server.act(Ask::Cancel, Act::Flood(vec![], vec![b'x'; 1000]));
    let begin = Instant::now();
    let error = insert(&pool.within(SHORT)).unwrap_err();
    assert!(begin.elapsed() < SHORT + GRACE, "{:?}", begin.elapsed());
    assert_eq!(
        (error.kind(), error.outcome()),
        (ErrorKind::Timeout, Outcome::Unknown)
    );
    assert_eq!(server.forget(), 0);
    assert_pool_works(&server, &pool);
}

#[test]
fn a_row_that_does_not_describe_a_type_is_an_error() {
    let server = FakePostgres::start();
    let pool = open(server.address(), "&statement_cache=0");
    // The statement is not worth preparing, so its columns are described with its response.
    let mut batch = Batch::new();
    batch.queue("SHOW setting", ()).unwrap();
    let run = [
        message(b'1', b""),
        message(b'2', b""),
        message(b't', &[0, 0]),
        columns(&[70_000]),
        row(&[b"x"]),
        complete("SELECT 1"),
        ready(b"I"),
    ];
    for (types, values) in [
        (&[][..], &[][..]),
        (&[25], &[&b"name"[..]]),
        (&[25, 25, 25, 25], &[b"\xff\xfe", b"e", b"0", b"0"]),
        (&[25, 25, 25, 25], &[b"name", b"d", b"0"]),
    ] {
        let found = [
            columns(types),
            row(values),
            complete("SELECT 1"),
            ready(b"I"),
        ];
        server.act(Ask::Text, Act::Send(run.concat()));
        server.act(Ask::Simple, Act::Send(found.concat()));
        let limited = pool.within(SOON);
        let mut results = limited.send_batch(&batch).unwrap();
        let error = results.query_row::<(String,)>().unwrap_err();
        println!("{error}");
        assert_eq!(error.outcome(), Outcome::Unknown, "{error}");
        drop(results);
        assert_eq!(server.forget(), 0);
        assert_pool_works(&server, &pool);
    }
}

#[test]
fn an_endless_chain_of_types_is_read_as_text() {
    const TYPES: u32 = 1000;
    let server = FakePostgres::start();
    let pool = open(server.address(), "");
    // A domain over a domain, and an array of arrays.
    for (which, said, expected) in [(3, "x", "x"), (4, "{x}", r#"["x"]"#)] {
        let described = [
            message(b'1', b""),
            message(b't', &[0, 0]),
            columns(&[70_000]),
            ready(b"I"),
        ];
        server.act(Ask::Prepare, Act::Send(described.concat()));
        for oid in 70_001..=70_000 + TYPES {
            let mut values = [&b"name"[..], b"public", b"d", b"0", b"0", b","].map(<[u8]>::to_vec);
            values[which] = oid.to_string().into_bytes();
            let values: Vec<&[u8]> = values.iter().map(Vec::as_slice).collect();
            let found = [
                columns(&[25; 6]),
                row(&values),
                complete("SELECT 1"),
                ready(b"I"),
            ];
            server.act(Ask::Simple, Act::Send(found.concat()));
        }
        pool.reset();
        let limited = pool.within(SOON);
        let mut connection = limited.acquire().unwrap();
        connection.prepare(SELECT).unwrap();
        let looked_up = TYPES as usize - server.forget();
        assert!((1..100).contains(&looked_up), "{looked_up}");
        let run = [
            message(b'2', b""),
            row(&[said.as_bytes()]),
            complete("SELECT 1"),
            ready(b"I"),
        ];
        server.act(Ask::Run, Act::Send(run.concat()));
        let text: String = connection.query_row(SELECT, ()).unwrap();
        assert_eq!(text, expected);
        drop(connection);
        pool.reset();
        assert_pool_works(&server, &pool);
    }
}

#[test]
fn timed_a_malformed_scram_proof_is_refused() {
    let server = FakePostgres::start();
    let pool = open(server.address(), "");
    let offered = authentication(10, b"SCRAM-SHA-256\0\0");
    let first: [&[u8]; 12] = [
        b"",
        b"r=",
        b"r=other,s=c2FsdA==,i=4096",
        b"s=c2FsdA==,i=4096",
        b"r=%,s=c2FsdA==",
        b"r=%,s=c2FsdA==,i=",
        b"r=%,s=c2FsdA==,i=-1",
        b"r=%,s=c2FsdA==,i=1000000000",
        b"r=%,s=c2FsdA==,i=4294967296",
        b"r=%,s=!!,i=4096",
        b"e=other-error",
        b"\xff\xfe",
    ];
    let refused = |acts: Vec<Act>, what: &str| {
        server.act(Ask::Start, Act::Send(offered.clone()));
        for act in acts {
            server.act(Ask::Password, act);
        }
        let begin = Instant::now();
        let fresh = open(server.address(), "");
        let error = insert(&fresh.within(SOON)).unwrap_err();
        println!("{what}: {error}");
        assert!(begin.elapsed() < SOON, "{what}");
        assert_eq!(error.outcome(), Outcome::NotSent, "{what}: {error}");
        assert!(!error.to_string().contains("secret"));
        assert_eq!(server.forget(), 0, "{what}: all was asked for");
        error
    };
    for first in first {
        let what = String::from_utf8_lossy(first);
        refused(vec![Act::Scram(first.to_vec())], &what);
    }
    // The server's proof is wrong or missing: it does not know the password.
    let good = Act::Scram(b"r=%x,s=c2FsdA==,i=4096".to_vec());
    let begun = || start();
    for end in [
        [
            authentication(12, b"v=AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="),
            begun(),
        ]
        .concat(),
        [authentication(12, b"v="), begun()].concat(),
        [authentication(12, b"v=!"), begun()].concat(),
        [authentication(12, b""), begun()].concat(),
        [authentication(12, b"e=invalid-proof"), begun()].concat(),
        [authentication(11, b"r=x"), begun()].concat(),
        begun(),
    ] {
        let what = String::from_utf8_lossy(&end).into_owned();
        refused(vec![good.clone(), Act::Send(end)], &what);
    }
    for offered in [
        &b""[..],
        b"\0",
        b"SCRAM-SHA-256",
        b"SCRAM-SHA-256-PLUS\0\0",
        b"OTHER\0\0",
    ] {
        server.act(Ask::Start, Act::Send(authentication(10, offered)));
        let error = insert(&open(server.address(), "").within(SOON)).unwrap_err();
        assert_eq!(error.outcome(), Outcome::NotSent, "{error}");
    }
    assert_pool_works(&server, &pool);
}

/// Tests servers that respond to a request for TLS with something other than TLS.
#[test]
fn timed_a_server_without_tls_is_refused() {
    let hello = b"S\x15\x03\x03\0\x02\x02\x28";
    let stuffed = [b"S", &start()[..]].concat();
    let refusal = [b"E\0\0\0", &failed(b'E', "FATAL", b"no")[..]].concat();
    let answers: [(&[u8], &str); 8] = [
        (b"N", "does not support tls"),
        (&refusal, "does not understand a request for tls"),
        (
            b"HTTP/1.1 400 Bad Request\r\n",
            "does not understand a request for tls",
        ),
        (b"\0", "does not understand a request for tls"),
        (&stuffed, ""),
        (hello, ""),
        (b"", "closed"),
        (b"S", ""),
    ];
    for (answer, text) in answers {
        for mode in ["require", "verify-full&sslrootcert=system"] {
            let script = vec![
                Step::Startup,
                Step::Send(answer.to_vec()),
                Step::Pause(SHORT),
                Step::Close,
            ];
            let server = ScriptedServer::start(vec![script]);
            let pool = open(server.address(), &format!("&sslmode={mode}"));
            let begin = Instant::now();
            let error = insert(&pool.within(SOON)).unwrap_err();
            println!("{:?}: {error}", String::from_utf8_lossy(answer));
            assert!(begin.elapsed() < SOON, "{error}");
            assert_eq!(error.outcome(), Outcome::NotSent, "{error}");
            assert!(
                matches!(error.kind(), ErrorKind::Tls | ErrorKind::Connect),
                "{error}"
            );
            assert!(error.to_string().contains(text), "{error}");
            // Only the request for TLS and the start of TLS were sent in clear text.
            let sent = server.received(0);
            assert_eq!(&sent[..8], b"\0\0\0\x08\x04\xd2\x16\x2f");
            assert!(!sent.windows(6).any(|part| part == b"secret"));
        }
    }
}

/// The request for TLS, and the start of a startup message after its length.
const SSL_REQUEST: [u8; 8] = *b"\0\0\0\x08\x04\xd2\x16\x2f";
const START_UP: [u8; 4] = *b"\0\x03\0\0";

/// Returns the error of a server that does not admit this kind of connection.
fn tls_required_error() -> Vec<u8> {
    let fields = b"SFATAL\0VFATAL\0C28000\0Mthis server requires the client to use ssl\0\0";
    message(b'E', fields)
}

/// Returns for each connection whether it began with the request for TLS. Checks that none of them sent the password.
fn asked_for_tls(server: &ScriptedServer) -> Vec<bool> {
    let connections = 0..server.connections();
    connections
        .map(|index| {
            let sent = server.received(index);
            assert!(!sent.windows(6).any(|part| part == b"secret"));
            let asked = sent.starts_with(&SSL_REQUEST);
            assert!(asked || sent.get(4..8) == Some(&START_UP), "{sent:?}");
            asked
        })
        .collect()
}

/// With `prefer`, the driver uses plain text if the server has no TLS, and never after a failed handshake.
/// With `allow`, it tries plain text first.
#[test]
fn a_server_that_chooses_tls_gets_at_most_two_connections() {
    let answer = |steps: &[Step], bytes: &[u8]| {
        let end = [Step::Send(bytes.to_vec()), Step::Pause(SHORT), Step::Close];
        [steps, &end].concat()
    };
    let asked = [Step::Startup];
    let open_for_plain = vec![Step::Startup, Step::Send(start()), Step::Hang];
    let refuse_tls_then_plain = |bytes: &[u8]| {
        let begin = vec![Step::Startup, Step::Send(bytes.to_vec())];
        [begin, open_for_plain.clone()].concat()
    };
    for (mode, scripts, expected) in [
        ("prefer", vec![refuse_tls_then_plain(b"N")], &[true][..]),
        ("allow", vec![open_for_plain.clone()], &[false]),
    ] {
        let server = ScriptedServer::start(scripts);
        let pool = open(server.address(), &format!("&sslmode={mode}"));
        drop(pool.within(SOON).acquire().unwrap());
        assert_eq!(asked_for_tls(&server), expected, "{mode}");
    }
    let salt = authentication(5, b"salt");
    for (mode, scripts, text, expected) in [
        // A response that does not fit the request, or none at all.
        (
            "prefer",
            answer(&asked, b"E\0\0\0"),
            "does not understand a request for tls",
            &[true][..],
        ),
        (
            "prefer",
            answer(&asked, b"HTTP/1.1"),
            "does not understand a request for tls",
            &[true],
        ),
        ("prefer", answer(&asked, b""), "closed", &[true]),
        // The handshake fails.
        (
            "prefer",
            answer(&asked, b"S"),
            "plain text is not tried",
            &[true],
        ),
        (
            "prefer",
            answer(&asked, b"S\x15\x03\x03\0\x02\x02\x46"),
            "plain text is not tried",
            &[true],
        ),
        (
            "prefer",
            answer(&asked, &[b"S", &start()[..]].concat()),
            "plain text is not tried",
            &[true],
        ),
        (
            "prefer",
            vec![Step::Startup, Step::Send(b"S".to_vec()), Step::Reset],
            "plain text is not tried",
            &[true],
        ),
        // The server shares no algorithm with the driver.
        (
            "prefer",
            answer(&asked, b"S\x15\x03\x03\0\x02\x02\x28"),
            "plain text is not tried",
            &[true],
        ),
        // Plain text was the only way left.
        (
            "prefer",
            [
                refuse_tls_then_plain(b"N")[..3].to_vec(),
                answer(&[], &tls_required_error()),
            ]
            .concat(),
            "to use ssl",
            &[true],
        ),
        // Another refusal, and a refusal after the user has begun to authenticate.
        (
            "allow",
            answer(&asked, &failed(b'E', "FATAL", b"no")),
            "no",
            &[false],
        ),
        (
            "allow",
            answer(
                &[Step::Startup, Step::Send(salt), Step::Messages(1)],
                &tls_required_error(),
            ),
            "to use ssl",
            &[false],
        ),
        (
            "allow",
            answer(
                &asked,
                &[authentication(0, b""), tls_required_error()].concat(),
            ),
            "to use ssl",
            &[false],
        ),
    ] {
        let server = ScriptedServer::start(vec![scripts]);
        let pool = open(server.address(), &format!("&sslmode={mode}"));
        let error = insert(&pool.within(SOON)).unwrap_err();
        println!("{mode}: {error}");
        assert_eq!(error.outcome(), Outcome::NotSent, "{error}");
        assert!(error.to_string().contains(text), "{error}");
        assert_eq!(asked_for_tls(&server), expected, "{mode}: {error}");
    }
}

#[test]
fn without_sslmode_plain_text_is_used_only_if_the_server_says_that_it_has_no_tls() {
    for answer in [&b"S\x15\x03\x03\0\x02\x02\x28"[..], &start()] {
        let server = ScriptedServer::start(vec![
            vec![Step::Startup, Step::Send(answer.to_vec()), Step::Hang],
            vec![Step::Startup, Step::Send(start()), Step::Hang],
        ]);
        let url = format!("postgres://u@{}/d?topology=off", server.address());
        let error = Pool::open(&url)
            .unwrap()
            .within(SOON)
            .acquire()
            .unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Tls, "{error}");
        assert_eq!(asked_for_tls(&server), [true]);
    }
}

/// Both attempts share the deadline of the call.
#[test]
fn timed_an_alternative_shares_the_deadline() {
    let refused = |answer: &[u8]| vec![Step::Startup, Step::Send(answer.to_vec()), Step::Close];
    let half = Duration::from_millis(200);
    let late = |answer: &[u8]| {
        let begin = vec![Step::Startup, Step::Pause(half)];
        [begin, vec![Step::Send(answer.to_vec()), Step::Close]].concat()
    };
    let hang = vec![Step::Startup, Step::Hang];
    let in_handshake = vec![Step::Startup, Step::Send(b"S".to_vec()), Step::Hang];
    for (mode, scripts, connections) in [
        ("prefer", vec![in_handshake.clone()], 1),
        ("allow", vec![late(&tls_required_error()), hang], 2),
        (
            "allow",
            vec![refused(&tls_required_error()), in_handshake],
            2,
        ),
    ] {
        let server = ScriptedServer::start(scripts);
        let pool = open(server.address(), &format!("&sslmode={mode}"));
        let begin = Instant::now();
        let error = insert(&pool.within(2 * half)).unwrap_err();
        let took = begin.elapsed();
        println!("{mode}: {took:?}: {error}");
        assert!((2 * half..2 * half + GRACE).contains(&took), "{took:?}");
        assert!(error.is_retryable(), "{error}");
        assert_eq!(server.connections(), connections, "{mode}: {error}");
    }
}
