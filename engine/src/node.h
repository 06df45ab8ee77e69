/* Our state of one node. */
#ifndef QUORATE_NODE_H
#define QUORATE_NODE_H

#include "disk/disk.h"
#include "limits/limits.h"
#include "pages/pages.h"
#include "raft/raft.h"
#include "requests/loadable.h"
#include "requests/threads.h"
#include "requests/writers.h"
#include "storage/parts.h"
#include "storage/storage.h"
#include "watch.h"
#include "watches/watches.h"

/* What is added to a node. Its raft, its VFS and its loop point to it. */
struct patches {
	dqlite_node *node;
	/* What dqlite_version() returns. */
	char version[32];
	bool has_exact_values;
	/* databases.c: whether no client may open a database or add a node yet. */
	atomic_bool is_withheld;
	/* The milliseconds by which raft's clock is ahead. */
	_Atomic uint64_t lead;
	/* What another thread wants added to that, and the lease's `heard` before it decided so. */
	struct {
		_Atomic uint64_t milliseconds, heard;
	} advance;
	/* elections.c. The times are those of raft. */
	struct {
		/* The node begins no election before this. */
		raft_time not_before;
		/* How long it has last taken to store a term or a vote. */
		raft_time sync;
		/* The last term for whose candidate it has waited after a pre-vote. */
		raft_term awaited;
	} elections;
	/* The function of raft_io that was replaced. */
	__typeof__(((struct raft_io *)0)->time) time;
	struct filter filter;
	struct threads threads;
	struct lease lease;
	struct watch watch;
	struct peers peers;
	struct promotions promotions;
	struct limits limits;
	struct quota quota;
	struct on_disk disk;
	struct log_size log_size;
	struct loadables loadables;
	/* NULL if the node shares no pages. */
	struct arena *arena;
	/* What is told if raft gives up while the node runs. */
	void (*on_failure)(const void *context, const char *cause);
	const void *failure_context;
	/* pins.c: the copies that clients read. */
	struct pin *pins;
	/* copies.c: the function of raft_fsm that was replaced. */
	__typeof__(((struct raft_fsm *)0)->restore) copies_restore;
	struct dump *dumps;
	struct feed feed;
	struct waiters waiters;
	struct views views;
	/* The entry that is being applied, or the last one of the snapshot that is; otherwise 0. */
	raft_index applying;
	/* commits.c: the pages of a large entry, and whether slices copy them. */
	struct staging *staging;
	bool is_staging;
	struct parts parts;
	/* The connections that have a database open. */
	atomic_uint client_count;
	/* writers.c: those of each open database, and the times that a statement has found a write lock taken. */
	queue writers;
	uint64_t lock_waits;
	struct commit_totals commit_totals;
	/* chores.c */
	raft_index trimmed_snapshot;
	uint64_t next_trim;
	/* replication.c: the entry that the leader cannot apply, and one that is too large for its followers; and for how many ticks. */
	struct obstacle {
		raft_index entry;
		unsigned ticks;
	} stuck, refused;
	/* replication.c: when the follower last said that a message is still arriving. */
	raft_time said_busy;
};

#endif
