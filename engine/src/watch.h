/* What the rest of the engine uses of watch.c. */
#ifndef QUORATE_WATCH_H
#define QUORATE_WATCH_H

#include "common.h"
#include "limits/limits.h"
#include "requests/sessions.h"

/* Has `put` append the facts of the node to the answer, and returns its code. */
typedef int describe_node(const void *context, int (*put)(struct buffer *, const void *, size_t), struct buffer *answer);

/* Only the loop uses this. Times are nanoseconds of uv_hrtime. */
struct watch {
	/* NULL if nobody watches the node. */
	const struct watch_calls *calls;
	describe_node *describe;
	const void *context;
	bool wants_totals;
	/* What was reported last. */
	unsigned short state;
	raft_term term;
	raft_id leader;
	raft_index configuration;
	bool lags;
	struct watched_member *members;
	unsigned member_count;
	/* The term of the last leader that was heard, and the last entry that it has called committed. */
	raft_term leader_term;
	raft_index leader_commit;
	uint64_t elections;
	/* As of the last tick. */
	struct session_totals sessions;
	struct page_totals pages;
	uint64_t memory[FIGURES], next_account;
	/* The write to the log that is under way. It has no bytes if there is none. */
	uint64_t write_began, write_size;
	/* The functions of raft_io that were replaced. */
	__typeof__(((struct raft_io *)0)->set_term) set_term;
	__typeof__(((struct raft_io *)0)->set_vote) set_vote;
};

/* For an attached node. The first is called before raft has a message. The second reports the node only if it has changed. */
void quorate_watch_message(struct patches *patches, const struct raft_message *message);
void quorate_watch_changes(struct patches *patches);
void quorate_watch_end(struct patches *patches);
int quorate_put_facts(struct patches *patches, struct buffer *answer);

#endif
