//! The choice of instances by role and tier, statements that are not forwarded, and what `quorate check` says of instances.

use std::collections::BTreeSet;
use std::process::Command;
use std::time::Duration;

use crate::common::picodata::{FEW, Fault, PicodataCluster, USER};
use crate::common::wait_for;
use quorate::{ErrorKind, Outcome, Pool};

fn two_replicasets() -> PicodataCluster {
    PicodataCluster::builder()
        .instances(4)
        .replication_factor(2)
        .tier("cold", 1, 30)
        .start()
}

fn used(pool: &Pool) -> quorate::Result<Vec<String>> {
    let name =
        |_| pool.query_row::<(String,)>("SELECT pico_instance_name(pico_instance_uuid())", ());
    let names: BTreeSet<_> = (0..10).map(name).collect::<quorate::Result<_>>()?;
    Ok(names.into_iter().map(|(name,)| name).collect())
}

#[test]
fn an_unknown_role_is_no_role_until_the_advice_is_followed() {
    for (role, names) in [
        ("master", ["default_1_1", "default_2_1"]),
        ("replica", ["default_1_2", "default_2_2"]),
    ] {
        let cluster = two_replicasets();
        let url = cluster.url(0).replace(USER, FEW);
        let pool = Pool::open(&format!("{url}?role={role}&topology_interval=20ms")).unwrap();
        let error = used(&pool).unwrap_err();
        assert!(
            error.kind() == ErrorKind::Config && !error.is_retryable(),
            "{error}"
        );
        assert!(pool.instances().iter().all(|one| one.role().is_none()));
        let (_, grant) = error.message().split_once("run: ").unwrap();
        Pool::open(&cluster.url(0))
            .unwrap()
            .exec(grant, ())
            .unwrap();
        assert_eq!(
            wait_for("the roles", Duration::from_secs(30), || used(&pool).ok()),
            names
        );
    }
}

#[test]
fn a_forbidden_tier_gets_no_calls_although_it_is_the_seed() {
    let cluster = two_replicasets();
    let url = cluster.url(cluster.join_tier("cold"));
    let open = |options| Pool::open(&format!("{url}?{options}"));
    assert_eq!(
        used(&open("forbidden_tiers=default").unwrap()).unwrap(),
        ["cold_1_1"]
    );
    let pool = open("forbidden_tiers=cold,other&role=master").unwrap();
    assert_eq!(used(&pool).unwrap(), ["default_1_1", "default_2_1"]);
    assert_eq!(
        open("forbidden_tiers=cold&tier=cold").unwrap_err().kind(),
        ErrorKind::Config
    );
}

#[test]
fn a_statement_that_is_not_forwarded_goes_to_each_master_once() {
    let cluster = two_replicasets();
    let pool = Pool::open(&cluster.url(0)).unwrap();
    let refuse = |index, text: &str| {
        let error = "sbroad: invalid option: cannot satisfy \"forward = off\": buckets are not present on the current node, \
                     try using \"forward = ro_to_rw\" instead";
        cluster.inject(index, text, Fault::Refuse("XX000", error.into()), 100);
    };
    [0, 1, 3]
        .into_iter()
        .for_each(|index| refuse(index, "pico_instance_name"));
    assert_eq!(used(&pool).unwrap(), ["default_2_1"]);
    (0..4).for_each(|index| refuse(index, "SELECT 7"));
    let error = pool.exec("SELECT 7", ()).unwrap_err();
    assert_eq!(
        (error.kind(), error.outcome()),
        (ErrorKind::Database, Outcome::Rejected)
    );
    let runs = |index| {
        cluster
            .counters(index)
            .runs
            .get("SELECT 7")
            .copied()
            .unwrap_or(0)
    };
    assert!((runs(0), runs(2)) == (1, 1) && runs(1) + runs(3) <= 1);
}

#[test]
fn the_check_reports_the_health_of_each_instance_and_unknown_roles() {
    let cluster = two_replicasets();
    let check = |url: String| {
        let output = Command::new(env!("CARGO_BIN_EXE_quorate"))
            .args(["check", &url])
            .output()
            .unwrap();
        (
            output.status.success(),
            String::from_utf8(output.stdout).unwrap(),
        )
    };
    let (is_fine, text) = check(format!("{}?role=master", cluster.url(0)));
    assert!(
        is_fine && text.ends_with("no problems, no warnings\n"),
        "{text}"
    );
    cluster.report_issue(1, "degraded", "resharding in progress");
    cluster.report_issue(2, "broken", "no Raft leader known");
    let (is_fine, text) = check(cluster.url(0).replace(USER, FEW));
    assert!(!is_fine && text.contains("1 problem, "), "{text}");
    for part in [
        "degraded: resharding in progress",
        "broken: no Raft leader known",
        "role unknown",
        "_pico_replicaset",
    ] {
        assert!(text.contains(part), "{text}");
    }
}
