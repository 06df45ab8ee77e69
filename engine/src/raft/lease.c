/* Keeps a leader from answering with data that another leader has changed.
 *
 * dqlite answers for as long as it takes itself for the leader. Here a request waits until a majority of the voters has
 * confirmed the leader: after the request has arrived if its client has asked for that, and otherwise within the last LEASE.
 * A voter that has confirmed elects nobody within that time (Ongaro, "Consensus: Bridging Theory and Practice", 6.4).
 *
 * Raft's answers do not tell which heartbeat they belong to, and one that is late would prove nothing. So the question is a
 * heartbeat of its own, whose previous index is NO_ENTRY plus the time. No follower has that entry. Each version of dqlite then
 * restarts its election timer, and refuses the heartbeat with that index and its term. */
#include "node.h"
#include "raft/raft.h"
#include "readers/readers.h"
#include "requests/requests.h"

#include <stdlib.h>
#include <sys/ioctl.h>
#include <time.h>

#include "src/protocol.h"
#include "src/raft/configuration.h"
#include "src/raft/log.h"
#include "src/raft/progress.h"
#include "src/raft/replication.h"

#define MILLISECOND UINT64_C(1000000)
/* src/embedded/node/consensus/election.rs waits for longer than this before it starts an election. */
#define LEASE (300 * MILLISECOND)
/* The bytes in a socket behind which a question does not wait. */
#define CONGESTION (128 << 10)

EXPORTED uint64_t quorate_engine_silence(struct patches *patches);
EXPORTED bool quorate_engine_is_asked_to_vote(struct patches *patches);

/* The times of the last question to a voter, and of the last one that it has answered. */
struct voter {
	raft_id id;
	uint64_t asked, confirmed;
	/* The commit that it was last told of outside of its turn. Stand-bys have only this. */
	raft_index announced;
};

struct held_request {
	struct held_request *next;
	struct request_call call;
	uint64_t arrived;
};

/* No two calls return the same time. */
static uint64_t now(struct lease *lease)
{
	uint64_t found = quorate_boot_time();
	return lease->last_time = found > lease->last_time ? found : lease->last_time + 1;
}

static uint64_t duration(const struct raft *raft)
{
	uint64_t most = raft->election_timeout * MILLISECOND / 4 * 3;
	return most < LEASE ? most : LEASE;
}

static bool is_other_voter(const struct raft *raft, const struct raft_server *server)
{
	return server->role == RAFT_VOTER && server->id != raft->id;
}

static struct voter *find(struct lease *lease, raft_id id)
{
	for (unsigned i = 0; i < lease->count; i++) {
		if (lease->voters[i].id == id) {
			return &lease->voters[i];
		}
	}
	return NULL;
}

/* Returns NULL if there is no memory. */
static struct voter *find_or_add(struct lease *lease, raft_id id)
{
	struct voter *voter = find(lease, id);
	if (voter == NULL && (voter = realloc(lease->voters, (lease->count + 1) * sizeof *voter)) != NULL) {
		lease->voters = voter;
		voter += lease->count++;
		*voter = (struct voter){ .id = id };
	}
	return voter;
}

/* Reports whether a majority has answered a question that was asked after `time`, and has the log up to `index`. */
static bool has_majority(struct lease *lease, const struct raft *raft, uint64_t time, raft_index index)
{
	unsigned voters = 0, confirmations = 0;
	for (unsigned i = 0; i < raft->configuration.n; i++) {
		const struct raft_server *server = &raft->configuration.servers[i];
		if (server->role == RAFT_VOTER) {
			const struct voter *voter = find(lease, server->id);
			voters++;
			confirmations += server->id == raft->id ||
					 (voter != NULL && voter->confirmed > time && raft->leader_state.progress[i].match_index >= index);
		}
	}
	return confirmations > voters / 2;
}

static bool is_confirmed(struct lease *lease, const struct raft *raft, uint64_t time)
{
	return has_majority(lease, raft, time, 0);
}

/* Reports whether a majority elects nobody for a lease from `time` on. The target of a transfer forgets its leader whenever that message
 * arrives, unless its log has grown since. */
static bool is_promised(struct lease *lease, const struct raft *raft, uint64_t time)
{
	return has_majority(lease, raft, time, lease->transfer_index == 0 ? 0 : lease->transfer_index + 1);
}

static void free_request(struct raft_io_send *request, int status)
{
	(void)status;
	free(request);
}

void quorate_send(struct raft *raft, const struct raft_message *message)
{
	struct raft_io_send *request = calloc(1, sizeof *request);
	if (request != NULL && raft->io->send(raft->io, request, message, free_request) != 0) {
		free(request);
	}
}

/* Asks each voter that was not asked after `time`. One that owes an answer is asked again only with `repeats`, so that the
 * questions to a stopped process do not pile up. */
static void ask(struct lease *lease, struct raft *raft, uint64_t time, bool repeats)
{
	for (unsigned i = 0; i < raft->configuration.n; i++) {
		const struct raft_server *server = &raft->configuration.servers[i];
		struct voter *voter = is_other_voter(raft, server) ? find_or_add(lease, server->id) : NULL;
		if (voter == NULL || (voter->confirmed < voter->asked ? !repeats : voter->asked > time)) {
			continue;
		}
		voter->asked = now(lease);
		struct raft_message message = {
			.type = RAFT_IO_APPEND_ENTRIES,
			.server_id = server->id,
			.server_address = server->address,
			.append_entries = {
				.term = raft->current_term,
				.prev_log_index = NO_ENTRY + voter->asked,
				.prev_log_term = raft->current_term,
				.leader_commit = raft->last_applied,
			},
		};
		/* A question that is lost is repeated at the next tick. */
		quorate_send(raft, &message);
	}
}

/* An answer names its question, so their order does not matter. */
bool quorate_takes_side_channel(struct raft_io *io, const struct raft_message *message, uv_stream_t *stream, bool sends_snapshot)
{
	if (message->type != RAFT_IO_APPEND_ENTRIES || message->append_entries.prev_log_index < NO_ENTRY || stream == NULL) {
		return false;
	}
	int socket, unsent;
	unsigned voter = configurationIndexOf(&io->raft->configuration, message->server_id);
	return (progressGetFeatures(io->raft, voter) & TAKES_SIDE_CHANNEL) != 0 &&
	       (sends_snapshot || uv_stream_get_write_queue_size(stream) > 0 ||
		(uv_fileno((uv_handle_t *)stream, &socket) == 0 && ioctl(socket, TIOCOUTQ, &unsent) == 0 && unsent > CONGESTION));
}

/* Reports whether the node leads, and brings the lease up to date with raft. */
static bool leads(struct lease *lease, struct raft *raft)
{
	if (raft->state != RAFT_LEADER) {
		return false;
	}
	if (lease->term != raft->current_term) {
		lease->term = raft->current_term;
		lease->term_began = now(lease);
		lease->count = 0;
		lease->transfer_index = 0;
		lease->inherited = logLastIndex(raft->log);
	}
	if (raft->transfer != NULL) {
		lease->transfer_index = logLastIndex(raft->log);
	}
	return true;
}

/* The target of a transfer gets votes at once, even long afterwards, until a majority has an entry that it lacks. A leader that
 * gives up its vote may leave a lone voter, which needs none. */
static bool may_be_replaced_at_once(const struct lease *lease, const struct raft *raft)
{
	return raft->commit_index <= lease->transfer_index ||
	       configurationIndexOfVoter(&raft->configuration, raft->id) == raft->configuration.n;
}

/* Returns the time before which no other node can have committed an entry that this one has not applied, or 0. */
static uint64_t end_of(struct lease *lease, struct raft *raft)
{
	if (!leads(lease, raft) || raft->last_applied < lease->inherited) {
		return 0;
	}
	if (is_confirmed(lease, raft, UINT64_MAX)) {
		return UINT64_MAX;
	}
	uint64_t confirmed = 0;
	for (unsigned i = 0; i < lease->count; i++) {
		uint64_t time = lease->voters[i].confirmed;
		confirmed = time > confirmed && is_promised(lease, raft, time - 1) ? time : confirmed;
	}
	return confirmed == 0 || may_be_replaced_at_once(lease, raft) ? 0 : confirmed + duration(raft);
}

void quorate_lease_publish(struct patches *patches)
{
	struct lease *lease = &patches->lease;
	struct raft *raft = &patches->node->raft;
	uint64_t until = lease->until = end_of(lease, raft);
	lease->renewal = until == 0 ? 0 : until - duration(raft) / 2;
	if (raft->last_applied > lease->visible) {
		lease->visible = raft->last_applied;
	}
	if (patches->arena != NULL) {
		struct shared_node *shared = quorate_arena_at(patches->arena, 0);
		quorate_arena_own(patches->arena);
		shared->term = raft->current_term;
		shared->until = until;
		shared->applied = raft->last_applied;
	}
}

bool quorate_lease_is_fresh(const struct client *client)
{
	const struct lease *lease = &client->patches->lease;
	return lease->until == UINT64_MAX || (client->gateway->client_id >> 32 != WANTS_PROOF && quorate_boot_time() < lease->renewal);
}

/* Followers would learn of the last commit only with the next heartbeat. */
void quorate_announce_applied(struct patches *patches)
{
	struct lease *lease = &patches->lease;
	struct raft *raft = &patches->node->raft;
	quorate_lease_publish(patches);
	for (unsigned i = 0; lease->awaited > 0 && leads(lease, raft) && i < raft->configuration.n; i++) {
		struct raft_progress *progress = &raft->leader_state.progress[i];
		bool has_all = raft->configuration.servers[i].id != raft->id && progress->state == PROGRESS__PIPELINE &&
			       progress->match_index == logLastIndex(raft->log);
		struct voter *follower = has_all ? find_or_add(lease, raft->configuration.servers[i].id) : NULL;
		if (follower != NULL && follower->announced < lease->awaited && follower->announced < raft->last_applied) {
			follower->announced = raft->last_applied;
			/* That makes a heartbeat due. If it fails, the next tick sends one. */
			progress->last_send = raft->io->time(raft->io) - raft->heartbeat_timeout;
			replicationProgress(raft, i);
		}
	}
}

/* Before its time, a lease ends only by a message of its own node: a transfer, a change of the voters, or a vote. */
static int send_after_publishing(struct raft_io *io, struct raft_io_send *request, const struct raft_message *message, raft_io_send_cb sent)
{
	struct patches *patches = io->raft->patches;
	quorate_lease_publish(patches);
	return patches->lease.send(io, request, message, sent);
}

/* A transaction keeps the snapshot that it has. That of a parked result counts as new for each statement beside it. */
bool quorate_may_begin_reading(sqlite3 *db)
{
	if (sqlite3_get_autocommit(db) || sqlite3_txn_state(db, "main") == SQLITE_TXN_NONE) {
		return true;
	}
	const struct client *client = sqlite3_get_clientdata(db, CLIENT_DATA);
	return client != NULL && quorate_has_parked_snapshot(client);
}

/* The lease has let the BEGIN of a writer pass, so its view needs no other look. */
static bool reads_by_copy(const struct request_call *call)
{
	struct cursor cursor = call->request->cursor;
	const struct client *client = quorate_client_of(call->gateway);
	uint64_t action;
	return uint64__decode(&cursor, &action) == 0 && (IN(action, COPY_LOG, COPY_LOG_AND_PIN) || quorate_asks_for_changes(call) ||
							 (action == COPY_VIEW && client != NULL && !client->has_lock));
}

/* Reports whether the request may take a new snapshot of a database. */
static bool may_begin_reading(const struct request_call *call)
{
	const struct leader *connection = call->gateway->leader;
	switch (call->type) {
	case DQLITE_REQUEST_PREPARE:
	case DQLITE_REQUEST_EXEC:
	case DQLITE_REQUEST_QUERY:
	case DQLITE_REQUEST_EXEC_SQL:
	case DQLITE_REQUEST_QUERY_SQL:
		return connection != NULL && quorate_may_begin_reading(connection->conn);
	case REQUEST_COPY:
		return reads_by_copy(call);
	default:
		return false;
	}
}

/* A change of the members has to wait until the leader has committed an entry of its own term. Until then, an earlier leader's change
 * may still win, and the two could have majorities with no voter in common. */
static bool is_early_change(const struct raft *raft, const struct request_call *call)
{
	bool is_change = call->type == DQLITE_REQUEST_ADD || call->type == DQLITE_REQUEST_ASSIGN || call->type == DQLITE_REQUEST_REMOVE;
	return is_change && logTermOf(raft->log, raft->commit_index) != raft->current_term;
}

enum hold quorate_lease_hold(struct patches *patches, const struct request_call *call)
{
	struct lease *lease = &patches->lease;
	struct raft *raft = &patches->node->raft;
	quorate_lease_publish(patches);
	/* A node that is removed and added again between two ticks must not inherit a promotion. */
	quorate_promotions_settle(patches);
	/* The only voter confirms itself, at any time. */
	if (!leads(lease, raft) || is_confirmed(lease, raft, UINT64_MAX) || !(may_begin_reading(call) || is_early_change(raft, call))) {
		return RUN;
	}
	uint64_t time = now(lease), span = duration(raft);
	if (call->gateway->client_id >> 32 != WANTS_PROOF && !may_be_replaced_at_once(lease, raft) && time > span &&
	    is_promised(lease, raft, time - span) && !is_early_change(raft, call)) {
		ask(lease, raft, time - span / 2, false);
		return RUN;
	}
	struct held_request *held = malloc(sizeof *held);
	if (held == NULL) {
		return NO_MEMORY;
	}
	*held = (struct held_request){ .call = *call, .arrived = time };
	*(lease->first == NULL ? &lease->first : &lease->last->next) = held;
	lease->last = held;
	ask(lease, raft, time, false);
	return HELD;
}

void quorate_lease_forget(struct patches *patches, struct gateway *gateway)
{
	struct lease *lease = &patches->lease;
	struct held_request *before = NULL, *held = lease->first;
	while (held != NULL && held->call.gateway != gateway) {
		before = held;
		held = held->next;
	}
	if (held != NULL) {
		*(before == NULL ? &lease->first : &before->next) = held->next;
		lease->last = held->next == NULL ? before : lease->last;
		free(held);
	}
}

bool quorate_lease_release(struct raft *raft, bool repeats, struct request_call *call, uint64_t *waited)
{
	struct lease *lease = &raft->patches->lease;
	struct held_request *held = lease->first;
	if (held == NULL) {
		return false;
	}
	if (leads(lease, raft) && (!is_confirmed(lease, raft, held->arrived) || is_early_change(raft, &held->call))) {
		ask(lease, raft, lease->last->arrived, repeats);
		return false;
	}
	*call = held->call;
	*waited = (now(lease) - held->arrived) / MILLISECOND;
	lease->first = held->next;
	free(held);
	return true;
}

/* Takes an answer to a question, unless raft has to learn of a later term from it. */
static bool take_answer(struct lease *lease, struct raft *raft, const struct raft_message *message)
{
	const struct raft_append_entries_result *answer = &message->append_entries_result;
	if (answer->rejected < NO_ENTRY || answer->term > raft->current_term) {
		return false;
	}
	uint64_t asked = answer->rejected - NO_ENTRY;
	struct voter *voter = leads(lease, raft) ? find(lease, message->server_id) : NULL;
	if (voter != NULL && answer->term == lease->term && asked > lease->term_began && asked > voter->confirmed &&
	    asked <= voter->asked) {
		voter->confirmed = asked;
	}
	return true;
}

/* A node that has just started knows no leader, and would vote although it may have confirmed one a moment before. */
static void wait_for_earlier_lease(struct lease *lease, const struct raft *raft)
{
	uint64_t time;
	while (lease->heard == 0 && (time = now(lease)) < lease->started + duration(raft)) {
		nanosleep(&(struct timespec){ .tv_nsec = (long)(lease->started + duration(raft) - time) }, NULL);
	}
}

static bool lacks_vote(const struct raft *raft)
{
	return configurationIndexOfVoter(&raft->configuration, raft->id) == raft->configuration.n;
}

/* A follower without a vote names no leader, so the thread that starts early elections may still judge an earlier one. Its leader may
 * already count it as a voter, and the node may have become one since that thread decided. */
static bool owes_lease(struct patches *patches)
{
	const struct raft *raft = &patches->node->raft;
	return raft->state == RAFT_FOLLOWER && (lacks_vote(raft) || patches->lease.has_heard_without_vote) &&
	       now(&patches->lease) < patches->lease.heard + duration(raft);
}

/* A leader that was heard after the other thread's decision may have a new lease, which lasts only while the election timer does. One
 * that is heard after this restarts the timer. */
void quorate_take_advance(struct patches *patches)
{
	uint64_t milliseconds = atomic_exchange(&patches->advance.milliseconds, 0);
	struct raft *raft = &patches->node->raft;
	if (milliseconds != 0 && patches->advance.heard == patches->lease.heard && !owes_lease(patches) &&
	    !quorate_awaits_election(raft)) {
		patches->lead += milliseconds;
	}
}

void quorate_note_heard(struct raft *raft)
{
	struct patches *patches = raft->patches;
	if (patches != NULL) {
		/* The election timer would begin when the loop last read its clock, which may be before the question. */
		quorate_update_time(raft);
		patches->lease.heard = now(&patches->lease);
		patches->lease.has_heard_without_vote = lacks_vote(raft);
		patches->lease.is_asked_to_vote = false;
	}
}

bool quorate_lease_hear(struct raft *raft, const struct raft_message *message)
{
	struct lease *lease = &raft->patches->lease;
	/* Raft does not follow the leader of an earlier term, so that one keeps no node from voting. */
	if (message->type == RAFT_IO_APPEND_ENTRIES && message->append_entries.term >= raft->current_term) {
		quorate_note_heard(raft);
	} else if (message->type == RAFT_IO_REQUEST_VOTE) {
		lease->is_asked_to_vote = true;
		wait_for_earlier_lease(lease, raft);
	}
	return message->type != RAFT_IO_APPEND_ENTRIES_RESULT || !take_answer(lease, raft, message);
}

void quorate_before_tick(struct raft *raft)
{
	if (raft->patches != NULL) {
		quorate_take_advance(raft->patches);
		/* This notes a transfer before the tick ends it. */
		leads(&raft->patches->lease, raft);
		raft->errmsg[0] = '\0';
	}
}

/* Returns the milliseconds for which no leader was heard. May be called from any thread. */
uint64_t quorate_engine_silence(struct patches *patches)
{
	struct lease clock = { 0 };
	uint64_t heard = patches->lease.heard, time = now(&clock);
	/* An earlier process may have heard one until then. */
	heard = heard == 0 ? patches->lease.started : heard;
	return time > heard ? (time - heard) / MILLISECOND : 0;
}

/* May be called from any thread. */
bool quorate_engine_is_asked_to_vote(struct patches *patches)
{
	return patches->lease.is_asked_to_vote;
}

void quorate_lease_begin(struct patches *patches)
{
	struct lease *lease = &patches->lease;
	lease->started = now(lease);
	lease->send = patches->node->raft_io.send;
	patches->node->raft_io.send = send_after_publishing;
}

/* No request is held: each connection has been closed. */
void quorate_lease_end(struct patches *patches)
{
	patches->node->raft_io.send = patches->lease.send;
	patches->node->raft_fsm.apply = patches->lease.apply;
	free(patches->lease.voters);
}
