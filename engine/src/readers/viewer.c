/* Reads the pages of a replica for a program's own SQLite: src/vfs/README.md. src/embedded/node/reader/viewer.rs is the caller. */
#include "readers/readers.h"
#include "requests/requests.h"

#include <fcntl.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

/* How often a viewer looks while the node applies an entry, and how often it gives way to the node. */
#define SPINS 2000
#define YIELDS 4

struct viewer {
	struct replica replica;
	/* NULL if it cannot be mapped. */
	struct shared_word *word;
	uint64_t ticket;
};

/* `Version` in src/net/replica.rs. */
struct version {
	uint64_t term, changed, entry;
	uint32_t pages;
};

EXPORTED enum read_result quorate_engine_viewer_open(int file, const char *name, uint64_t offset, uint64_t ticket, struct viewer **opened);
EXPORTED void quorate_engine_viewer_close(struct viewer *viewer);
EXPORTED enum read_result quorate_engine_viewer_look(struct viewer *viewer, bool keeps, struct version *version);
EXPORTED bool quorate_engine_viewer_is_current(struct viewer *viewer, bool trusts_lease);
EXPORTED void quorate_engine_viewer_keep(struct viewer *viewer, uint64_t entry);
EXPORTED enum read_result quorate_engine_viewer_read(struct viewer *viewer, const struct version *version, uint32_t number, void *page);

/* A larger page of the system would let a stray pointer of the program reach the pages of a database. */
static struct shared_word *map_word(int file, uint64_t offset)
{
	char path[48];
	snprintf(path, sizeof path, "/proc/thread-self/fd/%d", file);
	int writable = sysconf(_SC_PAGESIZE) == SLOT_SIZE && offset % sizeof(struct shared_word) == 0 ? open(path, O_RDWR | O_CLOEXEC) : -1;
	if (writable < 0) {
		return NULL;
	}
	char *slot = mmap(NULL, SLOT_SIZE, PROT_READ | PROT_WRITE, MAP_SHARED, writable, (off_t)(offset / SLOT_SIZE * SLOT_SIZE));
	close(writable);
	return slot == MAP_FAILED ? NULL : (struct shared_word *)(slot + offset % SLOT_SIZE);
}

/* The word is that of COPY_VIEW_WORD. */
enum read_result quorate_engine_viewer_open(int file, const char *name, uint64_t offset, uint64_t ticket, struct viewer **opened)
{
	struct viewer *viewer = calloc(1, sizeof *viewer);
	if (viewer == NULL) {
		return NOT_NOW;
	}
	enum read_result result = quorate_replica_open(&viewer->replica, file, name, false);
	if (result == ANSWERED) {
		viewer->ticket = ticket;
		viewer->word = map_word(file, offset);
		/* The file may be that of another start of the node, in which this slot has a page. */
		result = viewer->word == NULL || viewer->word->ticket == ticket ? ANSWERED : GONE;
	}
	if (result == ANSWERED) {
		*opened = viewer;
	} else {
		quorate_engine_viewer_close(viewer);
	}
	return result;
}

void quorate_engine_viewer_close(struct viewer *viewer)
{
	if (viewer->word != NULL) {
		munmap((void *)((uintptr_t)viewer->word / SLOT_SIZE * SLOT_SIZE), SLOT_SIZE);
	}
	quorate_replica_end_query(&viewer->replica);
	quorate_replica_close(&viewer->replica);
	free(viewer);
}

static bool is_gone(const struct viewer *viewer)
{
	return quorate_replica_is_gone(&viewer->replica) || (viewer->word != NULL && viewer->word->ticket != viewer->ticket);
}

/* Has the node keep the state after `entry`, unless it has changed that already. 0 ends that. */
void quorate_engine_viewer_keep(struct viewer *viewer, uint64_t entry)
{
	if (viewer->word != NULL && viewer->word->ticket == viewer->ticket) {
		viewer->word->wanted = entry;
	}
	if (entry == 0) {
		quorate_replica_end_query(&viewer->replica);
	}
}

/* Tells the last state of the replica. With `keeps`, the node keeps that: it has begun to apply nothing before the word was written. */
enum read_result quorate_engine_viewer_look(struct viewer *viewer, bool keeps, struct version *version)
{
	const struct shared_node *node = viewer->replica.node;
	const struct shared_database *database = viewer->replica.database;
	for (int attempt = 0; attempt < SPINS + YIELDS && (!keeps || viewer->word != NULL); attempt++) {
		uint64_t applies = node->applies;
		if (applies % 2 == 0) {
			*version = (struct version){ node->term, database->changed, node->applied, database->page_count };
			version->entry = version->entry < version->changed ? version->changed : version->entry;
			if (keeps) {
				quorate_engine_viewer_keep(viewer, version->entry);
			}
			if (is_gone(viewer)) {
				return GONE;
			}
			if (node->applies == applies) {
				return ANSWERED;
			}
		}
		if (attempt >= SPINS) {
			sched_yield();
		}
	}
	return is_gone(viewer) ? GONE : NOT_NOW;
}

/* Reports whether no other node has committed anything that this one lacks. A look has to follow. */
bool quorate_engine_viewer_is_current(struct viewer *viewer, bool trusts_lease)
{
	uint64_t until = viewer->replica.node->until;
	return until == UINT64_MAX || (trusts_lease && viewer->replica.shares_clock && quorate_boot_time() < until);
}

/* With NOT_THIS, the node has reached that state, and may have the page. */
enum read_result quorate_engine_viewer_read(struct viewer *viewer, const struct version *version, uint32_t number, void *page)
{
	struct replica *replica = &viewer->replica;
	if (replica->node->applied < version->changed) {
		return NOT_NOW;
	}
	replica->commit = quorate_commit_at(replica->database, version->entry);
	return quorate_replica_read(replica, number, page) ? ANSWERED : is_gone(viewer) ? GONE : NOT_THIS;
}
