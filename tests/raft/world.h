/* A simulation of the engine's raft: README.md. Each seed runs in a process of its own, which frees nothing. Times are milliseconds. */
#include "node.h"
#include "requests/requests.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "src/protocol.h"
#include "src/raft/configuration.h"
#include "src/raft/log.h"
#include "src/raft/membership.h"
#include "src/raft/snapshot.h"

#define MOST_MACHINES 5
#define MOST_ENTRIES 4096
#define EACH(name) for (struct machine *name = machines; name < machines + machine_count; name++)

/* What the library does in Rust: src/embedded/node/consensus/simulation.rs has the same types. */
struct member {
	uint64_t id, role, domain, is_online;
};
enum occasion { ON_START, ON_HANDOVER, ON_ADJUSTMENT };
enum sight { NEW_LEADER, ANSWERS, BUSY, DENIES, UNREACHABLE, NOT_ASKED };
struct library {
	const struct filter_calls *calls;
	/* Returns what a process has in Rust, which is also the context of `calls`. `before` is that of the last one on its disk. */
	void *(*start)(void *before, uint64_t last_term, uint64_t last_index);
	/* Returns 0 to start an election, or else the pause before the next look at the leader. */
	uint64_t (*watch)(void *process, uint64_t sight, uint64_t silence, bool is_asked_to_vote);
	/* Returns the node that is to get `role`, or 0. */
	uint64_t (*next_role)(uint64_t occasion, uint64_t own, const struct member *members, size_t count, uint64_t *role);
};

struct disk {
	raft_term term;
	raft_id vote;
	struct raft_snapshot snapshot;
	/* By their index. */
	struct raft_entry entries[MOST_ENTRIES];
	raft_index first, last;
	uint64_t sync_time;
	bool is_full;
};

/* One direction between two machines. */
struct channel {
	/* Only the questions of the lease arrive, through the side channel. */
	bool is_congested;
	bool is_cut;
	uint64_t latency, time_per_kilobyte, free_at, last_arrival;
};

struct machine {
	raft_id id;
	char address[2];
	uint64_t domain;
	struct disk disk;
	struct channel to[MOST_MACHINES];
	/* The last one, which may have ended. */
	struct process *process;
};

/* The replicated state: the number of writes, and a hash of them in their order. */
struct state {
	uint64_t writes, hash;
	char ballast[2000];
};

struct process {
	dqlite_node node;
	struct patches patches;
	struct machine *machine;
	void *rust;
	struct state state;
	bool runs, hands_over, has_led;
	/* A client keeps it from applying writes, for as long as it leads. */
	bool is_locked;
	/* The loop does nothing before the first, and the disk nothing before the second. */
	uint64_t blocked_until, disk_free_at;
	raft_io_tick_cb tick;
	raft_io_recv_cb receive;
	raft_id watched;
	/* The leader that it followed after its last step, or 0. */
	raft_id followed;
};

/* What the runs have reached; tests/raft/README.md. */
#define COUNTS(X) X(writes) X(reads) X(elections) X(early_elections) X(role_changes) X(transfers) X(handovers) X(crashes) \
	X(installed_snapshots) X(truncations) X(failed_writes) X(failed_installs) X(failed_terms) X(failed_starts) X(stuck_leaders) \
	X(partial_majorities) X(failovers) X(outdated_decisions) X(deposed_heartbeats) X(late_transfers) X(full_survivors)
#define FIELD(name) uint64_t name;
struct counts {
	COUNTS(FIELD)
	uint64_t longest_outage, longest_failover;
};

/* lease.c */
uint64_t quorate_engine_silence(struct patches *patches);

/* world.c */
extern const struct library *library;
extern struct counts *counts;
extern struct machine machines[MOST_MACHINES];
extern unsigned machine_count;
extern uint64_t now;
typedef void action(struct process *process, void *argument);
uint64_t between(uint64_t least, uint64_t most);
bool one_in(uint64_t count);
void *copy_of(const void *bytes, size_t size);
/* The time as a process has it, which is ahead of `now` after a call that blocks. */
uint64_t time_of(const struct process *process);
/* Runs on the loop of a process, unless that ends before. */
void schedule(struct process *process, uint64_t time, action *run, void *argument);
void pass(uint64_t time);
__attribute__((format(printf, 1, 2))) void note(const char *format, ...);
__attribute__((format(printf, 1, 2), noreturn)) void violated(const char *format, ...);

/* disk.c, network.c */
void attach_disk(struct raft_io *io);
void found_cluster(struct machine *machine);
int send_to_peer(struct raft_io *io, struct raft_io_send *request, const struct raft_message *message, raft_io_send_cb sent);
bool reaches(const struct machine *one, const struct machine *other);
extern bool is_stormy;

/* process.c */
extern bool has_fast_elections, keeps_roles;
struct process *process_of(struct raft_io *io);
bool runs(const struct machine *machine);
/* Returns the leader with the highest term, or NULL. */
struct process *leader(void);
void start(struct machine *machine);
void crash(struct machine *machine);
action hand_over;
void on_changed(struct raft_change *request, int status);

/* clients.c */
extern uint64_t acknowledged;
extern raft_index committed;
extern struct raft_configuration committed_members;
void attach_state(struct raft_fsm *fsm);
action write_once, read_once;
void check_safety(struct process *process);
/* Passes a request of this type through the lease, as a client's connection does. */
void submit(struct process *process, int type, action *run, void *argument);

/* scenario.c */
void run_scenario(uint64_t seed);
