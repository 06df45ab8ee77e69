/* Tells clients which tables have been written: see README.md. */
#ifndef QUORATE_WATCHES_H
#define QUORATE_WATCHES_H

#include "common.h"

#define MOST_WRITTEN 256

/* The root pages of the b-trees that some commits have changed. With a count above MOST_WRITTEN, it stands for all. */
struct written {
	unsigned count;
	uint32_t roots[MOST_WRITTEN];
};

/* What has changed in one database. Its struct writers has it from the first question on. */
struct changes {
	/* Of the owner of the write lock; of the commits that wait for an entry, under the mutex of the writers; and of that entry. */
	struct written open, sealed, proposed;
	/* The rest belongs to the loop. This is the last entry that may have changed anything. */
	raft_index of_all;
	/* Whether a request is held for one of these, and the last entry that may have changed it. The list is sorted. */
	struct watched {
		uint32_t root;
		bool is_awaited;
		raft_index entry;
	} any, *trees;
	unsigned count;
};

/* The requests that are held, and whether one may have news. */
struct waiters {
	queue all;
	bool is_due;
};

/* written.c. These need the mutex of the writers. The first is for a client that gets the write lock, the second for its sealed commit,
 * and the third for the entry that takes all sealed ones. */
void quorate_begin_written(struct client *client);
void quorate_seal_written(struct client *client);
void quorate_propose_written(struct writers *writers);
/* For the owner of the lock, whose commit bypasses the b-trees. */
void quorate_write_all(struct client *client);
/* For the loop, when it has applied an entry of sealed commits. */
void quorate_publish_shared(struct writers *writers);
/* For the loop. The first returns NULL without memory. The second returns what is known of a root, which is ANY_TREE for all. */
struct changes *quorate_changes_of(struct writers *writers);
struct watched *quorate_watched(struct changes *changes, uint64_t root);
void quorate_free_changes(struct changes *changes);

/* waiters.c. The first returns false unless the request is a question about changes. The second deals with one. */
bool quorate_asks_for_changes(const struct request_call *call);
bool quorate_waiters_handle(const struct request_call *call);
/* Answers the requests that have news. That may close their connections. */
void quorate_wake_waiters(struct patches *patches);
void quorate_forget_waiter(struct gateway *gateway);

/* trees.c */
void quorate_trees_begin(sqlite3 *db);

#endif
