/* Keeps a majority able to elect a leader, after any change of roles and on slow disks. engine/changes/votes.change calls this.
 * The sections are those of Ongaro, "Consensus: Bridging Theory and Practice". */
#include "node.h"

#include <string.h>

#include "src/raft/configuration.h"
#include "src/raft/convert.h"
#include "src/raft/err.h"
#include "src/raft/log.h"
#include "src/raft/membership.h"
#include "src/raft/recv.h"
#include "src/raft/replication.h"

#define MOST_DOUBLINGS 3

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
int quorate_begin_term_alone(struct raft *raft)
{
	if (raft->patches == NULL || !quorate_is_only_voter(raft, raft->id)) {
		return 0;
	}
	int code = raft->io->set_term(raft->io, raft->current_term + 1);
	if (code != 0) {
		ErrMsgTransfer(raft->io->errmsg, raft->errmsg, "cannot store a new term");
		return code;
	}
	raft->current_term++;
	raft->voted_for = 0;
	return 0;
}

void quorate_update_time(struct raft *raft)
{
	if (raft->loop != NULL) {
		uv_update_time(raft->loop);
	}
}

/* Waits for the `syncs` that the election of this term still needs, since another would depose its winner. A random time follows,
 * whose range doubles with each term that has had no leader: those are the ones behind the log's last (3.4). */
static void await_election(struct raft *raft, unsigned syncs)
{
	raft_term failed = raft->current_term - logLastTerm(raft->log);
	raft_time sync = raft->patches->elections.sync, range = sync << (failed < MOST_DOUBLINGS ? failed : MOST_DOUBLINGS);
	raft_time spread = (raft_time)raft->io->random(raft->io, 0, (int)range + 1);
	raft->patches->elections.not_before = raft->io->time(raft->io) + syncs * sync + spread;
}

/* After a stall of the machine, the waits must not outlast many elections. */
static void note_sync(struct raft *raft, raft_time taken)
{
	raft->patches->elections.sync = taken < raft->election_timeout ? taken : raft->election_timeout;
}

/* The voters need about as long to store their terms and votes as the candidate did, and may first have to finish those for a rival. */
void quorate_await_voters(struct raft *raft, uint64_t began)
{
	quorate_update_time(raft);
	if (raft->patches != NULL) {
		note_sync(raft, (raft->io->time(raft->io) - began) / 2);
		await_election(raft, 3);
	}
}

/* A candidate that wins its pre-vote is silent until it has stored its term and its vote, and a rival that began meanwhile would split
 * the votes. One that hears no answer asks for ever, so it is waited for once in a term. */
void quorate_await_candidate(struct raft *raft, const struct raft_request_vote *request, uint64_t began)
{
	if (raft->patches == NULL) {
		return;
	}
	if (!request->pre_vote) {
		note_sync(raft, raft->io->time(raft->io) - began);
		await_election(raft, 1);
	} else if (raft->patches->elections.awaited != raft->current_term + 1) {
		raft->patches->elections.awaited = raft->current_term + 1;
		await_election(raft, 3);
	}
}

bool quorate_awaits_election(struct raft *raft)
{
	return raft->patches != NULL && raft->state != RAFT_LEADER && raft->io->time(raft->io) < raft->patches->elections.not_before;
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
		/* Two candidates that ask at once may both win their pre-votes, and then split the votes. Nodes that have started
		 * together do so each time. */
		raft_term term = logLastTerm(raft->log);
		raft_index end = logLastIndex(raft->log);
		bool is_better = request->last_log_term != term   ? request->last_log_term > term
				 : request->last_log_index != end ? request->last_log_index > end
								  : id < raft->id;
		if (is_better && request->term == raft->current_term + 1) {
			raft->candidate_state.yields = true;
		}
		/* dqlite refuses a pre-vote whose term is too low without telling its own. If that candidate has the newest log, nobody is
		 * elected. So it learns the term from the other's request. */
		code = request->term > raft->current_term + 2 ? recvBumpCurrentTerm(raft, request->term - 1) : 0;
	}
	return code;
}
