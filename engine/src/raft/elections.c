/* Keeps a majority able to elect a leader, after any change of roles and on slow disks. engine/changes/votes.change calls this.
 * The sections are those of Ongaro, "Consensus: Bridging Theory and Practice". */
#include "node.h"

#include <string.h>

#include "src/raft/configuration.h"
#include "src/raft/convert.h"
#include "src/raft/log.h"
#include "src/raft/membership.h"
#include "src/raft/recv.h"
#include "src/raft/replication.h"

static bool votes_in(const struct raft_configuration *members, raft_id id)
{
	return configurationIndexOfVoter(members, id) < members->n;
}

bool quorate_is_only_voter(const struct raft *raft, uint64_t id)
{
	return configurationVoterCount(&raft->configuration) == 1 && votes_in(&raft->configuration, id);
}

/* Returns the number of voters before a change that is not known to be committed, or 0 unless this node was among them. */
static unsigned former_voters(struct raft *raft)
{
	struct raft_configuration before;
	if (raft->configuration_uncommitted_index == 0 || replicationInstallSnapshotBusy(raft) ||
	    raft->configuration_committed_index == 0 || membershipFetchLastCommittedConfiguration(raft, &before) != 0) {
		return 0;
	}
	unsigned count = votes_in(&before, raft->id) ? configurationVoterCount(&before) : 0;
	configurationClose(&before);
	return count;
}

/* A leader that has demoted or removed itself may have that entry alone, and then nobody else gets its vote (4.2.2). */
bool quorate_may_campaign(struct raft *raft)
{
	return votes_in(&raft->configuration, raft->id) || former_voters(raft) > 1;
}

/* A lone voter leads without an election, and so in the term that it had. It would give an index and a term to an entry which
 * another node has for a different one: its stand-by after a failed write, or the leader that has just left. */
bool quorate_begin_term_alone(struct raft *raft)
{
	struct patches *patches = raft->patches;
	bool is_alone = raft->configuration.n == 1;
	/* With other members, the first term after a start is new already (src/embedded/node/lifecycle/startup.rs). */
	if (patches != NULL && quorate_is_only_voter(raft, raft->id) && (patches->node->running || (is_alone && former_voters(raft) > 1))) {
		if (raft->io->set_term(raft->io, raft->current_term + 1) == 0) {
			raft->current_term++;
			raft->voted_for = 0;
		} else if (!is_alone || (patches->node->running && patches->led_term != raft->current_term)) {
			/* The next tick tries again. A node by itself serves reads from a full disk, in a term that is its own.
			 * At a start, dqlite asserts that it leads. */
			return false;
		}
	}
	return true;
}

void quorate_note_own_term(struct raft *raft)
{
	if (raft->patches != NULL) {
		raft->patches->led_term = raft->current_term;
	}
}

void quorate_update_time(struct raft *raft)
{
	if (raft->loop != NULL) {
		uv_update_time(raft->loop);
	}
}

/* The voters need about as long to store their votes as the candidate did, and may first have to finish one for a rival. An early
 * election before that would begin the next term, and so depose the winner of this one. */
void quorate_await_voters(struct raft *raft, uint64_t began)
{
	quorate_update_time(raft);
	if (raft->patches != NULL) {
		raft_time now = raft->io->time(raft->io), taken = now - began;
		/* After a stall, the wait must not outlast this election. */
		raft->patches->advance.not_before = now + 2 * (taken < raft->election_timeout ? taken : raft->election_timeout);
	}
}

/* Behind its votes, a candidate has those of the election of its term, if it `has_begun` that one. */
static bool *earlier_votes(const struct raft *raft)
{
	return raft->candidate_state.votes + configurationVoterCount(&raft->configuration);
}

/* dqlite begins a new term at each timeout, so a voter whose disk takes longer than that is never in time. Here the candidate first
 * asks again whether it could win (9.6), and counts the votes that arrive meanwhile. */
void quorate_return_to_pre_vote(struct raft *raft)
{
	unsigned count = configurationVoterCount(&raft->configuration);
	raft->candidate_state.yields = false;
	if (raft->pre_vote && !raft->candidate_state.in_pre_vote) {
		memcpy(earlier_votes(raft), raft->candidate_state.votes, count * sizeof(bool));
		raft->candidate_state.has_begun = true;
		raft->candidate_state.in_pre_vote = true;
		raft->candidate_state.disrupt_leader = false;
	}
}

bool quorate_take_vote(struct raft *raft, uint64_t id, const struct raft_request_vote_result *answer, int *code)
{
	*code = 0;
	unsigned count = configurationVoterCount(&raft->configuration), granted = 0;
	/* The first version of the answer does not tell a vote from a pre-vote. */
	bool is_vote = answer->version > 1 && !answer->pre_vote && answer->vote_granted && answer->term == raft->current_term;
	if (raft->state == RAFT_CANDIDATE && raft->candidate_state.yields && answer->version > 1 && answer->pre_vote &&
	    answer->vote_granted) {
		return true;
	}
	if (!is_vote || raft->state != RAFT_CANDIDATE || !raft->candidate_state.in_pre_vote || !raft->candidate_state.has_begun ||
	    !votes_in(&raft->configuration, id)) {
		return false;
	}
	earlier_votes(raft)[configurationIndexOfVoter(&raft->configuration, id)] = true;
	for (unsigned i = 0; i < count; i++) {
		granted += earlier_votes(raft)[i];
	}
	*code = granted > count / 2 ? convertToLeader(raft) : 0;
	return true;
}

int quorate_note_rival(struct raft *raft, uint64_t id, const struct raft_request_vote *request)
{
	int code = 0;
	if (raft->state == RAFT_CANDIDATE && request->pre_vote && votes_in(&raft->configuration, id)) {
		/* Two equal candidates that ask at once would grant each other's pre-vote, and split the votes. Nodes that have started
		 * together do so each time. */
		if (id < raft->id && request->term == raft->current_term + 1 && request->last_log_term == logLastTerm(raft->log) &&
		    request->last_log_index == logLastIndex(raft->log)) {
			raft->candidate_state.yields = true;
		}
		/* dqlite refuses a pre-vote whose term is too low without telling its own. If that candidate has the newest log, nobody is
		 * elected. So it learns the term from the other's request. */
		code = request->term > raft->current_term + 2 ? recvBumpCurrentTerm(raft, request->term - 1) : 0;
	}
	return code;
}
