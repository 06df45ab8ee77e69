/* Databases, their commits, and copies of their pages. */
#ifndef QUORATE_STORAGE_H
#define QUORATE_STORAGE_H

#include "common.h"

/* SQLite never writes the page at this offset, so dqlite may have none there. */
#define LOCK_BYTE 0x40000000

/* In place of a code of SQLite for a request COPY: a thread works on it, and the answer is sent afterwards. */
#define IS_ANSWERED_LATER SQLITE_ROW

/* load.c. These two return a code of SQLite. The first takes `count` more pages, which are the first of `total` unless that is 0, and
 * appends their digest to the answer. */
int quorate_stage_pages(const struct request_call *call, uint64_t total, uint64_t count);
/* Keeps `count` pages, or with 0 those that are staged, for the COMMIT of a connection whose database has `before`. */
int quorate_load(struct gateway *gateway, uint64_t before, uint64_t count, struct cursor *request);
/* Returns the bytes that the staged pages of a connection still need until they are applied. */
int64_t quorate_load_needs(const struct client *client);
/* dqlite aborts on a first page with which SQLite opens no WAL. */
bool quorate_is_safe_header(const uint8_t *header, unsigned page_size);
bool quorate_is_loading(sqlite3 *db);
void quorate_drop_load(sqlite3 *db);
void quorate_forget_uploads(struct patches *patches, const struct gateway *gateway);
/* Takes the place of quorate_take_entry for a connection that is loading. */
bool quorate_take_load(sqlite3 *db, struct raft_buffer *entry);

/* copies.c. The first returns false unless it has answered the request. */
bool quorate_copies_handle(const struct request_call *call);
void quorate_copies_forget(struct patches *patches, struct gateway *gateway);
void quorate_copies_begin(struct patches *patches);
void quorate_copies_end(struct patches *patches);

/* pins.c. These five append the answer to an action of COPY, and return a code of SQLite. */
int quorate_put_state(struct gateway *gateway, bool has_names, struct buffer *answer);
int quorate_pin_database(struct patches *patches, struct gateway *gateway, const char *name, struct buffer *answer);
int quorate_pin_all(struct patches *patches, struct gateway *gateway, struct buffer *answer);
int quorate_visit_first_pin(struct patches *patches, struct gateway *gateway, uint64_t action, struct buffer *answer);
int quorate_put_pinned(struct patches *patches, const struct request_call *call, uint64_t action, uint64_t first, uint64_t count);
/* Asking counts as a use. */
bool quorate_has_pin(struct patches *patches, const struct gateway *gateway);
/* Drops the pins of `gateway`, and those whose last use was before `time`. */
void quorate_drop_pins(struct patches *patches, const struct gateway *gateway, uint64_t time);
/* Drops the pins that were not used for so many milliseconds. */
void quorate_drop_idle_pins(struct patches *patches, uint64_t idle);
/* The pages of a database at one moment, while it has a file. Holding returns a code of SQLite. A page that is not used is NULL. */
struct moment {
	sqlite3_file *file;
	struct vfsSnapshot snapshot;
};
int quorate_hold(struct moment *moment, struct db *db);
/* It may be a place. */
const void *quorate_page_of(const struct moment *moment, uint64_t index);
void quorate_release(struct moment *moment);

struct waiting_request {
	struct request_call call;
	struct waiting_request *next;
};

/* The state of feed.c. */
#define MOST_FEED_READERS 8
struct feed {
	/* The last time that was given out. */
	uint64_t time;
	struct feed_reader {
		/* Only compared. */
		const struct gateway *gateway;
		/* The entries at which its last answer began and ended, and the loop's time until which they count. */
		uint64_t asked, read, until;
	} readers[MOST_FEED_READERS];
	/* The requests that wait for a segment. */
	struct waiting_request *waiting;
};
/* feed.c. Reports whether it keeps a request that has arrived, until its entries are read from the disk. */
bool quorate_feed_holds(const struct request_call *call);
void quorate_feed_forget(struct patches *patches, const struct gateway *gateway);
/* Appends the answer to COPY_LOG but its last word, and returns a code of SQLite. */
int quorate_put_log(struct gateway *gateway, raft_index after, uint64_t offset, struct buffer *answer, bool *is_complete);

/* The state of log_size.c. */
struct log_size {
	bool follows_data;
	/* The bytes of the entries behind a snapshot, up to `counted`, and at how many the data is counted next. */
	raft_index snapshot, counted;
	int64_t bytes, next_look;
	/* Whether a follower has been sent more entries than it can take. */
	bool is_too_long;
};
/* log_size.c. The first is for a message to a follower that takes no parts. */
void quorate_note_backlog(struct raft *raft, unsigned entries);
void quorate_log_size_tick(struct patches *patches);
/* Returns the bytes of the entries in memory behind `after`, up to `last`. */
int64_t quorate_log_size(const struct raft *raft, raft_index after, raft_index last);

/* dumps.c. The first returns false unless it will answer the request. The second ends the dump of a connection that is closed, or with
 * NULL makes all fail. */
bool quorate_dumps_handle(const struct request_call *call);
void quorate_dumps_drop(struct patches *patches, struct gateway *gateway);

/* entries.c. Without memory, this gives a base of NULL. */
void quorate_encode_entry(const struct db *db, const struct vfsTransaction *commit, struct raft_buffer *entry);
/* Makes an entry with the fields of `head`, and room for its pages. Returns where their numbers go, which they follow; or NULL. */
uint64_t *quorate_begin_entry(const struct command_frames *head, struct raft_buffer *entry);
/* For an entry of this size that the client has. */
bool quorate_claim_for_commit(struct client *client, uint64_t size);
void quorate_free_pages(struct vfsTransaction *commit);
/* Returns the `tx_id` of a commit or a part, which dqlite sets to 0 and never reads, or NULL for another command. */
char *quorate_time_in(const struct raft_buffer *entry);

/* commits.c. The first is for the thread of a statement that may have committed. */
void quorate_make_entry(struct client *client);
void quorate_commits_end(struct patches *patches);

/* databases.c. Returns false unless it has answered the request. */
bool quorate_databases_refuse(const struct request_call *call);
/* Returns the database that stands for all whose names have the same file. */
struct db *quorate_database_of_file(struct registry *registry, struct db *db);

/* names.c. Returns why no new database can have this name, or NULL. */
const char *quorate_fault_of_name(const char *name);

#endif
