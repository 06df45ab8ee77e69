use super::*;
use crate::embedded::app::answers::State;

fn list(text: &str) -> InitialCluster {
    InitialCluster::new(&text.split(',').map(str::to_owned).collect::<Vec<_>>()).unwrap()
}

#[test]
fn a_list_is_the_same_in_any_order_and_spelling() {
    let nodes = [
        ["db-0.db:9001", "DB-0.db.:9001"],
        ["[::1]:9001", "[0:0:0:0:0:0:0:1]:9001"],
        ["10.0.0.1:9001", "10.0.0.1:9001"],
    ];
    let seats = |list: &InitialCluster| {
        nodes.map(|spellings| list.seat(list.place_of(spellings[1]).unwrap()))
    };
    let expected = seats(&list("db-0.db:9001,[::1]:9001,10.0.0.1:9001"));
    for seed in 0..200 {
        let mut random = fastrand::Rng::with_seed(seed);
        let twice = nodes[random.usize(..3)];
        let given = nodes.iter().chain([&twice]);
        let mut given: Vec<_> = given.map(|node| node[random.usize(..2)]).collect();
        random.shuffle(&mut given);
        assert_eq!(seats(&list(&given.join(","))), expected, "seed {seed}");
    }
    let longer = seats(&list("db-0.db:9001,[::1]:9001,10.0.0.1:9001,z:1"));
    assert!(longer.iter().all(|seat| !expected.contains(seat)));
    // The test vector of FNV-1a.
    assert_eq!(digest("foobar"), 0xbf9c_f968);
}

#[derive(Clone, Copy, Default)]
struct Disk {
    id: u64,
    promise: Option<u32>,
    has_founded: bool,
}

/// Four machines, two of which take themselves for the first node. Answers are late, lost, or those of a wrong machine,
/// and all disks but one are lost again and again.
#[test]
fn no_second_cluster_is_founded_while_one_other_node_has_its_disk() {
    const PLACES: [usize; 4] = [0, 1, 2, 0];
    let (list, mut founded) = (list("a:1,b:1,c:1"), 0);
    for seed in 0..100 {
        let mut random = fastrand::Rng::with_seed(seed);
        let new = |id| Disk {
            id,
            ..Disk::default()
        };
        let mut disks = [(); 4].map(|()| new(random.u64(..)));
        let (kept, mut foundings) = (random.usize(1..3), 0);
        let mut shown: [Vec<u64>; 4] = Default::default();
        for _ in 0..300 {
            let machine = random.usize(..4);
            if machine != kept && random.u8(..12) == 0 {
                disks[machine] = new(random.u64(..));
            }
            let (disk, place) = (&mut disks[machine], PLACES[machine]);
            if disk.has_founded {
                continue;
            }
            let own = list.sign(place, disk.id, disk.promise);
            shown[machine].push(own.weight());
            let answers = [0, 1, 2].map(|asked| {
                let from = match random.u8(..8) {
                    _ if asked == place => machine,
                    0 => random.usize(..4),
                    _ => asked,
                };
                let mut past = shown[from].iter().rev();
                let weight = past.nth(random.usize(..5).saturating_sub(3));
                let state = weight.map(|&weight| State {
                    leader: None,
                    members: Vec::new(),
                    weight,
                });
                Answer {
                    address: String::new(),
                    state: state.ok_or_else(|| Error::new(ErrorKind::Connect, "down")),
                }
            });
            match list.decide(place, own, &answers) {
                Move::Wait(_) => {}
                Move::Promise(ballot) => disk.promise = Some(ballot),
                Move::Found => (disk.has_founded, foundings) = (true, foundings + 1),
            }
        }
        assert!(foundings <= 1, "seed {seed}");
        founded += foundings;
    }
    assert!(founded > 15, "only {founded} clusters were founded");
}
