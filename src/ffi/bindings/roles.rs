//! Roles for Go
//!
//! The rules by which an app gives the nodes of its cluster their roles, for go-dqlite's `RolesChanges`.

use crate::dqlite::NodeMetadata;
use crate::embedded::app::roles::{Member, RoleChange, Roles};
use crate::ffi::boundary::{Out, boundary};
use crate::ffi::error::quorate_error;
use crate::ffi::nodes::{quorate_node_role, role_of};
use crate::ffi::status::{Failure, FfiResult, quorate_status};
use crate::ffi::view::{slice, slice_mut};
use crate::node_store::NodeInfo;

/// A node of a cluster.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct quorate_member {
    pub id: u64,
    /// What the node reports about itself, if it is online.
    pub failure_domain: u64,
    pub weight: u64,
    /// A `quorate_node_role`.
    pub role: i32,
    pub is_online: bool,
}

impl quorate_member {
    fn read(&self) -> FfiResult<Member> {
        Ok(Member {
            info: NodeInfo {
                id: self.id,
                address: String::new(),
                role: role_of(self.role)?,
            },
            metadata: self.is_online.then_some(NodeMetadata {
                failure_domain: self.failure_domain,
                weight: self.weight,
            }),
        })
    }
}

/// Why a node asks for a change of roles.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
pub enum quorate_occasion {
    /// It has started, and is the only candidate.
    Start = 0,
    /// It is about to stop.
    Handover = 1,
    /// It is the leader.
    Adjustment = 2,
}

/// Gets the next change of roles in a cluster that should have `voters` voters and `standbys` stand-bys. The node `id` asks
/// for it, and `occasion` is a `quorate_occasion`. Never blocks.
///
/// The ids of the nodes that could take `out_role` are written to `candidates`, which has room for `members_len`: the best
/// first, and equal ones in the order of `members`. `out_count` gets their number, which is 0 if nothing should change.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_roles_change(
    members: *const quorate_member,
    members_len: usize,
    voters: usize,
    standbys: usize,
    occasion: i32,
    id: u64,
    candidates: *mut u64,
    out_role: *mut quorate_node_role,
    out_count: *mut usize,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    let outputs = (Out(out_role, "out_role"), Out(out_count, "out_count"));
    boundary(out_error, outputs, || {
        let places = slice_mut(candidates, members_len, "candidates")?;
        let members = slice(members, members_len, "members")?.iter();
        let roles = Roles {
            voters,
            standbys,
            members: members
                .map(quorate_member::read)
                .collect::<FfiResult<_>>()?,
        };
        let with_ids = |change: RoleChange| {
            (
                change.role,
                change.candidates.iter().map(|node| node.id).collect(),
            )
        };
        let change = if occasion == quorate_occasion::Start as i32 {
            roles.on_start(id).map(|role| (role, vec![id]))
        } else if occasion == quorate_occasion::Handover as i32 {
            roles.on_handover(id).map(with_ids)
        } else if occasion == quorate_occasion::Adjustment as i32 {
            roles.adjustment(id).map(with_ids)
        } else {
            return Err(Failure::misuse(format!(
                "{occasion} is not a quorate_occasion"
            )));
        };
        let Some((role, ids)) = change else {
            return Ok(Default::default());
        };
        for (place, id) in places.iter_mut().zip(&ids) {
            *place = *id;
        }
        Ok((role.into(), ids.len()))
    })
}
