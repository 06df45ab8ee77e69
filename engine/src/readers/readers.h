/* Local reads: the node's side, and that of a reader in the process of a program. */
#ifndef QUORATE_READERS_H
#define QUORATE_READERS_H

#include "common.h"
#include "readers/shared.h"

/* The numbers of src/embedded/node/reader/mod.rs. Unless a read is answered, the node runs it. */
enum read_result {
	ANSWERED,
	/* The replica is not current, or cannot be read at this moment. */
	NOT_NOW,
	/* The statement has failed, has taken too much, or has met a later commit. */
	NOT_THIS,
	/* The reader is of no more use. */
	GONE,
};

#define KNOWN_LEAVES 512
/* A strip is a part of a leaf. Together they cover 16 MiB of pages. */
#define KNOWN_STRIPS 128
#define STRIP_SIZE 32

/* A database in the shared file of a node, as one reader sees it. */
struct replica {
	int file;
	const struct shared_node *node;
	const struct shared_database *database;
	uint64_t token;
	bool shares_clock;
	/* The snapshot, and whether a page of it could not be read. */
	uint32_t commit, page_count;
	bool has_missed;
	/* The 16 bytes from the change counter on, as SQLite has last read them. */
	uint8_t version[16];
	struct known_leaf {
		uint32_t index, slot;
	} leaves[KNOWN_LEAVES];
	/* They save one of a page's two system calls, for as long as the node's sequence is theirs. With a database, that is never 0. */
	struct known_strip {
		uint64_t sequence;
		uint32_t index;
		struct shared_page pages[STRIP_SIZE];
	} strips[KNOWN_STRIPS];
	/* The file that it has read last, as of that sequence. It is open only during a query, so that an idle reader keeps no room on the
	 * disk. */
	struct {
		uint64_t sequence;
		uint32_t slot;
		bool is_open;
		int descriptor;
		struct shared_file shared;
	} stored;
};

/* state.c. Brings `told_state` up to date, and reports whether it has changed. */
bool quorate_has_new_state(struct client *client, const struct gateway *gateway);
/* Returns the word for HAS_SNAPSHOT, or 0. */
uint64_t quorate_snapshot_to_tell(struct client *client, const struct gateway *gateway);

/* engine/changes/versions.change. Reports whether the open transaction may have changed the main database. */
bool quorate_has_changes(sqlite3 *db);

/* arena.c. Returns NULL if the node can have none. Closing ends the node's use of it. */
struct arena *quorate_arena_open(struct patches *patches);
void quorate_arena_close(struct arena *arena);
struct arena *quorate_arena_use(struct arena *arena);
void quorate_arena_release(struct arena *arena);
/* For a node that is not started, whose queries may have other results than those of a reader. */
void quorate_arena_refuse_readers(struct arena *arena);
int quorate_arena_file(const struct arena *arena);
/* Makes this thread the one whose end readers see. */
void quorate_arena_own(struct arena *arena);
/* Returns a free slot, or NULL. */
void *quorate_arena_take(struct arena *arena);
void quorate_arena_give_back(struct arena *arena, uint32_t slot);
/* These two take NULL. The first gives the memory of the free slots back, and the second returns the bytes of all that have some. */
void quorate_arena_trim(struct arena *arena);
uint64_t quorate_arena_size(const struct arena *arena);
void *quorate_arena_at(struct arena *arena, uint32_t slot);
/* Returns 0 for any other memory. */
uint32_t quorate_arena_slot_of(struct arena *arena, const void *page);

/* tables.c. The first is for any thread, and returns an entry after which none has changed the database. */
uint64_t quorate_table_changed(const struct page_table *table);
/* Lists the pages that may have been written after `entry`. Returns SIZE_MAX if they are more than `most`, or not known. */
size_t quorate_table_written(const struct page_table *table, uint64_t entry, uint32_t *numbers, size_t most);
/* For a page of that list. Returns NULL unless it is in memory. */
const uint8_t *quorate_table_page(const struct page_table *table, uint32_t number);

/* replica.c. A replica has to be closed also if opening it has failed. One that `runs_sql` needs the node's own build of SQLite. */
enum read_result quorate_replica_open(struct replica *replica, int file, const char *name, bool runs_sql);
/* Returns false if the page is later than the replica's commit, or cannot be read at once. */
bool quorate_replica_read(struct replica *replica, uint32_t number, void *page);
void quorate_replica_close(struct replica *replica);
void quorate_replica_end_query(struct replica *replica);
bool quorate_replica_is_gone(const struct replica *replica);
/* Takes that version, or for 0 the last one. */
bool quorate_replica_take_snapshot(struct replica *replica, uint64_t version);
/* Returns false if that of the snapshot can no longer be read. */
bool quorate_replica_schema_version(struct replica *replica, uint32_t *version);
/* Opens the replica of `quorate_running`. Returns a code of SQLite. */
int quorate_replica_connect(sqlite3 **db);

/* reader.c. The most bytes of one allocation, and of an answer. */
#define LARGEST_BLOCK (4 << 20)
bool quorate_reader_must_stop(struct client *client);
bool quorate_reader_may_take(struct client *client, int size, int64_t more);

#endif
