//! Instances that clients reach, but the other instances do not.

use super::PicodataCluster;
use super::world::World;

const TABLES: [&str; 2] = ["_pico_instance", "_pico_replicaset"];

pub struct CutOff {
    /// The last index of raft's log that it has.
    index: u64,
    /// The raft id of the leader that it still believes in, or 0.
    leader_id: u64,
}

impl PicodataCluster {
    /// Makes an instance keep the topology as it is, and its statements on sharded tables wait. A real one knows no leader after
    /// about ten seconds, and until then `has_noticed` is false.
    pub fn cut_off(&self, index: usize, has_noticed: bool) {
        self.server.call(move |world| {
            for table in TABLES {
                let copy = format!("CREATE TABLE {table}_of_{index} AS SELECT * FROM {table}");
                world.engine.write(&copy, &[]);
            }
            let leader = world.catalog.leader.filter(|_| !has_noticed);
            world.nodes[index].cut_off = Some(CutOff {
                index: world.raft_index,
                leader_id: leader.map_or(0, |leader| world.catalog.instances[leader].raft_id),
            });
            world.raft_index += 1;
        });
    }

    /// Ends [`cut_off`](PicodataCluster::cut_off).
    pub fn reconnect(&self, index: usize) {
        self.server.call(move |world| {
            for table in TABLES {
                (world.engine).write(&format!("DROP TABLE {table}_of_{index}"), &[]);
            }
            world.nodes[index].cut_off = None;
        });
    }
}

impl World {
    /// Like [`World::hide`], for what an instance that is cut off knows of the cluster.
    pub fn hide_topology(&self, node: usize) -> Vec<String> {
        let Some(cut_off) = &self.nodes[node].cut_off else {
            return Vec::new();
        };
        let mut facts = self.engine.facts();
        (facts.applied, facts.leader_id) = (cut_off.index, cut_off.leader_id);
        drop(facts);
        for table in TABLES {
            let view = format!("CREATE TEMP VIEW {table} AS SELECT * FROM {table}_of_{node}");
            self.engine.write(&view, &[]);
        }
        TABLES.map(str::to_owned).into()
    }
}
