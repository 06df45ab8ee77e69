//! The choice of a role for each node of a cluster. This module does no I/O.
//!
//! The rules are those of go-dqlite's `app`, because its nodes may be in the same cluster. Two apps that follow
//! different rules would change each other's roles forever.

use crate::dqlite::NodeMetadata;
use crate::node_store::{NodeInfo, NodeRole};

/// The least number of nodes for several voters. A smaller cluster has one: two would be no safer, and stop when
/// either does.
const LEAST_NODES: usize = 3;

/// Reports whether a node should become a stand-by although the cluster is too small for roles. Without one, only the
/// single voter has the data.
pub(crate) fn wants_copy(id: u64, nodes: &[NodeInfo]) -> bool {
    let is_own = |node: &NodeInfo| node.id == id && node.role == NodeRole::Spare;
    nodes.len() < LEAST_NODES
        && nodes.iter().any(is_own)
        && nodes.iter().all(|node| node.role != NodeRole::StandBy)
}

/// A node of the cluster.
#[derive(Debug, Clone)]
pub(crate) struct Member {
    pub(crate) info: NodeInfo,
    /// The metadata that the node reports, or `None` if it does not answer.
    pub(crate) metadata: Option<NodeMetadata>,
}

impl Member {
    fn is_online(&self) -> bool {
        self.metadata.is_some()
    }

    fn domain(&self) -> Option<u64> {
        Some(self.metadata?.failure_domain)
    }

    fn weight(&self) -> u64 {
        self.metadata.map_or(u64::MAX, |metadata| metadata.weight)
    }
}

/// A role that one of several nodes should get: the first one that accepts it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RoleChange {
    pub(crate) role: NodeRole,
    /// The candidates in order of preference, at least one.
    pub(crate) candidates: Vec<NodeInfo>,
}

impl RoleChange {
    fn to(role: NodeRole, candidates: Vec<&Member>) -> Option<RoleChange> {
        let candidates: Vec<_> = candidates
            .into_iter()
            .map(|member| member.info.clone())
            .collect();
        (!candidates.is_empty()).then_some(RoleChange { role, candidates })
    }
}

/// A cluster, and the number of voters and stand-bys that it should have.
#[derive(Debug, Clone)]
pub(crate) struct Roles {
    pub(crate) voters: usize,
    pub(crate) standbys: usize,
    pub(crate) members: Vec<Member>,
}

impl Roles {
    /// Returns the role that a node should take after its start.
    pub(crate) fn on_start(&self, id: u64) -> Option<NodeRole> {
        let own = self.members.iter().find(|member| member.info.id == id)?;
        if self.members.len() < LEAST_NODES || own.info.role != NodeRole::Spare {
            return None;
        }
        if self.online(NodeRole::Voter).len() < self.voters {
            Some(NodeRole::Voter)
        } else if self.online(NodeRole::StandBy).len() < self.standbys {
            Some(NodeRole::StandBy)
        } else {
            None
        }
    }

    /// Returns the nodes that should take the role of a node that is about to stop.
    pub(crate) fn on_handover(&self, id: u64) -> Option<RoleChange> {
        let own = self.members.iter().find(|member| member.info.id == id)?;
        let role = own.info.role;
        let mut candidates = match role {
            NodeRole::Voter => self.online(NodeRole::StandBy),
            NodeRole::StandBy => Vec::new(),
            NodeRole::Spare => return None,
        };
        candidates.extend(self.online(NodeRole::Spare));
        let mut peers = self.online(role);
        peers.retain(|peer| peer.info.id != id);
        RoleChange::to(role, by_preference(candidates, &domains(&peers)))
    }

    /// Returns the next change that the leader should make, or `None` if all roles are as they should be.
    pub(crate) fn adjustment(&self, leader: u64) -> Option<RoleChange> {
        let not_leader = |members: Vec<_>| -> Vec<&Member> {
            let others = members.into_iter();
            others
                .filter(|member: &&Member| member.info.id != leader)
                .collect()
        };
        if self.members.len() < LEAST_NODES {
            let mut voters = self.online(NodeRole::Voter);
            voters.extend(self.offline(NodeRole::Voter));
            return RoleChange::to(NodeRole::Spare, not_leader(voters));
        }
        let voters = self.online(NodeRole::Voter);
        let standbys = self.online(NodeRole::StandBy);
        let covered = domains(&voters);
        let mut idle = standbys.clone();
        idle.extend(self.online(NodeRole::Spare));

        // A domain has no voter while another one has several. This adds a voter, and the next round removes one.
        if covered.len() < voters.len() {
            let mut elsewhere = idle.clone();
            elsewhere.retain(|member| !member.domain().is_some_and(|one| covered.contains(&one)));
            if !elsewhere.is_empty() {
                return RoleChange::to(NodeRole::Voter, by_preference(elsewhere, &covered));
            }
        }
        if voters.len() < self.voters {
            return RoleChange::to(NodeRole::Voter, by_preference(idle, &covered));
        }
        if voters.len() > self.voters {
            return RoleChange::to(NodeRole::Spare, not_leader(to_demote(voters)));
        }
        let lost = self.offline(NodeRole::Voter);
        if !lost.is_empty() {
            return RoleChange::to(NodeRole::Spare, lost);
        }
        if standbys.len() < self.standbys {
            let spares = self.online(NodeRole::Spare);
            return RoleChange::to(
                NodeRole::StandBy,
                by_preference(spares, &domains(&standbys)),
            );
        }
        if standbys.len() > self.standbys {
            return RoleChange::to(NodeRole::Spare, not_leader(standbys));
        }
        RoleChange::to(NodeRole::Spare, self.offline(NodeRole::StandBy))
    }

    /// Returns the nodes that have a role and answer.
    pub(crate) fn online(&self, role: NodeRole) -> Vec<&Member> {
        let members = self.members.iter();
        members
            .filter(|member| member.info.role == role && member.is_online())
            .collect()
    }

    fn offline(&self, role: NodeRole) -> Vec<&Member> {
        let members = self.members.iter();
        members
            .filter(|member| member.info.role == role && !member.is_online())
            .collect()
    }
}

/// Returns the failure domains of some nodes, without duplicates.
fn domains(members: &[&Member]) -> Vec<u64> {
    let mut domains: Vec<u64> = members
        .iter()
        .filter_map(|member| member.domain())
        .collect();
    domains.sort_unstable();
    domains.dedup();
    domains
}

/// Sorts nodes outside of `covered` first, and then by weight, the lowest first.
fn by_preference<'a>(mut members: Vec<&'a Member>, covered: &[u64]) -> Vec<&'a Member> {
    members.sort_by_key(|member| {
        let is_covered = member.domain().is_some_and(|one| covered.contains(&one));
        (is_covered, member.weight())
    });
    members
}

/// Sorts nodes of the fullest failure domain first, and then by weight, the highest first.
fn to_demote(mut members: Vec<&Member>) -> Vec<&Member> {
    let domains: Vec<_> = members.iter().map(|member| member.domain()).collect();
    let neighbours = |member: &Member| {
        let domain = member.domain();
        domains.iter().filter(|other| **other == domain).count()
    };
    members.sort_by_key(|member| {
        std::cmp::Reverse((neighbours(member), member.domain(), member.weight()))
    });
    members
}

#[cfg(test)]
mod tests {
    use super::*;
    use NodeRole::{Spare, StandBy, Voter};

    /// Returns a cluster of nodes numbered from 1, each with its role, failure domain (`None` is offline) and weight.
    fn cluster(members: &[(NodeRole, Option<u64>, u64)]) -> Roles {
        let members = members.iter().zip(1..);
        Roles {
            voters: 3,
            standbys: 1,
            members: members
                .map(|(&(role, domain, weight), id)| Member {
                    info: NodeInfo {
                        id,
                        address: format!("n{id}:1"),
                        role,
                    },
                    metadata: domain.map(|failure_domain| NodeMetadata {
                        failure_domain,
                        weight,
                    }),
                })
                .collect(),
        }
    }

    fn ids(change: Option<RoleChange>) -> Option<(NodeRole, Vec<u64>)> {
        let change = change?;
        let ids = change.candidates.iter().map(|node| node.id).collect();
        Some((change.role, ids))
    }

    const ON: Option<u64> = Some(0);

    #[test]
    fn the_roles_of_any_cluster_come_to_rest_with_its_voters_spread() {
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..3000 {
            let mut members: Vec<_> = (0..random.usize(3..8))
                .map(|_| {
                    let domain = (random.u8(..8) > 0).then(|| random.u64(..4));
                    (
                        [Voter, StandBy, Spare][random.usize(..3)],
                        domain,
                        random.u64(..3),
                    )
                })
                .collect();
            members[0] = (Voter, Some(random.u64(..4)), random.u64(..3));
            let mut roles = cluster(&members);
            let mut changes = 0;
            while let Some(change) = roles.adjustment(1) {
                let index = usize::try_from(change.candidates[0].id).unwrap() - 1;
                roles.members[index].info.role = change.role;
                changes += 1;
                assert!(changes < 30, "{members:?}");
            }
            let online = Vec::from_iter(roles.members.iter().filter(|one| one.is_online()));
            let covered = domains(&roles.online(Voter)).len();
            assert_eq!(covered, domains(&online).len().min(3), "{members:?}");
        }
    }

    #[test]
    fn a_starting_node_takes_a_missing_role() {
        let two = cluster(&[(Voter, ON, 0), (Spare, ON, 0)]);
        assert_eq!(two.on_start(2), None);
        let three = cluster(&[(Voter, ON, 0), (Spare, ON, 0), (Spare, ON, 0)]);
        assert_eq!(three.on_start(3), Some(Voter));
        assert_eq!(three.on_start(1), None);
        assert_eq!(three.on_start(9), None, "it was removed");
        let voters = [(Voter, ON, 0), (Voter, ON, 0), (Voter, ON, 0)];
        let four = cluster(&[&voters[..], &[(Spare, ON, 0)]].concat());
        assert_eq!(four.on_start(4), Some(StandBy));
        let five = cluster(&[&voters[..], &[(StandBy, ON, 0), (Spare, ON, 0)]].concat());
        assert_eq!(five.on_start(5), None);
        let lost = cluster(&[
            (Voter, None, 0),
            (Voter, ON, 0),
            (Voter, ON, 0),
            (Spare, ON, 0),
        ]);
        assert_eq!(lost.on_start(4), Some(Voter));
    }

    #[test]
    fn a_role_goes_to_the_best_candidate_with_a_lesser_one() {
        let roles = cluster(&[
            (Voter, Some(1), 0),
            (Voter, Some(2), 0),
            (Voter, Some(3), 0),
            (Spare, Some(2), 1),
            (StandBy, Some(3), 5),
            (Spare, Some(1), 9),
            (Spare, None, 0),
        ]);
        assert_eq!(ids(roles.on_handover(1)), Some((Voter, vec![6, 4, 5])));
        assert_eq!(ids(roles.on_handover(5)), Some((StandBy, vec![4, 6])));
        assert_eq!(ids(roles.on_handover(4)), None);
        let voters = cluster(&[(Voter, ON, 0), (Voter, ON, 0), (Voter, ON, 0)]);
        assert_eq!(ids(voters.on_handover(1)), None);
    }

    #[test]
    fn the_leader_corrects_the_roles() {
        let table: [(&str, &[_], _); 9] = [
            ("alone", &[(Voter, ON, 0)], None),
            (
                "two",
                &[(Voter, ON, 0), (Voter, ON, 0)],
                Some((Spare, vec![2])),
            ),
            (
                "as it should be",
                &[
                    (Voter, ON, 0),
                    (Voter, ON, 0),
                    (Voter, ON, 0),
                    (StandBy, ON, 0),
                ],
                None,
            ),
            (
                "a voter lost",
                &[
                    (Voter, ON, 0),
                    (Voter, None, 0),
                    (Voter, ON, 0),
                    (StandBy, ON, 0),
                ],
                Some((Voter, vec![4])),
            ),
            (
                "a voter lost and replaced",
                &[
                    (Voter, ON, 0),
                    (Voter, None, 0),
                    (Voter, ON, 0),
                    (Voter, ON, 0),
                ],
                Some((Spare, vec![2])),
            ),
            (
                "too many voters",
                &[
                    (Voter, ON, 0),
                    (Voter, ON, 1),
                    (Voter, ON, 7),
                    (Voter, ON, 2),
                ],
                Some((Spare, vec![3, 4, 2])),
            ),
            (
                "no stand-by",
                &[
                    (Voter, ON, 0),
                    (Voter, ON, 0),
                    (Voter, ON, 0),
                    (Spare, ON, 2),
                    (Spare, ON, 1),
                ],
                Some((StandBy, vec![5, 4])),
            ),
            (
                "a stand-by lost",
                &[
                    (Voter, ON, 0),
                    (Voter, ON, 0),
                    (Voter, ON, 0),
                    (StandBy, None, 0),
                    (StandBy, ON, 0),
                ],
                Some((Spare, vec![4])),
            ),
            (
                "a domain without a voter",
                &[
                    (Voter, Some(1), 0),
                    (Voter, Some(1), 0),
                    (Voter, Some(2), 0),
                    (StandBy, Some(3), 0),
                ],
                Some((Voter, vec![4])),
            ),
        ];
        for (what, members, expected) in table {
            assert_eq!(ids(cluster(members).adjustment(1)), expected, "{what}");
        }
    }
}
