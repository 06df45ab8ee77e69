//! An instance that goes silent while a call waits for it.

use std::io;
use std::net::{Shutdown, TcpStream};
use std::os::fd::OwnedFd;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use crate::common::picodata::USER;
use crate::common::wait_for;
use crate::helpers::{INSERT, ITEM, SOON, comes_to_use, newest, url};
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
