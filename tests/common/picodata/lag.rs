//! Instances that have not applied the last writes to global tables.

use super::PicodataCluster;
use super::plan::{Action, Plan};
use super::sql::quote;
use super::world::World;

/// What an instance has applied.
pub struct Lag {
    index: u64,
    /// How often it still tells that index, before it catches up. With `usize::MAX`, no barrier helps either.
    questions: usize,
    /// The global tables that it has an old copy of.
    tables: Vec<String>,
}

fn copy(node: usize, table: &str) -> String {
    quote(&format!("{table} of {node}"))
}

impl PicodataCluster {
    /// Makes an instance keep the rows of the global tables as they are. It catches up when it has told its index so many
    /// times, at a SET, or when it writes to such a table.
    pub fn lag(&self, index: usize, questions: usize) {
        self.server.call(move |world| {
            let tables = world.engine.global_tables();
            for table in &tables {
                let (copy, table) = (copy(index, table), quote(table));
                world
                    .engine
                    .write(&format!("DROP TABLE IF EXISTS {copy}"), &[]);
                world.engine.write(
                    &format!("CREATE TABLE {copy} AS SELECT * FROM {table}"),
                    &[],
                );
            }
            world.nodes[index].lag = Some(Lag {
                index: world.raft_index,
                questions,
                tables,
            });
        });
    }
}

impl World {
    /// Prepares for a statement of an instance. Returns the tables that are hidden behind old copies until
    /// [`World::show`] is called.
    pub fn hide(&mut self, node: usize, plan: &Plan) -> Vec<String> {
        let is_global_write = matches!(plan.action, Action::Change(..)) && plan.tier.is_none();
        self.raft_index +=
            u64::from(is_global_write) + std::mem::take(&mut self.engine.facts().changes).min(1);
        let has_waited = is_global_write || matches!(plan.action, Action::Tag("SET"));
        let is_asked = plan.query.contains("appliedIndex");
        let own = &mut self.nodes[node].lag;
        own.take_if(|lag| {
            has_waited && lag.questions != usize::MAX || is_asked && lag.questions == 0
        });
        if let Some(lag) = own
            .as_mut()
            .filter(|lag| is_asked && lag.questions != usize::MAX)
        {
            lag.questions -= 1;
        }
        self.engine.facts().applied = own.as_ref().map_or(self.raft_index, |lag| lag.index);
        // The master of the first replicaset has all rows, and joins them with its own copies.
        let reader = if plan.tier.is_some() {
            self.catalog.replicasets[0].master
        } else {
            node
        };
        let lag = self.nodes[reader].lag.as_ref().filter(|_| !is_global_write);
        let hidden = lag.map(|lag| lag.tables.clone()).unwrap_or_default();
        for table in &hidden {
            let sql = format!(
                "CREATE TEMP VIEW {} AS SELECT * FROM {}",
                quote(table),
                copy(reader, table)
            );
            self.engine.write(&sql, &[]);
        }
        hidden
    }

    pub fn show(&self, hidden: &[String]) {
        for table in hidden {
            self.engine
                .write(&format!("DROP VIEW temp.{}", quote(table)), &[]);
        }
    }
}
