//! The stand-in for a Picodata cluster (tests/common/picodata) as a program, for the tests of the bindings.
//!
//!     standin COUNT [FACTOR [26 | 26.2 [TIER=BUCKETS…]]]
//!
//! Starts COUNT instances, FACTOR in each replicaset or else one, as Picodata 25, 26.1 or 26.2, and one instance of each
//! further tier. Prints `ready` and the connection string. Then runs the commands that bindings/testing/cluster.py describes, until standard input ends.
//! `obey` has a few more, for tests/harmless and the tests of Go.

use std::io::BufRead;

use quorate_testing::picodata::{Fault, PASSWORD, PicodataCluster, Release, SWITCHOVER, USER};

fn main() {
    let number = |at| std::env::args().nth(at).and_then(|word| word.parse().ok());
    let tiers = std::env::args().skip(4).map(|tier| {
        let (name, buckets) = tier.split_once('=').expect("TIER=BUCKETS");
        (
            name.to_owned(),
            buckets.parse().expect("a number of buckets"),
        )
    });
    let tiers: Vec<(String, u64)> = tiers.collect();
    let cluster = (tiers.iter())
        .fold(PicodataCluster::builder(), |builder, (name, buckets)| {
            builder.tier(name, 1, *buckets)
        })
        .instances(number(1).expect("the number of instances"))
        .replication_factor(number(2).unwrap_or(1))
        .release(match std::env::args().nth(3).as_deref() {
            Some("26") => Release::V26,
            Some("26.2") => Release::V26_2,
            _ => Release::V25,
        })
        .start();
    tiers
        .iter()
        .for_each(|(name, _)| _ = cluster.join_tier(name));
    let hosts = cluster.addresses().join(",");
    println!("ready picodata://{USER}:{PASSWORD}@{hosts}/any");
    for line in std::io::stdin().lock().lines() {
        let line = line.expect("commands are text");
        match obey(&cluster, &line) {
            Ok(answer) => println!("ok {answer}"),
            Err(error) => println!("error {error}"),
        }
    }
}

fn obey(cluster: &PicodataCluster, line: &str) -> Result<String, String> {
    let mut words = line.split_whitespace();
    let command = words.next().unwrap_or_default();
    if command == "leader" {
        let leader = cluster.leader().ok_or("nobody leads")?;
        return Ok(leader.to_string());
    }
    if command == "restore" {
        cluster.restore();
        return Ok(String::new());
    }
    if command == "password" {
        cluster.change_password(USER, words.next().ok_or("which password?")?);
        return Ok(String::new());
    }
    let index: usize = words
        .next()
        .and_then(|word| word.parse().ok())
        .filter(|index| *index < cluster.instances().len())
        .ok_or_else(|| format!("which instance? {line:?}"))?;
    match command {
        "kill" => cluster.terminate(index),
        "freeze" => cluster.hang(index),
        "offline" => cluster.offline(index),
        "online" => cluster.online(index),
        "lock-out" => cluster.lock_out(index, true),
        "advertise" => cluster.advertise(index, words.next().ok_or("which address?")?),
        "master" => cluster.change_master(cluster.instance(index).replicaset, index),
        "switching" => {
            let times = words.next().and_then(|word| word.parse().ok());
            let fault = Fault::Refuse("XX000", SWITCHOVER.into());
            let text = words.collect::<Vec<_>>().join(" ");
            cluster.inject(index, &text, fault, times.ok_or("how many refusals?")?);
        }
        "thaw" => cluster.resume(index),
        "restart" => {
            cluster.restart(index);
            cluster.online(index);
        }
        "address" => return Ok(cluster.address(index)),
        other => return Err(format!("unknown command {other:?}")),
    }
    Ok(String::new())
}
