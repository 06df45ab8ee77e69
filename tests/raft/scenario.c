/* A run: a cluster grows, goes through a storm of events, and has to recover. */
#include "world.h"

/* The limits for a write and for catching up, apart from the time of syncs, and for a failover with fast elections. */
#define WRITE_LIMIT 25000
#define CATCH_UP_LIMIT 20000
#define FAILOVER_LIMIT 2500
#define SYNCS_OF_RECOVERY 25
#define MOST_LEADERS 4

static uint64_t slowest_sync;

static struct machine *any_machine(void)
{
	return one_in(3) && leader() != NULL ? leader()->machine : &machines[between(0, machine_count - 1)];
}

static void on_leader(action *run, void *argument)
{
	if (leader() != NULL) {
		schedule(leader(), now, run, argument);
	}
}

/* Also the clients of a leader that has been replaced go on. */
static void serve(uint64_t time)
{
	for (uint64_t end = now + time; now < end;) {
		EACH(machine) {
			if (runs(machine) && machine->process->node.raft.state == RAFT_LEADER) {
				schedule(machine->process, now, one_in(2) ? write_once : read_once, NULL);
			}
		}
		pass(between(1, end - now < 400 ? end - now : 400));
	}
}

/* An administrator adds a machine, or else promotes it. In a storm, anything may be asked for. */
static void run_change(struct process *process, void *argument)
{
	const struct machine *machine = argument;
	struct raft *raft = &process->node.raft;
	struct raft_change *request = calloc(1, sizeof *request);
	int role = is_stormy ? (int)between(0, 4) : RAFT_VOTER, code;
	if (configurationGet(&raft->configuration, machine->id) == NULL) {
		code = raft_add(raft, request, machine->id, machine->address, on_changed);
		role = RAFT_SPARE;
	} else if (role == 3) {
		code = raft_remove(raft, request, machine->id, on_changed);
	} else {
		code = raft_assign(raft, request, machine->id, role == 4 ? RAFT_VOTER : role, on_changed);
	}
	if (code == 0) {
		note("%s gives %s the role %c", raft->address, machine->address, "bVs-V"[role]);
	}
}

static void change_member(struct process *process, void *machine)
{
	submit(process, DQLITE_REQUEST_ASSIGN, run_change, machine);
}

static void transfer(struct process *process, void *machine)
{
	counts->transfers += raft_transfer(&process->node.raft, calloc(1, sizeof(struct raft_transfer)), ((struct machine *)machine)->id, NULL) == 0;
}

static void heal(void)
{
	note("the network heals");
	EACH(machine) {
		machine->disk.is_full = false;
		EACH(other) {
			machine->to[other->id - 1].is_cut = false;
		}
	}
}

static void stop_gracefully(struct machine *machine)
{
	if (runs(machine)) {
		schedule(machine->process, now + between(0, 10), hand_over, NULL);
	}
}

static void strike(void)
{
	struct machine *machine = any_machine(), *other = any_machine();
	switch (between(0, 18)) {
	case 0:
		return crash(machine);
	case 1:
		crash(machine);
		return start(machine);
	case 2:
		return stop_gracefully(machine);
	case 3:
		EACH(one) {
			(other == machine ? crash : stop_gracefully)(one);
		}
		return;
	case 4:
		note("%s is cut off", machine->address);
		EACH(one) {
			one->to[machine->id - 1].is_cut = machine->to[one->id - 1].is_cut = one != machine;
		}
		return;
	case 5:
		note("%s does not reach %s", machine->address, other->address);
		machine->to[other->id - 1].is_cut = other != machine;
		return;
	case 6:
		if (runs(machine)) {
			note("%s is paused", machine->address);
			machine->process->blocked_until = time_of(machine->process) + between(100, 8000);
		}
		return;
	case 15:
		if (leader() != NULL && one_in(2)) {
			note("%s has a lock that stays", leader()->machine->address);
			leader()->is_locked = true;
		}
		return;
	case 7:
		return on_leader(transfer, machine);
	case 8:
		machine->disk.is_full = one_in(3);
		return;
	case 9 ... 12:
		return on_leader(change_member, machine);
	case 13 ... 14:
		return heal();
	default:
		EACH(one) {
			if (!one_in(4)) {
				start(one);
			}
		}
	}
}

static bool has_majority(const struct raft_configuration *members)
{
	unsigned running = 0;
	for (unsigned i = 0; i < members->n; i++) {
		running += members->servers[i].role == RAFT_VOTER && runs(&machines[members->servers[i].id - 1]);
	}
	return running > configurationVoterCount(members) / 2;
}

/* While a change of the voters is undecided, both the old and the new ones count. */
static bool majority_runs(void)
{
	EACH(machine) {
		const struct disk *disk = &machine->disk;
		struct raft_configuration members;
		for (raft_index index = disk->first > committed ? disk->first : committed + 1; index <= disk->last; index++) {
			if (disk->entries[index].type == RAFT_CHANGE && configurationDecode(&disk->entries[index].buf, &members) == 0 &&
			    !has_majority(&members)) {
				return false;
			}
		}
	}
	return has_majority(&committed_members);
}

/* Returns the time until a write was acknowledged. Gives up if a change of roles has cost the majority. */
static uint64_t await_write(uint64_t limit, const char *failure)
{
	uint64_t began = now, before = acknowledged, asked = 0;
	for (struct process *last = NULL; acknowledged == before && majority_runs(); pass(20)) {
		if (now - began > limit) {
			violated("%s", failure);
		}
		if (leader() != last || now - asked > 200 + 2 * slowest_sync) {
			on_leader(write_once, NULL);
			last = leader();
			asked = now;
		}
	}
	return now - began;
}

static void await_replicas(void)
{
	uint64_t began = now, writes = acknowledged, parts = 0;
	EACH(machine) {
		const struct raft_server *member;
		while (runs(machine) && (member = configurationGet(&committed_members, machine->id)) != NULL && member->role != RAFT_SPARE &&
		       machine->process->state.writes < writes && majority_runs()) {
			if (now - began > CATCH_UP_LIMIT + (10 + parts) * slowest_sync) {
				violated("a node does not catch up");
			}
			uint64_t before = machine->process->state.writes;
			pass(100);
			/* Each part of a backlog takes a sync. */
			parts += machine->process->state.writes > before;
		}
	}
}

static void await_recovery(void)
{
	uint64_t elections = counts->elections;
	uint64_t outage = await_write(WRITE_LIMIT + SYNCS_OF_RECOVERY * slowest_sync, "a majority takes no write");
	if (counts->elections - elections > MOST_LEADERS) {
		violated("each new leader is deposed");
	}
	if (slowest_sync < 100 && outage > counts->longest_outage) {
		counts->longest_outage = outage;
	}
	await_replicas();
}

static void await_stable_roles(void)
{
	uint64_t first = counts->role_changes, last;
	do {
		last = counts->role_changes;
		pass(5000 + 10 * slowest_sync);
		if (last - first > 15) {
			violated("the roles keep changing");
		}
	} while (last != counts->role_changes);
}

/* The leader dies soon after a follower has restarted. */
static void fail_over(void)
{
	struct machine *follower = &machines[between(0, machine_count - 1)];
	if (leader() == NULL || follower == leader()->machine || configurationVoterCount(&committed_members) < 3) {
		return;
	}
	crash(follower);
	on_leader(write_once, NULL);
	pass(50);
	start(follower);
	pass(between(0, 800));
	if (leader() != NULL) {
		crash(leader()->machine);
		uint64_t installed = counts->installed_snapshots, gap = await_write(WRITE_LIMIT, "a majority takes no write");
		if (installed == counts->installed_snapshots) {
			counts->failovers++;
			counts->longest_failover = gap > counts->longest_failover ? gap : counts->longest_failover;
			if (gap > FAILOVER_LIMIT) {
				violated("a failover is slow");
			}
		}
	}
}

/* A transfer times out, and then only its target confirms the leader. The late message would free that one to vote at any moment. */
static void delay_transfer(void)
{
	has_fast_elections = keeps_roles = false;
	EACH(machine) {
		crash(machine);
		start(machine);
	}
	await_recovery();
	struct process *first = leader();
	if (first == NULL || configurationVoterCount(&committed_members) != 3) {
		return;
	}
	struct machine *target = first->machine;
	while (target == first->machine || configurationIndexOfVoter(&committed_members, target->id) == committed_members.n) {
		target = any_machine();
	}
	struct channel *links = first->machine->to;
	links[target->id - 1].is_congested = true;
	on_leader(transfer, target);
	serve(7000);
	EACH(other) {
		links[other->id - 1].is_cut = other != target;
	}
	pass(100);
	uint64_t until = first->patches.lease.until;
	serve(1000);
	counts->late_transfers += leader() == first && until != 0;
	if (first->patches.lease.until > until) {
		violated("a lease rests on the target of a transfer");
	}
}

static void write_many(uint64_t count)
{
	for (; count > 0; count--) {
		on_leader(write_once, NULL);
		pass(15);
	}
}

/* The leader makes one change at a time. */
static void change_in_turn(const struct raft *raft, struct machine *machine)
{
	for (uint64_t began = now; raft->leader_state.change != NULL; pass(1)) {
		if (now - began > CATCH_UP_LIMIT) {
			violated("a change of the members does not end");
		}
	}
	on_leader(change_member, machine);
	pass(100);
}

/* The last node starts late, gets parts or a snapshot, and crashes with the leader at the moment of its promotion.
 * The leader returns only if the others make no majority. */
static void restart_at_promotion(void)
{
	struct machine *last = machines + machine_count - 1;
	slowest_sync = 10;
	start(machines);
	pass(500);
	struct raft *first = &machines->process->node.raft;
	unsigned entries = one_in(2) ? 8 : 1024;
	raft_set_snapshot_threshold(first, entries);
	raft_set_snapshot_trailing(first, entries);
	for (struct machine *machine = machines + 1; machine < last; machine++) {
		start(machine);
		change_in_turn(first, machine);
		change_in_turn(first, machine);
	}
	write_many(between(1, 40));
	change_in_turn(first, last);
	change_in_turn(first, last);
	write_many(between(0, 60));
	start(last);
	for (uint64_t began = now; configurationVoterCount(&first->configuration) < machine_count; pass(1)) {
		if (now - began > CATCH_UP_LIMIT) {
			violated("a node is not promoted");
		}
	}
	machines->to[last->id - 1].is_cut = true;
	crash(last);
	pass(50);
	crash(machines);
	pass(100);
	heal();
	start(last);
	if (!majority_runs()) {
		start(machines);
	}
	await_recovery();
}

static void leave(struct process *process, void *nothing)
{
	(void)nothing;
	static struct raft_change request;
	if (raft_remove(&process->node.raft, &request, process->machine->id, NULL) != 0) {
		violated("the leader cannot leave");
	}
}

/* The leader of two removes itself, and the other cannot store a new term, neither before nor after a restart. It must not lead in that of the first. */
static void leave_to_full_disk(void)
{
	slowest_sync = 10;
	start(machines);
	start(machines + 1);
	for (int step = 0; step < 2; step++) {
		pass(500);
		on_leader(change_member, machines + 1);
	}
	serve(CATCH_UP_LIMIT);
	on_leader(leave, NULL);
	for (uint64_t began = now; committed_members.n > 1; pass(1)) {
		if (now - began > WRITE_LIMIT) {
			violated("the leader does not leave");
		}
	}
	uint64_t failed = counts->failed_terms;
	machines[1].disk.is_full = true;
	serve(one_in(2) ? 10000 : 0);
	crash(machines + 1);
	start(machines + 1);
	serve(10000);
	counts->full_survivors += counts->failed_terms > failed;
	heal();
	start(machines + 1);
	await_recovery();
}

void run_scenario(uint64_t seed)
{
	bool is_storm = seed % 25 != 0;
	machine_count = seed % 100 == 0 ? 2 : !is_storm ? 2 + seed / 25 % 3 : one_in(20) ? 1 : (unsigned)between(2, MOST_MACHINES);
	has_fast_elections = !one_in(4);
	keeps_roles = one_in(2) && is_storm;
	quorate_part_size = 1024;
	bool has_slow_links = one_in(5), has_slow_disks = one_in(6), are_all_slow = one_in(2);
	EACH(machine) {
		machine->id = (raft_id)(machine - machines) + 1;
		machine->address[0] = (char)('0' + machine->id);
		machine->domain = between(0, 2);
		machine->disk.first = 1;
		machine->disk.sync_time = between(1, 10);
		for (unsigned i = 0; i < machine_count; i++) {
			machine->to[i] = (struct channel){ .latency = has_slow_links ? 100 : 2, .time_per_kilobyte = has_slow_links ? 100 : 1 };
		}
	}
	found_cluster(machines);
	if (!is_storm) {
		return seed % 100 == 0 ? leave_to_full_disk() : restart_at_promotion();
	}
	EACH(machine) {
		start(machine);
		for (int step = one_in(8); step < 2; step++) {
			serve(between(100, 1000));
			on_leader(change_member, machine);
		}
	}
	slowest_sync = has_slow_disks ? between(500, 2000) : 10;
	EACH(machine) {
		machine->disk.sync_time = are_all_slow || one_in(2) ? slowest_sync : machine->disk.sync_time;
	}

	is_stormy = true;
	bool is_repaired = one_in(2);
	for (uint64_t left = between(1, 40); left > 0; left--) {
		strike();
		/* Most events need a leader. */
		if (is_repaired && leader() == NULL && one_in(2)) {
			heal();
			EACH(machine) {
				start(machine);
			}
			for (int wait = 0; wait < 1000 && leader() == NULL; wait++) {
				pass(10);
			}
		}
		serve(between(0, one_in(3) ? 8000 : one_in(2) ? 500 : 15));
	}
	/* Pauses and handovers end. */
	EACH(machine) {
		pass(time_of(machine->process) - now);
	}
	pass(2000);
	is_stormy = false;
	heal();
	for (unsigned tries = 0; !majority_runs(); tries++) {
		if (tries == 1000) {
			violated("the cluster has no voter");
		}
		start(any_machine());
	}
	await_recovery();

	bool was_partial = false;
	EACH(machine) {
		was_partial |= !runs(machine);
		start(machine);
	}
	counts->partial_majorities += was_partial;
	await_recovery();
	await_stable_roles();
	await_recovery();
	if (has_fast_elections && !has_slow_disks && !has_slow_links) {
		fail_over();
	}
	if (!has_slow_disks && !has_slow_links) {
		delay_transfer();
	}
}
