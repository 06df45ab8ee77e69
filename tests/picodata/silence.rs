//! An instance that goes silent while a call waits for it.

use std::io;
use std::net::{Shutdown, TcpStream};
use std::os::fd::OwnedFd;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use crate::common::picodata::USER;
use crate::common::wait_for;
use crate::helpers::{INSERT, ITEM, SOON, comes_to_use, newest, open, url};
use quorate::{Config, ErrorKind, Outcome, Pool};

#[test]
fn a_call_stops_waiting_for_an_instance_that_is_lost_but_not_for_a_busy_one() {
    let lose = |is_unreachable: bool, reason: &str| {
        let cluster = newest(3).start();
        let mut config = Config::parse(&url(USER, &cluster.address(0), "timeout=0")).unwrap();
        // The connections to the instance that is lost, for as long as there is a route to it.
        let route = Arc::new(Mutex::new(Some(Vec::new())));
        let (lost, dialled) = (cluster.address(2), Arc::clone(&route));
        config.set_dial(move |address, _| {
            let stream = TcpStream::connect(address)?;
            if address == lost {
                let mut dialled = dialled.lock().unwrap();
                let dialled = dialled.as_mut().ok_or(io::ErrorKind::HostUnreachable)?;
                dialled.push(stream.try_clone()?);
            }
            Ok(OwnedFd::from(stream))
        });
        let pool = Pool::with_config(config).unwrap();
        pool.exec(ITEM, ()).unwrap();
        let mut connection = wait_for("a connection to the instance", SOON, || {
            Some(pool.acquire().unwrap()).filter(|one| one.node() == cluster.address(2))
        });
        connection.exec(INSERT, [1]).unwrap();
        cluster.hang(2);
        *route.lock().unwrap() = Some(Vec::new());
        let call = thread::spawn(move || connection.exec(INSERT, [2]));
        // An instance that runs a heavy statement is as silent as this one.
        thread::sleep(Duration::from_secs(3));
        assert!(!call.is_finished());
        match is_unreachable {
            true => {
                // The kernel ends a connection whose probes get no answer.
                let streams = route.lock().unwrap().take();
                for stream in streams.unwrap() {
                    let _ = stream.shutdown(Shutdown::Both);
                }
            }
            false => cluster.offline(2),
        }
        wait_for("the call to end", SOON, || call.is_finished().then_some(()));
        let error = call.join().unwrap().unwrap_err();
        let found = (error.kind(), error.outcome());
        assert_eq!(
            found,
            (ErrorKind::Disconnected, Outcome::Unknown),
            "{error}"
        );
        assert!(error.message().contains(reason), "{error}");
        comes_to_use(&cluster, &pool, &[0, 1]);
    };
    thread::scope(|scope| {
        scope.spawn(|| lose(true, "its machine cannot be reached"));
        scope.spawn(|| lose(false, "no longer lists it as online"));
    });
}

#[test]
fn a_query_that_may_be_why_its_instance_is_offline_is_neither_cut_nor_repeated() {
    const COUNT: &str = "SELECT count(*) FROM item";
    let run = |place: &str, dies: bool| {
        let cluster = newest(3).replication_factor(3).start();
        let (mut sql, mut options) = (COUNT.to_owned(), "timeout=0".to_owned());
        match place {
            "statement" => sql += " OPTION (sql_vdbe_opcode_max = 0)",
            "session" => options += "&options=sql_vdbe_opcode_max%3D0",
            _ => cluster.set_opcode_max(0),
        }
        let (pool, warnings) = open(&url(USER, &cluster.address(0), &options));
        pool.exec(ITEM, ()).unwrap();
        let bystander = if place == "statement" {
            COUNT
        } else {
            "SELECT 7"
        };
        let prepared = [sql.as_str(), bystander].map(|sql| {
            let mut connection = wait_for("a connection to the instance", SOON, || {
                Some(pool.acquire().unwrap()).filter(|one| one.node() == cluster.address(2))
            });
            connection.exec(sql, ()).unwrap();
            (connection, sql.to_owned())
        });
        cluster.hang(2);
        let [heavy, light] =
            prepared.map(|(mut one, sql)| thread::spawn(move || one.query_row::<i64>(sql, ())));
        cluster.offline(2);
        wait_for("the verdict", SOON, || {
            (light.is_finished() && warnings("does not respond") > 0).then_some(())
        });
        light.join().unwrap().unwrap();
        if dies {
            cluster.kill(2);
            let error = heavy.join().unwrap().unwrap_err();
            assert!(
                error.kind() == ErrorKind::Disconnected && !error.is_retryable(),
                "{error}"
            );
        } else {
            cluster.resume(2);
            assert_eq!(heavy.join().unwrap().unwrap(), 0);
        }
        assert!(
            (0..2).all(|index| !cluster.counters(index).runs.contains_key(&sql)),
            "{place}"
        );
    };
    thread::scope(|scope| {
        for (place, dies) in [
            ("statement", false),
            ("statement", true),
            ("session", false),
            ("cluster", false),
        ] {
            scope.spawn(move || run(place, dies));
        }
    });
}

#[test]
fn a_write_that_has_been_quick_is_not_cut_off() {
    const UPDATE: &str = "UPDATE item SET n = 0 WHERE id < $1";
    let cluster = newest(3).replication_factor(3).start();
    cluster.set_opcode_max(0);
    let (pool, warnings) = open(&url(USER, &cluster.address(0), "timeout=0"));
    pool.exec(ITEM, ()).unwrap();
    let [mut writer, mut bystander] = [(); 2].map(|()| {
        wait_for("a connection to the instance", SOON, || {
            Some(pool.acquire().unwrap()).filter(|one| one.node() == cluster.address(2))
        })
    });
    (0..30).for_each(|id| _ = writer.exec(UPDATE, [id]).unwrap());
    bystander.exec("SELECT 7", ()).unwrap();
    cluster.hang(2);
    let write = thread::spawn(move || writer.exec(UPDATE, [1_000_000]));
    cluster.offline(2);
    bystander.exec("SELECT 7", ()).unwrap();
    wait_for("the verdict", SOON, || {
        (warnings("does not respond") > 0).then_some(())
    });
    cluster.resume(2);
    write.join().unwrap().unwrap();
}

/// Where the limit of steps is lifted, whether the query has run often before, and how its instance fails.
#[test]
fn a_query_is_repeated_unless_it_may_be_heavy() {
    let run = |place: &str, runs: usize, dies: bool| {
        let cluster = newest(3).replication_factor(3).start();
        let (mut sql, mut options) = ("SELECT count(*) FROM item".to_owned(), "timeout=0");
        match place {
            "statement" => sql += " OPTION (sql_vdbe_opcode_max = 0)",
            "session" => options = "timeout=0&options=sql_vdbe_opcode_max%3D0",
            "cluster" => cluster.set_opcode_max(2_000_000),
            _ => {}
        }
        let (pool, _) = open(&url(USER, &cluster.address(0), options));
        pool.exec(ITEM, ()).unwrap();
        let connect = |index| {
            wait_for("a connection to the instance", SOON, || {
                Some(pool.acquire().unwrap()).filter(|one| one.node() == cluster.address(index))
            })
        };
        let (mut other, mut connection) = (connect(0), connect(2));
        connection.prepare(&*sql).unwrap();
        (0..runs).for_each(|_| _ = other.query_row::<i64>(&sql, ()).unwrap());
        cluster.hang(2);
        let call = thread::spawn(move || connection.query_row::<i64>(sql, ()));
        if !dies {
            cluster.offline(2);
        }
        let may_be_heavy = place != "nowhere";
        if dies || may_be_heavy {
            // The time in which the pool would give the instance up, or for which a supervisor lets it compute.
            thread::sleep(Duration::from_secs(if dies { 2 } else { 5 }));
            assert!(!call.is_finished());
            cluster.kill(2);
        }
        wait_for("the call to end", SOON, || call.is_finished().then_some(()));
        let failure = call.join().unwrap().err();
        assert_eq!(
            failure.map(|error| (error.kind(), error.is_retryable())),
            may_be_heavy.then_some((ErrorKind::Disconnected, false)),
            "{place}, {runs} runs, dies: {dies}"
        );
    };
    thread::scope(|scope| {
        for place in ["nowhere", "statement", "session", "cluster"] {
            for (runs, dies) in [(0, false), (0, true), (30, false), (30, true)] {
                scope.spawn(move || run(place, runs, dies));
            }
        }
    });
}
