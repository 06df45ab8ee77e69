/* The process of a node: its start and end, and the I/O of the threads that watch the leader and keep the roles. */
#include "world.h"

void quorate_engine_set_filter(struct patches *patches, const struct filter_calls *calls, const void *context);
uint64_t quorate_engine_last_heard(struct patches *patches);
void quorate_engine_advance_unless_heard(struct patches *patches, uint64_t heard, uint64_t milliseconds);
bool quorate_engine_is_asked_to_vote(struct patches *patches);

/* dqlite's defaults. */
#define TICK 500
#define ELECTION_TIMEOUT 3000

bool has_fast_elections, keeps_roles;

struct process *process_of(struct raft_io *io)
{
	return CONTAINER_OF(io, struct process, node.raft_io);
}

bool runs(const struct machine *machine)
{
	return machine->process != NULL && machine->process->runs;
}

struct process *leader(void)
{
	struct process *found = NULL;
	EACH(machine) {
		const struct raft *raft = runs(machine) ? &machine->process->node.raft : NULL;
		if (raft != NULL && raft->state == RAFT_LEADER && (found == NULL || raft->current_term > found->node.raft.current_term)) {
			found = machine->process;
		}
	}
	return found;
}

/* The answer to LEADER, which only voters give. */
static raft_id named_leader(struct raft *raft)
{
	const struct raft_server *own = configurationGet(&raft->configuration, raft->id);
	raft_id id = 0;
	const char *address;
	if (own != NULL && own->role == RAFT_VOTER) {
		raft_leader(raft, &id, &address);
	}
	return id;
}

static bool is_cut_off(const struct process *process)
{
	const struct raft_configuration *members = &process->node.raft.configuration;
	unsigned reached = 0;
	for (unsigned i = 0; i < members->n; i++) {
		reached += members->servers[i].role == RAFT_VOTER && reaches(process->machine, &machines[members->servers[i].id - 1]);
	}
	return reached <= configurationVoterCount(members) / 2;
}

static enum sight look_at(const struct process *process, struct machine *other)
{
	if (!reaches(process->machine, other)) {
		return UNREACHABLE;
	}
	if (other->process->blocked_until > now) {
		return BUSY;
	}
	/* As before each request. A leader that has begun a transfer denies its role, and so has to end its lease first. */
	quorate_lease_publish(&other->process->patches);
	return named_leader(&other->process->node.raft) == other->id ? ANSWERS : DENIES;
}

struct decision {
	uint64_t heard, advance;
};

static void act(struct process *process, void *argument)
{
	const struct decision *decision = argument;
	counts->outdated_decisions += decision->heard != quorate_engine_last_heard(&process->patches);
	quorate_engine_advance_unless_heard(&process->patches, decision->heard, decision->advance);
}

/* Returns the time for which the thread is held up between its decision and the call. */
static uint64_t advance_clock(struct process *process, uint64_t milliseconds)
{
	uint64_t delay = is_stormy && one_in(2) ? between(0, 1000) : 0;
	struct decision decision = { quorate_engine_last_heard(&process->patches), milliseconds };
	schedule(process, now + delay, act, copy_of(&decision, sizeof decision));
	return delay;
}

static void watch(struct process *process, void *argument)
{
	raft_id named = named_leader(&process->node.raft);
	uint64_t pause = 100;
	if (named != 0 && named != process->watched) {
		process->watched = named;
		library->watch(process->rust, NEW_LEADER, 0, false);
	}
	if (named == process->machine->id) {
		pause += is_cut_off(process) ? advance_clock(process, ELECTION_TIMEOUT) : 0;
	} else if ((pause = library->watch(process->rust, named == 0 ? NOT_ASKED : look_at(process, &machines[named - 1]),
					   quorate_engine_silence(&process->patches), quorate_engine_is_asked_to_vote(&process->patches))) == 0) {
		note("%s starts an early election", process->machine->address);
		counts->early_elections++;
		pause = advance_clock(process, 2 * ELECTION_TIMEOUT);
		pause += TICK * between(60, 139) / 100;
	}
	schedule(process, now + pause, watch, argument);
}

void on_changed(struct raft_change *request, int status)
{
	(void)request, (void)status;
}

static void run_assign(struct process *process, void *argument)
{
	const struct member *member = argument;
	if (raft_assign(&process->node.raft, calloc(1, sizeof(struct raft_change)), member->id, (int)member->role, on_changed) == 0) {
		note("%s gives %" PRIu64 " the role %c", process->machine->address, member->id, "bVs"[member->role]);
	}
}

static void assign(struct process *process, void *member)
{
	submit(process, DQLITE_REQUEST_ASSIGN, run_assign, member);
}

/* Asks the leader for the change that the library chooses. Returns false if there is none. */
static bool change_a_role(struct process *process, enum occasion occasion)
{
	struct process *target = leader();
	if (target == NULL || !reaches(process->machine, target->machine)) {
		return false;
	}
	const struct raft_configuration *known = &target->node.raft.configuration;
	struct member members[MOST_MACHINES], change;
	for (unsigned i = 0; i < known->n; i++) {
		struct machine *machine = &machines[known->servers[i].id - 1];
		members[i] = (struct member){ machine->id, (uint64_t)known->servers[i].role, machine->domain, reaches(process->machine, machine) };
	}
	change.id = library->next_role(occasion, process->machine->id, members, known->n, &change.role);
	if (change.id != 0) {
		schedule(target, now + 1, assign, copy_of(&change, sizeof change));
	}
	return change.id != 0;
}

static void keep_roles(struct process *process, void *has_started)
{
	if (!process->hands_over && (has_started == NULL || process == leader())) {
		change_a_role(process, has_started == NULL ? ON_START : ON_ADJUSTMENT);
	}
	schedule(process, now + between(100, 2000), keep_roles, process);
}

/* The steps that follow SIGTERM. Unlike a real node, this one goes on after one has failed. */
void hand_over(struct process *process, void *argument)
{
	uintptr_t step = (uintptr_t)argument;
	if (step == 0) {
		note("%s hands over", process->machine->address);
		process->hands_over = change_a_role(process, ON_HANDOVER);
	} else if (step == 1) {
		raft_transfer(&process->node.raft, calloc(1, sizeof(struct raft_transfer)), 0, NULL);
	} else if (step == 2 && process->hands_over && leader() != NULL) {
		schedule(leader(), now + 1, assign, copy_of(&(struct member){ .id = process->machine->id, .role = RAFT_SPARE }, sizeof(struct member)));
		counts->handovers++;
	} else {
		return crash(process->machine);
	}
	schedule(process, now + between(1, one_in(2) ? 20 : 500), hand_over, (void *)(step + 1));
}

static void tick(struct process *process, void *argument)
{
	schedule(process, now + TICK + between(0, 2), tick, argument);
	process->tick(&process->node.raft_io);
}

static int init_io(struct raft_io *io, raft_id id, const char *address)
{
	(void)io, (void)id, (void)address;
	return 0;
}

static int start_io(struct raft_io *io, unsigned interval, raft_io_tick_cb on_tick, raft_io_recv_cb receive)
{
	process_of(io)->tick = on_tick;
	process_of(io)->receive = receive;
	schedule(process_of(io), now + interval, tick, NULL);
	return 0;
}

static raft_time loop_time(struct raft_io *io)
{
	return uv_now(&process_of(io)->node.loop) + process_of(io)->patches.lead;
}

static int random_between(struct raft_io *io, int least, int end)
{
	(void)io;
	return (int)between((uint64_t)least, (uint64_t)end - 1);
}

static void boot(struct process *process, void *argument)
{
	struct raft *raft = &process->node.raft;
	quorate_events_begin(&process->patches);
	quorate_engine_set_filter(&process->patches, library->calls, process->rust);
	if (raft_start(raft) != 0) {
		if (!process->machine->disk.is_full) {
			violated("a node does not start: %s", raft->errmsg);
		}
		counts->failed_starts++;
		return crash(process->machine);
	}
	process->node.running = true;
	if (has_fast_elections) {
		schedule(process, now + between(1, 100), watch, argument);
	}
	if (keeps_roles) {
		schedule(process, now + between(1, 500), keep_roles, NULL);
	}
}

void start(struct machine *machine)
{
	if (runs(machine)) {
		return;
	}
	note("%s starts", machine->address);
	struct process *before = machine->process, *process = calloc(1, sizeof *process);
	struct disk *disk = &machine->disk;
	dqlite_node *node = &process->node;
	raft_term last_term = disk->last >= disk->first ? disk->entries[disk->last].term : disk->snapshot.term;
	process->rust = library->start(before == NULL ? NULL : before->rust, last_term, disk->last);
	process->machine = machine;
	process->runs = true;
	/* A process in a sync ends after it. */
	process->blocked_until = time_of(before);
	process->patches.node = node;
	queue_init(&process->patches.views.all);
	node->raft_io = (struct raft_io){
		.version = 1, .init = init_io, .start = start_io, .send = send_to_peer, .time = loop_time, .random = random_between
	};
	attach_disk(&node->raft_io);
	attach_state(&node->raft_fsm);
	node->raft_fsm.data = &process->state;
	raft_init(&node->raft, &node->raft_io, &node->raft_fsm, machine->id, machine->address);
	node->raft.patches = &process->patches;
	node->raft.loop = &node->loop;
	raft_set_election_timeout(&node->raft, ELECTION_TIMEOUT);
	raft_set_heartbeat_timeout(&node->raft, TICK);
	raft_set_pre_vote(&node->raft, true);
	raft_set_max_catch_up_rounds(&node->raft, 100);
	raft_set_max_catch_up_round_duration(&node->raft, 50000);
	unsigned threshold = one_in(3) ? 1024 : (unsigned)between(2, 20);
	raft_set_snapshot_threshold(&node->raft, threshold);
	raft_set_snapshot_trailing(&node->raft, threshold + (unsigned)between(0, 10));
	machine->process = process;
	schedule(process, now, boot, NULL);
}

void crash(struct machine *machine)
{
	if (runs(machine)) {
		note("%s ends", machine->address);
		machine->process->runs = false;
		counts->crashes++;
	}
}
