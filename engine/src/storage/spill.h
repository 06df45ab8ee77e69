/* The pages of a large transaction, before they are in the log and after: PARTS.md. dqlite's vfs.c includes this too. */
#ifndef QUORATE_SPILL_H
#define QUORATE_SPILL_H

#include "../requests/nameless.h"

struct db;
struct sqlite3;
struct sqlite3_file;

/* The most frames of a transaction that stay in memory, and of a commit that is one entry: LARGE_WORK. */
#define MOST_UNSPILLED 1024

#define UNREADABLE_SPILL "the leader cannot read this transaction back from its disk, so it was not applied"

/* The frames of a transaction. One thread uses it at a time. */
struct spill {
	struct patches *patches;
	/* It has each page at the offset of its frame. */
	struct nameless file;
	struct spilled_frame {
		/* 0 for one that is not to be sent. */
		uint32_t number;
		/* As in the header of the frame. */
		uint8_t checksum[8];
		bool is_stored;
	} *frames;
	uint32_t count, capacity, stored_count;
	/* In pages. It is 0 until the commit. */
	uint32_t database_size;
	bool goes_in_parts, is_load;
	/* For the last part. */
	bool has_id;
	uint64_t id;
};

/* spill.c. Those with an int return 0 or an errno. An index may be that of a new frame. A frame has only zeros until it is written. */
struct spill *quorate_spill_new(struct patches *patches);
int quorate_spill_name(struct spill *spill, uint32_t index, uint32_t number);
int quorate_spill_write(struct spill *spill, uint32_t index, const void *page);
int quorate_spill_read(struct spill *spill, uint32_t index, uint32_t count, char *pages);
/* Leaves a number only to the newest frame of each page that the database has. */
int quorate_spill_sift(struct spill *spill);
/* Takes NULL. */
void quorate_spill_free(struct spill *spill);
/* Tells a client why one of those has failed, and returns the code of SQLite for that. */
int quorate_explain_spill(struct client *client, int error);

/* frames.inc. Returns the spill of a connection that has committed, or NULL. The connection keeps SQLite's lock, as after VfsPoll. */
struct spill *quorate_take_spill(struct sqlite3_file *file);

/* entries.c. The first is for the frame of a commit that leaves so many pages, and returns a code of SQLite. The second returns NULL if
 * the transaction on this thread stays in memory. */
int quorate_end_spill(struct spill *spill, uint32_t pages);
struct patches *quorate_spilling_node(void);
/* Reports whether the page with this number may ever be committed, and otherwise explains why not. */
bool quorate_may_spill_page(uint32_t number);

/* The pages of the parts that are applied. */
struct part_page {
	void *page;
	uint32_t number;
};
/* publish.inc. Takes over the pages, unless it returns another code of SQLite than 0. `author` may be NULL; its open statements go on
 * with the commit. */
int quorate_publish_pages(struct db *db, struct sqlite3 *author, const struct part_page *pages, size_t count);

#endif
