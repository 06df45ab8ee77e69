/* The replicated state, its clients, and the invariants of safety. */
#include "world.h"

WRAPPED(quorate_handle_request);

/* LEASE of lease.c. */
#define LEASE_TIME 300

uint64_t acknowledged;
raft_index committed = 1;
struct raft_configuration committed_members;

/* The hash after so many writes, the term of each committed entry, and the leader of each term. */
static uint64_t hashes[MOST_ENTRIES];
static raft_term terms[MOST_ENTRIES];
static raft_id leaders[MOST_ENTRIES];

static int apply_write(struct raft_fsm *fsm, const struct raft_buffer *entry)
{
	struct state *state = fsm->data;
	struct process *process = CONTAINER_OF(state, struct process, state);
	if (process->is_locked && process->node.raft.state == RAFT_LEADER) {
		return RAFT_BUSY;
	}
	state->hash = (state->hash * 1000003 + *(uint64_t *)entry->base) | 1;
	uint64_t *known = &hashes[++state->writes];
	if (*known != 0 && *known != state->hash) {
		violated("two nodes have applied different writes");
	}
	if (*known == 0 && process->node.raft.state != RAFT_LEADER && !process->has_led) {
		violated("a follower applies a write before its leader");
	}
	*known = state->hash;
	return 0;
}

static int save_state(struct raft_fsm *fsm, struct raft_buffer *buffers[], unsigned *count)
{
	*buffers = copy_of(&(struct raft_buffer){ copy_of(fsm->data, sizeof(struct state)), sizeof(struct state) }, sizeof **buffers);
	*count = 1;
	return 0;
}

static int restore_state(struct raft_fsm *fsm, struct raft_buffer *buffer)
{
	memcpy(fsm->data, buffer->base, sizeof(struct state));
	return 0;
}

void attach_state(struct raft_fsm *fsm)
{
	fsm->version = 1;
	fsm->apply = apply_write;
	fsm->snapshot = save_state;
	fsm->restore = restore_state;
}

struct submission {
	struct gateway gateway;
	struct leader connection;
	struct process *process;
	action *run;
	void *argument;
};

int __wrap_quorate_handle_request(const struct request_call *call, uint64_t waited)
{
	(void)waited;
	struct submission *submission = CONTAINER_OF(call->gateway, struct submission, gateway);
	if (submission->process->node.raft.state == RAFT_LEADER) {
		submission->run(submission->process, submission->argument);
	}
	return 0;
}

void submit(struct process *process, int type, action *run, void *argument)
{
	static sqlite3 *idle;
	if (idle == NULL) {
		sqlite3_open(":memory:", &idle);
	}
	struct submission *submission = malloc(sizeof *submission);
	*submission = (struct submission){ { .leader = &submission->connection }, { .conn = idle }, process, run, argument };
	struct request_call call = { .gateway = &submission->gateway, .type = type };
	if (quorate_lease_hold(&process->patches, &call) == RUN) {
		__wrap_quorate_handle_request(&call, 0);
	}
}

static void on_written(struct raft_apply *request, int status)
{
	const struct process *process = request->data;
	if (status == 0 && process->state.writes > acknowledged) {
		acknowledged = process->state.writes;
		counts->writes++;
		EACH(other)
		{
			if (runs(other) && quorate_boot_time() < other->process->patches.lease.until && other->process->state.writes < acknowledged) {
				violated("a local read would lack an acknowledged write");
			}
		}
	}
}

static void run_write(struct process *process, void *argument)
{
	(void)argument;
	size_t words = one_in(4) ? between(1, 100) : 1;
	uint64_t *value = calloc(words, sizeof *value);
	*value = between(1, UINT32_MAX);
	struct raft_apply *request = copy_of(&(struct raft_apply){ .data = process }, sizeof *request);
	raft_apply(&process->node.raft, request, &(struct raft_buffer){ value, words * sizeof *value }, 1, on_written);
}

void write_once(struct process *process, void *argument)
{
	submit(process, DQLITE_REQUEST_EXEC, run_write, argument);
}

static void run_read(struct process *process, void *least)
{
	struct raft *raft = &process->node.raft;
	/* Otherwise dqlite first commits a barrier. */
	if (raft->last_applied == logLastIndex(raft->log) || logTermOf(raft->log, raft->last_applied) == raft->current_term) {
		counts->reads++;
		if (process->state.writes < (uintptr_t)least) {
			violated("a read lacks an acknowledged write");
		}
	}
}

void read_once(struct process *process, void *argument)
{
	(void)argument;
	submit(process, DQLITE_REQUEST_QUERY, run_read, (void *)(uintptr_t)acknowledged);
}

/* A stale read also needs a second voter, a write and a read at the right moments, which few runs would have. */
static void check_lease(struct process *process)
{
	const struct raft *raft = &process->node.raft;
	const struct machine *followed = process->followed == 0 ? NULL : &machines[process->followed - 1];
	process->followed = raft->state == RAFT_FOLLOWER ? raft->follower_state.current_leader.id : 0;
	if (raft->state == RAFT_CANDIDATE && !raft->candidate_state.disrupt_leader && followed != NULL && runs(followed) &&
	    followed->process->node.raft.current_term == raft->current_term && quorate_boot_time() < followed->process->patches.lease.until &&
	    quorate_engine_silence(&process->patches) < LEASE_TIME) {
		violated("a follower campaigns within the lease of its leader");
	}
}

void check_safety(struct process *process)
{
	struct raft *raft = &process->node.raft;
	check_lease(process);
	process->has_led |= raft->state == RAFT_LEADER;
	if (process->is_locked && raft->state != RAFT_LEADER) {
		process->is_locked = false;
		counts->stuck_leaders++;
	}
	if (raft->state == RAFT_UNAVAILABLE && process->runs) {
		if (!process->machine->disk.is_full) {
			violated("raft has given up on a sound disk");
		}
		crash(process->machine);
	}
	if (raft->state == RAFT_LEADER && leaders[raft->current_term % MOST_ENTRIES] != raft->id) {
		if (leaders[raft->current_term % MOST_ENTRIES] != 0) {
			violated("a term has two leaders");
		}
		leaders[raft->current_term % MOST_ENTRIES] = raft->id;
		counts->elections++;
		note("%s leads in term %" PRIu64, raft->address, raft->current_term);
	}
	while (committed < raft->commit_index) {
		const struct raft_entry *entry = logGet(raft->log, ++committed);
		terms[committed] = entry->term;
		if (entry->type == RAFT_CHANGE) {
			configurationDecode(&entry->buf, &committed_members);
			counts->role_changes++;
		}
	}
	raft_term term = raft->commit_index > 1 ? logTermOf(raft->log, raft->commit_index) : 0;
	if (term != 0 && term != terms[raft->commit_index]) {
		violated("two nodes have committed different entries");
	}
}
