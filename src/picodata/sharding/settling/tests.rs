use super::*;
use crate::topology::InstanceState;

const S: Duration = Duration::from_secs(1);
const NAMES: [&str; 3] = ["a", "b", "c"];
const STAYS: Share = Share {
    weight: Some(1.0),
    is_joining: false,
    stays: true,
};

/// The state of a tier. Each list has one entry for each replicaset.
#[derive(Clone)]
struct Tier {
    map: Vec<u64>,
    replicasets: Vec<Share>,
    /// At rest and moving; empty before 26.2.
    stored: Vec<(u64, u64)>,
    is_complete: bool,
}

fn tier(map: &[u64]) -> Tier {
    Tier {
        map: map.to_vec(),
        replicasets: vec![STAYS; map.len()],
        stored: map.iter().map(|count| (*count, 0)).collect(),
        is_complete: true,
    }
}

fn map_of(shares: &[u64]) -> BucketMap {
    let mut last = 0;
    let owners = shares.iter().zip(NAMES).filter(|(count, _)| **count > 0);
    let ranges = owners.map(|(count, name)| {
        let first = last + 1;
        last += count;
        format!(r#"{{"bucket_id_start":{first},"bucket_id_end":{last},"current_replicaset_uuid":"{name}"}}"#)
    });
    BucketMap::parse(&format!("[{}]", Vec::from_iter(ranges).join(","))).unwrap()
}

fn survey(settling: &mut Settling, tier: &Tier, now: Instant) -> Verdict {
    let answer = |(index, name): (usize, &&str)| {
        settling.see(Some(&map_of(&tier.map)), now);
        let mut master = Instance::new(name, name, InstanceState::Online);
        (master.replicaset, master.is_master) = ((*name).into(), true);
        let stored = tier.stored.get(index);
        (
            master,
            stored.map(|&(at_rest, moving)| Stored { at_rest, moving }),
        )
    };
    let survey = Survey {
        began: now,
        answers: NAMES[..tier.map.len()]
            .iter()
            .enumerate()
            .map(answer)
            .collect(),
        is_complete: tier.is_complete,
    };
    let names = NAMES.into_iter().map(Arc::from);
    settling.conclude(
        names.zip(tier.replicasets.clone()).collect(),
        &survey,
        15 * S,
        now,
    )
}

/// Returns after how many seconds a tier counts as settled, in a pool that has known one replicaset for an hour.
fn settles_after(changed: &Tier) -> Option<u32> {
    let start = Instant::now();
    let mut settling = Settling::new(start);
    survey(&mut settling, &tier(&[3000]), start);
    assert_eq!(
        survey(&mut settling, &tier(&[3000]), start + 3600 * S),
        Verdict::Settled
    );
    (0..300).find(|after| {
        survey(&mut settling, changed, start + (3601 + after) * S) == Verdict::Settled
    })
}

#[test]
fn time_stands_in_only_for_what_cannot_be_known() {
    type Edit = fn(&mut Tier);
    type State = (&'static [u64], Edit, [Option<u32>; 4]);
    let old: Edit = |tier| tier.stored.clear();
    let unweighted: Edit = |tier| {
        tier.replicasets
            .iter_mut()
            .for_each(|one| one.weight = None)
    };
    let partial: Edit = |tier| tier.is_complete = false;
    let states: [State; 11] = [
        // With all evidence; before 26.2; without the weights; without some instances.
        (
            &[1500, 1500],
            |_| {},
            [Some(1), Some(15), Some(1), Some(15)],
        ),
        (
            &[1000, 1005, 995],
            |_| {},
            [Some(1), Some(15), Some(1), Some(15)],
        ),
        (&[3000, 0], |_| {}, [None, Some(60), Some(60), None]),
        (&[1520, 1480], |_| {}, [None, Some(60), Some(60), None]),
        (
            &[2000, 1000],
            |tier| tier.replicasets[0].weight = Some(2.0),
            [Some(1), Some(15), Some(60), Some(15)],
        ),
        // A replicaset that is not complete has no weight.
        (
            &[3000, 0],
            |tier| tier.replicasets[1].weight = Some(0.0),
            [Some(1), Some(15), Some(60), Some(15)],
        ),
        (
            &[3000, 0],
            |tier| tier.replicasets[1].is_joining = true,
            [None; 4],
        ),
        // A replica joins.
        (
            &[1500, 1500],
            |tier| tier.replicasets[1].is_joining = true,
            [Some(1), Some(15), Some(1), Some(15)],
        ),
        (
            &[1500, 1500],
            |tier| tier.replicasets[1].stays = false,
            [None; 4],
        ),
        (
            &[1500, 1500],
            |tier| tier.stored[0].1 = 1,
            [None, Some(15), None, None],
        ),
        (
            &[1505, 1495],
            |tier| tier.stored = vec![(1500, 0); 2],
            [None, Some(15), None, None],
        ),
    ];
    for (number, (map, edit, expected)) in states.into_iter().enumerate() {
        let found = [(|_| {}) as Edit, old, unweighted, partial].map(|limit| {
            let mut changed = tier(map);
            edit(&mut changed);
            limit(&mut changed);
            settles_after(&changed)
        });
        assert_eq!(found, expected, "state {number}");
    }
}

#[test]
fn a_verdict_from_before_a_call_does_not_count_for_it() {
    let start = Instant::now();
    let mut settling = Settling::new(start);
    survey(&mut settling, &tier(&[3000]), start);
    survey(&mut settling, &tier(&[3000]), start + S);
    assert_eq!(settling.verdict(start + S), Verdict::Settled);
    assert_eq!(settling.verdict(start + 2 * S), Verdict::NOT_AGREED);
    // One instance has learned of a move.
    settling.see(Some(&map_of(&[2999, 1])), start + 2 * S);
    assert_eq!(settling.verdict(start), Verdict::NOT_AGREED);
}
