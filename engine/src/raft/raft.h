/* What the other folders use of the lease, of replication and of the filter of messages. */
#ifndef QUORATE_RAFT_H
#define QUORATE_RAFT_H

#include "common.h"

/* The filter of messages.c, and the functions of raft that were replaced for it. */
struct filter {
	const struct filter_calls *calls;
	const void *context;
	__typeof__(((struct raft_io *)0)->start) start;
	__typeof__(((struct raft_io *)0)->send) send;
	__typeof__(((struct raft_fsm *)0)->apply) apply;
	raft_io_recv_cb receive;
};

/* What a leader knows of its majority, and the requests that wait for it. Times are nanoseconds. */
struct lease {
	uint64_t started, last_time;
	/* When a leader was last heard, or 0. Other threads read it. */
	_Atomic uint64_t heard;
	/* For the loop: whether the node had no vote then. */
	bool has_heard_without_vote;
	/* Whether a candidate has called since. */
	atomic_bool is_asked_to_vote;
	/* The term that the rest belongs to. */
	raft_term term;
	uint64_t term_began;
	/* The end of the log during the last transfer of the leadership. */
	raft_index transfer_index;
	struct voter *voters;
	unsigned count;
	struct held_request *first, *last;
	/* The end of the log when the term began. */
	raft_index inherited;
	/* For other threads: until when the node may begin a read without asking, which for the only voter is UINT64_MAX. From the second
	 * on, reads go through the loop, which renews the lease. */
	_Atomic uint64_t until, renewal;
	/* For other threads: no statement has seen a later entry. */
	_Atomic uint64_t visible;
	/* Set by other threads: a client reads on a follower once that has applied this entry. */
	_Atomic uint64_t awaited;
	/* The functions of raft that were replaced. */
	__typeof__(((struct raft_io *)0)->send) send;
	__typeof__(((struct raft_fsm *)0)->apply) apply;
};

/* The state of peers.c. */
struct peers {
	/* What is known of the connection that is being accepted, or read. */
	struct caller caller;
	/* The last node whose messages were reported. */
	bool has_told_of_stray;
	raft_id stray;
	/* The lead of raft's clock at the last look. */
	uint64_t lead;
};

/* The state of promotions.c. */
struct promotions {
	struct promotion *suspended;
	/* The ticks since the node that raft is promoting has answered. */
	unsigned silent_ticks;
};

/* promotions.c. The first answers each suspended promotion that is over. The second is called before raft has an answer of a node. */
void quorate_promotions_settle(struct patches *patches);
void quorate_promotions_hear(struct patches *patches, raft_id id);
void quorate_promotions_tick(struct patches *patches);

/* links.c. False for a node that is not attached, which treats its peers as dqlite does. */
bool quorate_verifies_peers(const struct raft_io *io);
/* resources.c. Gives the program a warning. */
__attribute__((format(printf, 1, 2))) void quorate_tell(const char *format, ...);

/* lease.c. A request that is held is released later, unless its connection is forgotten first. */
enum hold { RUN, HELD, NO_MEMORY };
enum hold quorate_lease_hold(struct patches *patches, const struct request_call *call);
/* Gives out the first request that is held, with the milliseconds that it has waited, if it is confirmed or the node does not lead: dqlite
 * then refuses it itself. Otherwise this asks the voters, with `repeats` also those that owe an answer. */
bool quorate_lease_release(struct raft *raft, bool repeats, struct request_call *call, uint64_t *waited);
void quorate_lease_forget(struct patches *patches, struct gateway *gateway);
/* Returns false for a message that raft must not see. */
bool quorate_lease_hear(struct raft *raft, const struct raft_message *message);
void quorate_note_heard(struct raft *raft);
/* For the loop. Advances raft's clock, if another thread has asked for that and its reason still holds. */
void quorate_take_advance(struct patches *patches);
/* For the thread of a statement. Reports whether the client may begin a read that the loop does not see. */
bool quorate_lease_is_fresh(const struct client *client);
/* Reports whether the next statement of a connection needs the lease. */
bool quorate_may_begin_reading(sqlite3 *db);
/* Tells other threads and processes what holds now. */
void quorate_lease_publish(struct patches *patches);
/* Does that, and tells the followers that wait for it of the last commit. */
void quorate_announce_applied(struct patches *patches);
/* Sends a message without entries, which may be lost. */
void quorate_send(struct raft *raft, const struct raft_message *message);
void quorate_lease_begin(struct patches *patches);
void quorate_lease_end(struct patches *patches);

/* events.c. Begins the lease, and has it told of each entry that is applied, until quorate_lease_end. */
void quorate_events_begin(struct patches *patches);

/* replication.c. The bytes of entries in one message of a backlog, which only a simulation changes. */
extern size_t quorate_part_size;
void quorate_replication_tick(struct raft *raft);

/* resources.c. As quorate_warn, with another cause. */
void quorate_warn_of(struct raft_io *io, const char *what, const char *cause);

/* resources.c. Has a leader take a snapshot after its next entry, and reports whether this call has brought that about. */
bool quorate_ask_for_snapshot(struct raft *raft);

/* resources.c. Returns the limit of open files, which it raises if it can, should that be `needed` or less. */
uint64_t quorate_most_descriptors(uint64_t needed);
/* Returns how many descriptors are reserved under such a limit. */
uint64_t quorate_reserve_of(uint64_t limit);
/* For any thread. Whether a descriptor is one of the last, which nothing but the log and the guests may keep. */
bool quorate_is_reserved(int descriptor);

#endif
