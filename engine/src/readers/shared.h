/* The file in memory that has the pages of a node, for readers in any process of its machine. src/embedded/node/reader/README.md is the
 * design.
 *
 * It is an array of slots, and slot 0 is the node's. Only the node's loop writes. */
#ifndef QUORATE_SHARED_H
#define QUORATE_SHARED_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

/* Raise it with any change to this file, or to what a reader answers. */
#define SHARED_FORMAT "5"
/* The same for a viewer, which reads only pages, and so may have any build of SQLite. */
#define PAGES_FORMAT 1
#define SLOT_SIZE 4096

struct shared_node {
	/* The format, and the hash of SQLite's source. */
	char build[128];
	/* The namespace whose clock `until` is of. */
	uint64_t clock;
	/* The id of the loop's thread. It is a robust futex, so the kernel clears it when that thread ends, before the lock of the
	 * directory is free. */
	_Atomic uint32_t owner;
	/* Odd while a database or a table of pages changes. What was read between two equal, even values is whole. */
	_Atomic uint64_t sequence;
	/* Before this time, no other node has committed anything that this one lacks: see `struct lease`. */
	_Atomic uint64_t until;
	/* The pages have all entries of the log up to this one. */
	_Atomic uint64_t applied;
	_Atomic uint32_t first_database;
	/* struct robust_list_head of Linux, and its only entry, which leads to `owner`. An out-of-memory kill may free the private memory
	 * of a process before the kernel has read this. */
	struct futex_list {
		void *first;
		long futex_offset;
		void *pending;
		void *entry;
	} robust;
	uint32_t pages_format;
	_Atomic uint64_t term;
	/* Odd while an entry or a snapshot is applied. The node makes it odd before it looks at the words. */
	_Atomic uint64_t applies;
};

/* The only part of the file that a client writes. Each has a cache line, and their slots are never used for anything else. */
struct shared_word {
	/* The entry whose state the client reads, or 0. */
	_Alignas(64) _Atomic uint64_t wanted;
	/* The word is the client's for as long as this stays. */
	_Atomic uint64_t ticket;
};

/* Where a page is, and the commit that has written it. With slot 0, only the node can read it. */
struct shared_page {
	uint32_t slot, commit;
	/* Unless this is 0, the slot names a file. It is the offset in a snapshot; for a segment, that is the upper half, and the checksum
	 * the lower one. */
	uint64_t position;
};

/* A file that never changes. Raft may have removed it. */
struct shared_file {
	uint64_t device, inode;
	bool is_snapshot;
	char path[2048];
};

/* The table of a database has two levels of slots: a branch lists leaves, and a leaf has pages. */
#define LEAF_SIZE (SLOT_SIZE / sizeof(struct shared_page))
#define BRANCH_SIZE (SLOT_SIZE / sizeof(uint32_t))
#define MOST_BRANCHES 512

/* A version of a database is the sum of its token and a commit. */
struct shared_database {
	/* Random, and 0 once the database is deleted or replaced by a snapshot. The slot may then be used for anything. */
	_Atomic uint64_t token;
	/* The entry of commit 1, and that of the last commit. No entry has a lower commit than `entry - first_entry + 1`. */
	uint64_t first_entry;
	_Atomic uint64_t changed;
	_Atomic uint32_t commit, page_count;
	uint32_t next;
	char name[512];
	uint32_t branches[MOST_BRANCHES];
};

_Static_assert(sizeof(struct shared_database) <= SLOT_SIZE, "a database has one slot");

/* Returns the last commit that is known to be no later than `entry`. The node stores `changed` before `commit`. */
static inline uint32_t quorate_commit_at(const struct shared_database *database, uint64_t entry)
{
	uint32_t last = database->commit;
	return database->changed <= entry ? last : entry < database->first_entry ? 0 : (uint32_t)(entry - database->first_entry + 1);
}

/* arena.c. Fills the first two fields as this process would. */
void quorate_describe_process(struct shared_node *node);

#endif
