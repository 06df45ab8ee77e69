/* Commits that are larger than the memory: PARTS.md. */
#ifndef QUORATE_PARTS_H
#define QUORATE_PARTS_H

#include "chores.h"
#include "common.h"
#include "storage/spill.h"

enum part_kind { MORE_PARTS = 1, LAST_PART, NO_MORE_PARTS };

/* A part is read while so many are under way. An entry of another database waits for no more. */
#define MOST_UNDER_WAY 2

/* A transaction that sender.c proposes. */
struct sender {
	struct chore chore;
	struct sender *next;
	struct exec *request;
	raft_apply_cb done;
	struct spill *spill;
	raft_term term;
	/* The pages of its database before it. */
	uint32_t before;
	struct slot {
		struct raft_apply entry;
		struct sender *sender;
		int64_t claim;
		bool is_used;
	} slots[MOST_UNDER_WAY];
	/* The thread makes the part with this number for this slot. Without a slot, it only waits. */
	bool is_reading;
	struct slot *slot;
	uint32_t number;
	struct raft_buffer part;
	/* The first frame that is not in a part, of those with bytes and of those without. */
	uint32_t next_stored, next_blank;
	/* Since when it has lacked the memory for a part, or 0. */
	uint64_t waits_since;
	/* The slot of the last part, once that is proposed. */
	struct slot *last;
	/* A code of raft, and an errno. */
	int status, error;
};

/* The state of these files in a node. */
struct parts {
	/* parts.c. NULL unless a transaction is unfinished. */
	struct unfinished *unfinished;
	/* sender.c: the transactions that wait or are being sent, and the entry that drops an unfinished one. */
	struct sender *senders;
	struct raft_apply drop;
	bool is_dropping;
	/* load.c: the staged pages that are being written. */
	struct upload *uploads;
	/* commit_parts.c: whether commits go in parts; the last entry that may be one; and whether a member waits for a snapshot. */
	atomic_bool are_wanted;
	raft_index last;
	bool wants_snapshot;
	/* The members whose last answer had no WANTS_COMMIT_PARTS. */
	uint64_t *refusers;
	unsigned refuser_count;
};

/* parts.c. The first is for the pages of a segment, as quorate_move_to_segment. */
void quorate_settle_parts(struct patches *patches, const struct logged_page *copies, size_t count, struct stored_file *file,
			  const char *start);
void quorate_drop_parts(struct patches *patches);
bool quorate_is_part(const struct raft_entry *entry);

/* sender.c. The first takes over the spill, and later calls `done` unless it returns a code of raft. */
int quorate_send_parts(struct exec *request, struct spill *spill, raft_apply_cb done);
void quorate_sender_tick(struct patches *patches);

/* commit_parts.c. The first sets `are_wanted`. */
void quorate_count_takers(struct patches *patches);
void quorate_takers_hear(struct patches *patches, uint64_t id, uint64_t features);
void quorate_takers_tick(struct patches *patches);

#endif
