use std::time::{Duration, Instant};

use super::*;
use crate::topology::testing::instance;

#[test]
fn states_are_read_and_written_under_the_clusters_names() {
    for name in ["Online", "Offline", "Expelled", "Confused"] {
        assert_eq!(InstanceState::from_name(name).to_string(), name);
    }
    assert_eq!(
        InstanceState::from_name("online"),
        InstanceState::Other("online".into())
    );
}

#[test]
fn an_instance_is_shown_by_name_and_address() {
    assert_eq!(instance(1).to_string(), "default_1_1 at 10.0.0.1:4327");
    let nameless = Instance::new("u", "a:1", InstanceState::Offline);
    assert_eq!(nameless.to_string(), "a:1");
}

fn addresses(snapshot: &Snapshot) -> Vec<(&str, u64)> {
    snapshot
        .instances()
        .iter()
        .map(|instance| (&*instance.address, instance.raft_id))
        .collect()
}

#[test]
fn instances_are_sorted_and_found() {
    let snapshot = Snapshot::new((1..=20).rev().map(instance).collect());
    assert!(snapshot.instances().is_sorted_by_key(|i| &i.uuid));
    for number in 1..=20 {
        let wanted = instance(number);
        assert_eq!(**snapshot.get(&wanted.uuid).unwrap(), wanted);
        assert_eq!(**snapshot.at(&wanted.address).unwrap(), wanted);
    }
    assert!(snapshot.get("").is_none());
    assert!(snapshot.at("10.9.9.9:4327").is_none());
    assert!(snapshot.leader().is_none());
}

#[test]
fn of_an_address_that_appears_twice_the_online_instance_is_kept() {
    let mut gone = instance(9);
    gone.state = InstanceState::Expelled;
    let mut back = instance(1);
    back.address = Arc::clone(&gone.address);
    back.raft_id = 4;
    let other = instance(2);
    let snapshot = Snapshot::new(vec![gone.clone(), other.clone(), back.clone()]);
    assert_eq!(
        addresses(&snapshot),
        [("10.0.0.9:4327", 4), ("10.0.0.2:4327", 2)]
    );
    assert_eq!(**snapshot.at(&gone.address).unwrap(), back);

    // If both are offline, the one that joined last is kept. If both are online, the same one.
    for state in [InstanceState::Offline, InstanceState::Online] {
        let (mut a, mut b) = (gone.clone(), back.clone());
        (a.state, b.state) = (state.clone(), state);
        let snapshot = Snapshot::new(vec![b.clone(), a.clone()]);
        assert_eq!(addresses(&snapshot), [("10.0.0.9:4327", 9)]);
    }
}

#[test]
fn of_a_uuid_that_appears_twice_the_online_row_is_kept() {
    let mut old = instance(1);
    old.state = InstanceState::Offline;
    old.raft_id = 8;
    old.address = "10.0.0.77:4327".into();
    let snapshot = Snapshot::new(vec![old, instance(1)]);
    assert_eq!(addresses(&snapshot), [("10.0.0.1:4327", 1)]);
}

#[test]
fn the_master_of_a_replicaset_is_found() {
    let mut master = instance(1);
    master.is_master = true;
    let mut replica = instance(2);
    replica.replicaset = Arc::clone(&master.replicaset);
    let snapshot = Snapshot::new(vec![replica, master.clone()]);
    assert_eq!(**snapshot.master(&master.replicaset).unwrap(), master);
    assert!(snapshot.master("unknown").is_none());
    assert!(snapshot.master("").is_none());
}

#[test]
fn a_seed_is_recognised_by_other_names_of_this_machine() {
    let at = |own: &str, seed: &str| {
        let mut one = instance(1);
        one.address = own.into();
        let snapshot = Snapshot::new(vec![one, instance(2)]);
        snapshot.at(seed).map(|found| found.raft_id)
    };
    for (own, seed, found) in [
        ("127.0.0.1:4327", "localhost:4327", true),
        ("localhost:4327", "127.0.0.1:4327", true),
        ("[::1]:4327", "localhost:4327", true),
        ("localhost:4327", "[::1]:4327", true),
        ("127.0.0.1:4327", "LOCALHOST:4327", true),
        ("127.0.0.1:4327", "[::ffff:127.0.0.1]:4327", true),
        ("db1.example:4327", "DB1.example:4327", true),
        ("127.0.0.1:4327", "localhost:4328", false),
        ("127.0.0.1:4327", "db1.example:4327", false),
        ("db1.example:4327", "localhost:4327", false),
        ("127.0.0.1:4327", "no address", false),
        ("127.0.0.1:4327", "/run/localhost:4327", false),
    ] {
        assert_eq!(at(own, seed).is_some(), found, "{own} {seed}");
    }
}

#[test]
fn each_kind_of_change_is_reported() {
    let changed = |change: fn(&mut Instance)| {
        let mut is = instance(2);
        change(&mut is);
        let old = Snapshot::new(vec![instance(1), instance(2), instance(3)]);
        let new = Snapshot::new(vec![instance(3), is.clone(), instance(1)]);
        (diff(&old, &new), Arc::new(is))
    };
    let (changes, _) = changed(|_| {});
    assert_eq!(changes, []);
    let (changes, is) = changed(|i| i.address = "b:1".into());
    let from = "10.0.0.2:4327".into();
    assert_eq!(changes, [Change::Moved { instance: is, from }]);
    let (changes, is) = changed(|i| i.state = InstanceState::Offline);
    let from = InstanceState::Online;
    assert_eq!(changes, [Change::State { instance: is, from }]);
    let (changes, is) = changed(|i| i.is_master = true);
    assert_eq!(changes, [Change::Role(is)]);
    let (changes, is) = changed(|i| i.is_leader = true);
    assert_eq!(changes, [Change::Leader(is)]);
    let (changes, is) = changed(|i| i.raft_id = 12);
    assert_eq!(changes, [Change::Rejoined(is)]);
    for change in [
        (|i| i.name = "x".into()) as fn(&mut Instance),
        |i| i.tier = "hot".into(),
        |i| i.replicaset = "r".into(),
        |i| i.version = "26.1.1".into(),
        |i| {
            i.failure_domain.insert("DC".into(), "1".into());
        },
    ] {
        let (changes, is) = changed(change);
        assert_eq!(changes, [Change::Described(is)]);
    }
    let (changes, is) = changed(|i| {
        i.state = InstanceState::Offline;
        i.is_master = true;
    });
    assert_eq!(changes.len(), 2);
    assert!(changes.iter().all(|change| *change.instance() == is));
}

#[test]
fn joined_and_expelled_instances_are_reported() {
    let old = Snapshot::new(vec![instance(2), instance(4)]);
    let new = Snapshot::new(vec![instance(1), instance(4), instance(5)]);
    assert_eq!(
        diff(&old, &new),
        [
            Change::Came(Arc::new(instance(1))),
            Change::Went(Arc::new(instance(2))),
            Change::Came(Arc::new(instance(5))),
        ]
    );
    assert_eq!(diff(&old, &Snapshot::default()).len(), 2);
    assert_eq!(diff(&Snapshot::default(), &Snapshot::default()), []);
}

#[test]
fn only_reports_of_an_online_instance_count() {
    let mut off = instance(1);
    off.state = InstanceState::Offline;
    let (on, off) = (Arc::new(instance(1)), Arc::new(off));
    let state = |instance: &Arc<Instance>, from| Change::State {
        instance: Arc::clone(instance),
        from,
    };
    for (change, vouches) in [
        (Change::Came(Arc::clone(&on)), true),
        (Change::Came(Arc::clone(&off)), false),
        (state(&on, InstanceState::Offline), true),
        (state(&off, InstanceState::Online), false),
        (Change::Rejoined(Arc::clone(&on)), true),
        (Change::Role(Arc::clone(&on)), false),
        (Change::Leader(Arc::clone(&on)), false),
        (Change::Described(Arc::clone(&on)), false),
        (Change::Went(on), false),
    ] {
        assert_eq!(change.vouches(), vouches, "{change:?}");
    }
}

/// Changes one thing in a cluster, given as its instances by uuid.
fn disturb(model: &mut BTreeMap<Arc<str>, Instance>, random: &mut fastrand::Rng, next: &mut u64) {
    let any = random.usize(..model.len().max(1));
    let Some(uuid) = model.keys().nth(any).cloned() else {
        *next += 1;
        let new = instance(*next);
        model.insert(Arc::clone(&new.uuid), new);
        return;
    };
    let Some(one) = model.get_mut(&uuid) else {
        return;
    };
    match random.u8(..8) {
        0 => {
            *next += 1;
            let new = instance(*next);
            model.insert(Arc::clone(&new.uuid), new);
        }
        1 => {
            model.remove(&uuid);
        }
        2 => one.state = InstanceState::Offline,
        3 => one.state = InstanceState::Online,
        4 => one.is_master = !one.is_master,
        5 => one.is_leader = !one.is_leader,
        6 => {
            *next += 1;
            one.address = format!("moved-{next}:4327").into();
        }
        _ => one.raft_id += 1,
    }
}

#[test]
fn ten_thousand_changes_are_applied_one_by_one() {
    let mut random = fastrand::Rng::with_seed(7);
    let (mut model, mut next) = (BTreeMap::new(), 0);
    let mut mirror: BTreeMap<Arc<str>, Arc<Instance>> = BTreeMap::new();
    let mut old = Snapshot::default();
    for round in 0..10_000 {
        disturb(&mut model, &mut random, &mut next);
        let mut shuffled: Vec<_> = model.values().cloned().collect();
        random.shuffle(&mut shuffled);
        let new = Snapshot::new(shuffled);
        assert!(new.instances().iter().map(|i| &**i).eq(model.values()));
        let changes = diff(&old, &new);
        assert!(changes.len() <= 1, "{round}: {changes:?}");
        for change in changes {
            let instance = Arc::clone(change.instance());
            match change {
                Change::Went(_) => mirror.remove(&instance.uuid),
                _ => mirror.insert(Arc::clone(&instance.uuid), instance),
            };
        }
        assert!(mirror.values().eq(new.instances()), "{round}");
        old = new;
    }
    assert!(next > 1000);
}

#[test]
fn a_thousand_instances_are_compared_in_well_under_a_millisecond() {
    let old = Snapshot::new((0..1000).map(instance).collect());
    let mut instances: Vec<_> = (0..1000).map(instance).collect();
    instances[500].state = InstanceState::Offline;
    let new = Snapshot::new(instances);
    // The fastest of many runs, since the machine may be busy with other things.
    let best = (0..100)
        .map(|_| {
            let start = Instant::now();
            assert_eq!(diff(&old, &new).len(), 1);
            start.elapsed()
        })
        .min();
    assert!(best < Some(Duration::from_millis(1)), "{best:?}");
}
