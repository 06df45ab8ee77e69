/* What engine/changes makes dqlite call. The compiler reads this before each file of dqlite. */
#ifndef QUORATE_HOOKS_H
#define QUORATE_HOOKS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct buffer;
struct command_frames;
struct conn;
struct db;
struct disposal;
struct exec;
struct gateway;
struct handle;
struct iocb;
struct leader;
struct old_state;
struct page_table;
struct patches;
struct raft;
struct raft_append_entries;
struct raft_append_entries_result;
struct raft_apply;
struct raft_buffer;
struct raft_entry;
struct raft_io;
struct raft_io_append;
struct raft_io_async_work;
struct raft_log;
struct raft_message;
struct raft_progress;
struct raft_request_vote;
struct raft_request_vote_result;
struct raft_snapshot;
struct registry;
struct spill;
struct sqlite3;
struct sqlite3_file;
struct sqlite3_stmt;
struct sqlite3_vfs;
struct stored_file;
struct transport;
struct tuple_encoder;
struct uvSegmentInfo;
struct uv_buf_t;
struct uv_loop_s;
struct uv_stream_s;
struct uv_work_s;
struct uv_write_s;
struct value;
struct vfsSnapshot;
struct vfsTransaction;
struct writers;

/* node.c. The first is for leader__init. The others are called when raft becomes unavailable. */
int quorate_open_client(struct leader *leader, struct db *db, struct raft *raft);
void quorate_before_end(struct raft *raft);
void quorate_after_end(struct raft *raft);
/* Whether any client has a database open. */
bool quorate_has_clients(const struct raft *raft);

/* watch.c. The first reports the node. The last is called with the size of a write to the log when it begins, and with 0 when it ends. */
void quorate_watch_tick(struct raft *raft);
void quorate_watch_proposal(struct raft *raft, struct raft_apply *request);
void quorate_watch_commit(struct raft *raft, const struct raft_apply *request);
void quorate_watch_write(struct raft_io *io, size_t size);

/* chores.c. Like free, but a large block is freed later. */
void quorate_free(void *block);
/* For a new block of the heap, all of which is about to be written. */
void quorate_expect_filling(void *block, size_t size);
/* Gives back memory that is not read again before it is freed. */
void quorate_discard(void *start, size_t size);

/* arrivals.c. The first is for gateway__handle. */
int quorate_receive_request(struct gateway *gateway, struct handle *request, int type, int schema, struct buffer *buffer,
			    void (*answer)(struct handle *, int, uint8_t, uint8_t));
void quorate_before_close(struct gateway *gateway);

/* The bytes that crowd.c counts for one holder. */
struct share {
	_Atomic int64_t held;
	int64_t cached;
};

/* What is known of the other end of a connection. */
#define PROBE_OPTIONS 5
struct origin {
	/* What follows INTRODUCES, or NULL; and the role there. */
	char *certificate;
	unsigned role;
	int (*read_version)(struct conn *);
	/* refusals.c: why its request is being skipped. */
	const char *refusal;
	/* descriptors.c */
	bool is_guest, lacks_memory;
	/* crowd.c */
	bool is_counted;
	struct share buffers;
	/* intake.c: the claim of a request that has not arrived in full; since when it waits for one, or 0; and how dqlite goes on then. */
	int64_t claim;
	uint64_t waits_since;
	int (*read_request)(struct conn *);
	/* Whether it is a large one that is not answered, and when some of it was last seen to arrive. */
	bool is_upload;
	uint64_t arrived_at;
	/* relief.c: whether it has closed the database; and how much of an answer was unsent at the last tick, and since when. */
	bool has_lost_snapshot;
	size_t unsent;
	uint64_t unsent_since;
	/* silence.c: since when it is probed, or 0, and the options that its socket had before. */
	uint64_t probed_since;
	int usual[PROBE_OPTIONS];
	/* waiters.c: its request that is held, or NULL. */
	struct waiter *waiter;
	/* views.c. It may be NULL. */
	struct view *view;
};

/* descriptors.c. For a connection that is accepted, its first word, and its end. The second reports whether that word was no version. */
void quorate_welcome(struct conn *connection);
bool quorate_read_introduction(struct conn *connection, int (*read_version)(struct conn *));
void quorate_forget_origin(struct conn *connection);

/* jobs.c. For raft_io's async_work, with the work of the gateway. */
int quorate_submit(struct gateway *gateway, void (*done)(struct raft_io_async_work *, int));

/* statements.c, for old_readers.inc. */
bool quorate_waits_for_reader(int attempts);

/* errors.c. For sqlite3_extended_errcode and sqlite3_errmsg, after a statement has failed. */
int quorate_error_code(struct sqlite3 *db);
const char *quorate_error_message(struct sqlite3 *db);

/* answers.c. The first is for transport__write. */
int quorate_write_answer(struct conn *connection, struct uv_buf_t *bytes, void (*written)(struct transport *, int));
/* Ends a connection whose database is to be closed, if its query waits for the client to read. */
void quorate_end_blocked_query(struct conn *connection);

/* sessions.c. The first is for a connection that has opened its database. The second is called when a request begins or ends, with NULL,
 * and for each statement of it. */
void quorate_begin_session(struct gateway *gateway);
void quorate_note_statement(struct leader *leader, struct sqlite3_stmt *statement);

/* writers.c. The first releases the write lock after a statement, unless its transaction keeps it. The second reports whether a
 * connection that is about to be closed has the lock, and the third is called afterwards. `writers` may be NULL. */
void quorate_end_statement(struct leader *leader);
bool quorate_before_leaving(struct leader *leader);
void quorate_after_leaving(struct writers *writers, bool had_lock);

/* shared_commits.c. The first reports whether the entry that raft applies is one that it has proposed, and then sets a code of raft. The
 * second is for a commit that has had an entry of its own. */
bool quorate_apply_shared(struct db *db, int *code);
void quorate_note_own_entry(struct leader *leader);
void quorate_lose_leadership(struct raft *raft);

/* written.c. SQLite calls the first before it changes a b-tree of the main database, or with 1 its header. The second is for an entry
 * that has been applied, and has no sealed commits. */
void quorate_note_change(struct sqlite3 *db, unsigned root);
void quorate_publish_entry(struct db *db);

/* ahead.inc. Returns the header of the WAL's index that a connection is to see. */
volatile void *quorate_index_header(struct sqlite3_file *file, volatile void *shared);
void quorate_end_writing(struct sqlite3_file *file);

/* As in extensions.h. The compiler compares the two. */
#define TYPE_SIZED_TEXT 12

/* rows.c. For query__batch and tuple_encoder__next. */
int quorate_encode_rows(struct sqlite3_stmt *statement, struct buffer *buffer);
int quorate_encode_value(struct tuple_encoder *encoder, struct value *value);

/* checksum.c. It calls byteCrc32 for at most eight bytes. */
unsigned quorate_checksum(const void *data, size_t size, unsigned sum);

/* contexts.c. The first destroys a context of AIO. Unless `last` is NULL, no request may be under way, and the second waits for the end. */
int quorate_dispose(struct disposal **last, unsigned long context);
void quorate_await_disposal(struct disposal **last);
bool quorate_wants_aio(const char *address);
/* Returns what AIO would. */
int quorate_write_plainly(const struct iocb *request);
/* In the place of the number of concurrent writes: one, without AIO. */
#define PLAIN_WRITES 0

/* marks.c. Marks the batch that lies from `start` to `end` in the blocks of a write. */
void quorate_mark_batch(void *blocks, size_t start, size_t end, unsigned entries, bool continues_write);

/* throwaway.c. The second returns a descriptor or -1. */
bool quorate_is_throwaway(const char *directory);
int quorate_create_sparse(const char *directory, const char *name, size_t size);

/* prepare.c. Prepares the first statement of a request, and sets `is_prepared` and the status. Returns true if that happens later,
 * and calls `resume` on the loop then. */
bool quorate_prepare(struct exec *request, void (*resume)(struct exec *));
/* Reports whether what follows the statement that was prepared last, which may be NULL, has only blanks, comments and semicolons. */
bool quorate_is_blank(struct sqlite3 *connection, const char *tail);

/* refusals.c. Returns false unless it takes over the request whose header has arrived. */
bool quorate_skip_large_request(struct conn *connection, int (*read_request)(struct conn *));
/* intake.c. For a message of raft whose header has arrived. The claim is ended by the second, once raft has the payload or it is dropped.
 */
enum admission { ADMITTED, WAITS, NOT_ADMITTED };
struct arrival {
	int64_t claim;
	uint64_t waits_since;
	/* NULL unless it is a snapshot that goes to the disk. */
	struct incoming *incoming;
};
enum admission quorate_admit_payload(struct raft_io *io, const struct raft_message *message, size_t size, int socket,
				     struct arrival *arrival);
void quorate_end_claim(int64_t *claim);
/* engine/changes/account.change. The first asks again for each message that waits. The second returns a code of raft. */
void quorate_resume_payloads(struct raft_io *io);
int quorate_take_snapshot(struct raft *raft);
/* Reports whether so many bytes wait for a node to read them, and may close that connection then. */
bool quorate_has_unsent(struct raft_io *io, uint64_t id, size_t bytes, bool closes);
/* relief.c. Returns the index of the first closed segment that a starting node loads, from `first` to `last`. */
size_t quorate_first_segment(struct raft_io *io, const struct uvSegmentInfo *segments, size_t first, size_t last, uint64_t snapshot);
/* temporary.c. Returns a code of SQLite. */
int quorate_open_temporary(struct sqlite3_vfs *vfs, struct sqlite3_file *file);
/* crowd.c, between two requests. */
void quorate_shrink_buffers(struct conn *connection);

/* writes.c. Whether the statement on this thread may begin a write transaction. */
bool quorate_may_write(void);
/* Reports whether a statement has failed only for want of the write lock, and is ready to ask for it and run again. */
bool quorate_restart_as_write(struct exec *request);

/* databases.c. The last deletes each database that was not kept since the first, and returns a code of raft. */
void quorate_restore_begin(struct registry *registry);
void quorate_restore_keep(struct registry *registry, const char *name);
int quorate_restore_end(struct registry *registry);

/* life_cycle.inc. The first holds the pages of this moment, and returns a code of SQLite. Releasing them may free `db`. */
int quorate_hold_pages(struct db *db, struct sqlite3_file **held, struct vfsSnapshot *pages);
void quorate_release_pages(struct sqlite3_file *held, struct vfsSnapshot *pages);
/* Whether a database that is open is known to be deleted, or never written. */
bool quorate_is_absent(struct db *db);
/* For the loop. The sizes are bytes. */
struct page_totals {
	uint64_t databases, data_size, wal_size;
};
void quorate_count_pages(struct sqlite3_vfs *vfs, struct page_totals *totals);
/* For a node that has ended. */
void quorate_free_databases(struct sqlite3_vfs *vfs);

/* states.inc. The first is for any thread, and the main file of a connection. Both return NULL if the pages have no table. */
struct page_table *quorate_table_of(struct sqlite3_file *file);
struct page_table *quorate_table_of_database(struct db *db);
/* It is 0 for a database that is deleted, or was never written. */
uint32_t quorate_count_existing_pages(struct sqlite3_file *file);
/* The first is for a database that has a table, and may return NULL. The second takes NULL, and may free the database. */
struct old_state *quorate_hold_state(struct db *db);
void quorate_release_state(struct old_state *state);
/* Sets `count` pages from the number `first` on, which last until the loop's next callback. Returns false if they are beyond the end. */
bool quorate_list_state(struct old_state *state, uint64_t first, size_t count, void **pages);
/* Passes on the newest version of each page that lies ahead, and sets the size that they leave. Returns the first code that is not 0. */
int quorate_list_ahead(struct sqlite3_file *file, int (*take)(void *context, uint32_t number, const void *page), void *context,
		       uint32_t *page_count);
/* engine/changes/page-clients.change, for a write transaction that uses no b-tree. The first returns a code of SQLite, and the second the
 * pages that the database has by now. The third comes before the commit. */
int quorate_write_page(struct sqlite3 *connection, uint32_t number, const void *page);
uint32_t quorate_count_written_pages(struct sqlite3 *connection);
void quorate_end_written_pages(struct sqlite3 *connection, uint32_t page_count);
/* Keeps the statements of such a connection from reading a schema, which may be half written, or of a later SQLite. */
void quorate_ignore_schema(struct sqlite3 *connection);
/* views.c. In place of raft's own call of the function that restores a snapshot. */
int quorate_restore_snapshot(struct raft *raft, struct raft_buffer *content, uint64_t index);

/* old_readers.inc. Frees the versions whose readers have ended. */
void quorate_free_versions(struct sqlite3_vfs *vfs);
/* Also checkpoints each WAL that nobody uses, and returns the bytes of their frames. */
int64_t quorate_free_old_pages(struct sqlite3_vfs *vfs);
bool quorate_has_old_versions(struct sqlite3_vfs *vfs);
/* Returns what stands for the old version that the main file of an idle connection reads, or NULL. */
const void *quorate_old_version(struct sqlite3_file *file);
/* Pages in memory that only old versions have: from 2 MiB to 32 MiB. */
#define LEAST_OLD_PAGES 512
#define MOST_OLD_PAGES 8192
struct old_pages {
	/* Keeps their version. */
	struct sqlite3_file *holder;
	size_t count;
	struct old_page {
		void *page, *place;
		uint32_t index;
	} list[MOST_OLD_PAGES];
};
struct stored_file;
/* Reports whether it has found such pages, of a version that an earlier call has met, or of any. They stay until the second call, which
 * replaces them by places in `file`, unless that is NULL. The file has them in the order of the list. */
bool quorate_list_old_pages(struct sqlite3_vfs *vfs, bool also_new, struct old_pages *old);
void quorate_end_old_pages(struct old_pages *old, struct stored_file *file);

/* engine/changes/apply.change. Reports whether it has applied a commit, which it does if that needs no connection. */
bool quorate_apply_unopened(struct sqlite3_vfs *vfs, const char *name, const struct vfsTransaction *transaction);

/* entries.c. Reports whether a transaction may have so many pages. */
bool quorate_may_commit(unsigned count, unsigned page_size);
/* For the last frame of a commit, with which the database has so many pages. */
bool quorate_may_end_commit(uint32_t pages, int64_t changed_bytes);
/* commits.c. The first gives the entry for a commit, if the thread of its statement has made it; without memory, its base is NULL. The
 * second reports whether a commit can be applied now, and may replace its pages. */
bool quorate_take_entry(struct sqlite3 *connection, struct raft_buffer *entry);
bool quorate_stage(struct db *db, struct vfsTransaction *commit, unsigned page_size);
/* For raft_apply, with what quorate_take_entry has given. */
int quorate_propose_entry(struct exec *request, struct raft_buffer *entry, void (*done)(struct raft_apply *, int));
/* Undoes a commit that dqlite has not replicated. */
void quorate_discard_commit(struct sqlite3 *connection);
/* engine/changes/large-commits.change. The two halves of VfsPoll, and the checksum of the WAL over one page alone. */
int quorate_take_pages(struct sqlite3 *connection, struct vfsTransaction *commit);
void quorate_mark_polled(struct sqlite3 *connection);
void quorate_sum_page(void *page, unsigned size, uint32_t sum[2]);

/* parts.c. Reports whether a command is a part of a commit, and then applies it and sets a code of raft. */
bool quorate_apply_part(struct patches *patches, const struct command_frames *command, int *code);
/* commit_parts.c, for the member at `index`. The second empties a message that has a part which the member could not apply. */
enum withholding { SENDS_ENTRIES, SENDS_SNAPSHOT, SENDS_NOTHING };
enum withholding quorate_withholds_parts(struct raft *raft, unsigned index);
void quorate_screen_entries(struct raft *raft, unsigned index, struct raft_append_entries *message);
/* engine/changes/commit-parts.change. SQLite spills dirty pages once its cache has so many. */
void quorate_set_spill(struct sqlite3 *connection, int pages);

/* closing.c. The first stops a query whose client has gone, and resumes its request. The second reports whether it has taken over the
 * connection of SQLite, with its statements. */
void quorate_end_query(struct exec *query);
bool quorate_close_later(struct leader *leader);

/* tables.c. A table may be NULL, and pages then come from the heap. `name` must outlive it. */
struct page_table *quorate_table_open(struct patches *patches, const char *name);
void quorate_table_close(struct page_table *table);
void *quorate_page_new(struct page_table *table, size_t size);
/* These two also take a place. */
void *quorate_page_copy(struct page_table *table, void *page, size_t size);
void quorate_page_free(struct page_table *table, void *page);
bool quorate_table_is_on_disk(const struct page_table *table);
/* Readers can no longer find or read the database. */
void quorate_table_withdraw(struct page_table *table);
/* Returns the version that readers see, or 0 while there is none or it changes. Any thread may call this. */
uint64_t quorate_table_version(const struct page_table *table);
/* Readers see all that is done between these at once. The other functions need the lock. */
void quorate_table_lock(struct page_table *table);
void quorate_table_unlock(struct page_table *table);
/* Lets readers find a database whose WAL is empty, unless they can already. */
void quorate_table_publish(struct page_table *table, void *const *pages, uint32_t count);
/* A page of the next commit. */
void quorate_table_write(struct page_table *table, uint32_t number, const void *page);
void quorate_table_commit(struct page_table *table, uint32_t page_count);
/* The newest version of a page has another place. */
void quorate_table_move(struct page_table *table, uint32_t number, const void *place);

/* versions.inc. The version that the main file of a connection reads, and the last one of its database. 0 is unknown. */
uint64_t quorate_version_read(struct sqlite3_file *file);
uint64_t quorate_last_version(struct sqlite3_file *file);

/* events.c. The first returns false for a message that raft must not see. */
bool quorate_before_message(struct raft *raft, const struct raft_message *message);
void quorate_after_message(struct raft *raft);
void quorate_after_tick(struct raft *raft);
/* lease.c */
void quorate_before_tick(struct raft *raft);
/* `stream` is the usual connection to the node, or NULL. */
bool quorate_takes_side_channel(struct raft_io *io, const struct raft_message *message, struct uv_stream_s *stream, bool sends_snapshot);

/* peers.c. What the greeting of a connection has shown. */
struct caller {
	/* The number of the caller's start, or 0 if it gives no verdicts. */
	uint64_t start;
	bool means_predecessor;
};
/* Returns the size of what follows the caller's address in CONNECT, and writes it unless `cursor` is NULL. */
size_t quorate_greeting(struct uv_loop_s *loop, uint64_t id, const char *address, char *cursor);
/* Reads that, and reports whether it has taken over the connection. If not, the second returns what the third is to be told with each
 * of its messages. */
bool quorate_refuse_caller(struct conn *connection, uint64_t id, const char *address);
struct caller quorate_accepted_caller(struct raft_io *io);
void quorate_note_caller(struct raft_io *io, const struct raft_message *message, struct caller caller);
/* Reports whether a message is meant for another node. */
bool quorate_is_stray(struct raft *raft, const struct raft_message *message);
/* Has raft look at its timers now, if its clock has been advanced. */
void quorate_tick_if_due(struct raft *raft);

/* links.c. What is known of the connection to a peer. The `data` of its stream points here. Times are those of the loop. */
struct link {
	struct raft_io *io;
	uint64_t id;
	const char *address;
	void (*disconnect)(struct link *);
	uint64_t opened, used;
	/* The requests since the peer has last answered, and the time of the first. */
	size_t unanswered;
	uint64_t asked;
	uint64_t verdict[32];
	size_t received;
	/* What the operator was last told. */
	uint64_t told_fault, told_id;
	/* The `start` of the peer's last message since the connection was opened. */
	uint64_t heard_start;
	/* Whether the next dial has to wait, and whether faults are not reported. */
	bool must_pause, is_quiet;
};
/* For uv_queue_work. `run` is left out if there is no thread. */
int quorate_queue_dial(struct uv_loop_s *loop, struct uv_work_s *work, void (*run)(struct uv_work_s *),
		       void (*done)(struct uv_work_s *, int));
void quorate_link_open(struct link *link, struct uv_stream_s *stream);
/* Notes a message, and reports whether it needs a new connection. `stream` may be NULL. */
bool quorate_link_is_dead(struct link *link, const struct raft_message *message, struct uv_stream_s *stream, bool sends_snapshot);
/* Reports whether the peer has left the cluster. */
bool quorate_link_is_needless(const struct link *link);
/* engine/changes/peers.change. A message of the peer has arrived. */
void quorate_tell_links(struct raft_io *io, uint64_t id, bool is_answer, uint64_t start);

/* elections.c. The first returns a code of raft. */
int quorate_begin_term_alone(struct raft *raft);
/* A candidate sees the request of another. Returns a code of raft. */
int quorate_note_rival(struct raft *raft, uint64_t id, const struct raft_request_vote *request);
/* Reports whether it has dealt with the answer, with the result `code`. */
bool quorate_take_vote(struct raft *raft, uint64_t id, const struct raft_request_vote_result *answer, int *code);
bool quorate_is_only_voter(const struct raft *raft, uint64_t id);
bool quorate_may_campaign(struct raft *raft);
void quorate_return_to_pre_vote(struct raft *raft);
/* Raft's clock stands still while the loop waits for the disk. */
void quorate_update_time(struct raft *raft);
/* Does so for a candidate that has been storing its term and its vote since `began`. */
void quorate_await_voters(struct raft *raft, uint64_t began);
/* For a node that has been granting a request since `began`. */
void quorate_await_candidate(struct raft *raft, const struct raft_request_vote *request, uint64_t began);
/* Reports whether an election may still be decided, so that this node is to begin none. */
bool quorate_awaits_election(struct raft *raft);
/* replication.c. Has a node with the whole log sent a message. Returns true if its promotion waits for the answer. */
bool quorate_asks_promotee(struct raft *raft, unsigned index);
/* Reports whether a successful answer is that of a node which is to be promoted, and may end its round of catching up. */
bool quorate_is_fit_to_vote(const struct raft *raft, uint64_t id, const struct raft_append_entries_result *answer);

/* replication.c. Returns how many entries of a message are to be sent to the member at `index`. `request` is only compared. */
unsigned quorate_cut_part(struct raft *raft, unsigned index, const struct raft_append_entries *message, const void *request);
/* The kernel has the end of a message, or it has failed. */
void quorate_note_sent(struct raft *raft, uint64_t id, const void *request, int status);
/* Returns false for an answer that is only a sign of life. */
bool quorate_note_answer(struct raft *raft, unsigned index, const struct raft_append_entries_result *answer);
/* Takes from a message what the follower's snapshot has. Returns false if it ends before that snapshot. */
bool quorate_trim_part(struct raft *raft, struct raft_append_entries *part);
bool quorate_awaits_part(const struct raft_progress *follower);
bool quorate_is_busy(const struct raft_progress *follower);
uint64_t quorate_features(const struct raft *raft);
/* More bytes of entries or of a snapshot have arrived, but not all. */
void quorate_note_arriving(struct raft_io *io, const struct raft_message *message);

/* resources.c. Stops raft, and tells the program why. */
void quorate_give_up(struct raft_io *io, const char *cause);
/* Tells the program, once a minute, that the node cannot do `what`. The cause is the last error of raft's I/O, or else `code`. */
void quorate_warn(struct raft_io *io, const char *what, int code);
void quorate_check_resources(struct raft_io *io);
/* For UvAppend. */
int quorate_append(struct raft_io *io, struct raft_io_append *request, const struct raft_entry *entries, unsigned count,
		   void (*done)(struct raft_io_append *, int));
/* Has a leader write a snapshot in place of one that it cannot read. */
void quorate_replace_snapshot(struct raft_io *io);

/* feed.c. Writes the time into a commit that is proposed. */
void quorate_stamp(struct raft *raft, const struct raft_buffer *entry);
/* log_size.c. Returns how many entries stay in memory. */
unsigned quorate_trailing(struct raft *raft, uint64_t snapshot, unsigned trailing);
/* If the first holds, the second says whether a snapshot is due. The last returns how many entries stay in the files behind
 * a new one. */
bool quorate_follows_data(const struct raft *raft);
bool quorate_is_log_long(struct raft *raft);
unsigned quorate_trailing_in_files(struct raft *raft, uint64_t snapshot);

/* snapshot_file.c. Gives `found` the path of a snapshot and the size of its content. Returns a code of raft. */
int quorate_snapshot_find(const char *directory, const char *name, struct raft_buffer *found, bool *is_compressed);
struct snapshot_file *quorate_snapshot_open(const char *path);
/* Returns the size of the next piece, which is valid until the next call; 0 at the end; or -1. */
long quorate_snapshot_read(struct snapshot_file *file, char **piece);
/* Reports whether a thread reads the next piece first. `resume` is called then, unless the file is closed. */
bool quorate_snapshot_reads_ahead(struct snapshot_file *file, struct raft_io *io, struct uv_write_s *write,
				  void (*resume)(struct uv_write_s *, int));
void quorate_snapshot_close(struct snapshot_file *file);

/* snapshot_memory.c. `size` is that of the part of a payload which is done. If the second returns false, the payload is lost. */
bool quorate_will_spool(const struct raft_io *io, size_t size);
void *quorate_allocate_payload(const struct raft_io *io, const char *directory, bool is_snapshot, size_t size);
bool quorate_note_received(void *payload, size_t size);
void quorate_note_stored(void *payload, size_t size);
/* Also frees any other block of raft's heap. */
void quorate_free_payload(void *memory);

/* disk/README.md. The first takes NULL. */
bool quorate_is_on_disk(const struct patches *patches);
/* The bytes of a page there, and from one to the next in a snapshot. */
#define PAGED_SIZE 4096
#define PAGED_STRIDE (PAGED_SIZE + 8)
/* tables.c. Zeros, which any list of pages on disk may have any number of times. */
extern char quorate_blank_page[PAGED_SIZE];

/* places.c. Whether an item of a list of pages is a place in a file. Reading one returns a code of SQLite, and is for any thread. */
static inline bool quorate_is_place(const void *page)
{
	return ((uintptr_t)page & 1) != 0;
}
void *quorate_new_place(struct stored_file *file, uint64_t offset);
bool quorate_is_in_snapshot(const void *place);
int quorate_read_place(void *place, void *bytes, int size);

/* moves.inc. The first is for a snapshot that has the held pages from `offset` on. The second is for the pages of one database, by their
 * numbers, in a segment whose content is at `start`. The third checkpoints the databases that have moves, if nobody uses them. */
struct logged_page {
	const char *database, *bytes;
	uint32_t number;
};
void quorate_move_to_snapshot(struct sqlite3_file *held, const struct vfsSnapshot *pages, struct stored_file *file, uint64_t offset,
			      bool only_places);
void quorate_move_to_segment(struct sqlite3_vfs *vfs, const struct logged_page *copies, size_t count, struct stored_file *file,
			     const char *start);
void quorate_make_moves(struct sqlite3_vfs *vfs);
/* Returns the bytes among `copies` that a page in memory may move to, or NULL. */
const char *quorate_find_copy(const void *page, uint32_t number, const struct logged_page *copies, size_t count);
/* For an idle connection: whether it reads an old version, or keeps moves from being made without writing. */
bool quorate_keeps_files(struct sqlite3_file *file);
/* As of the last checkpoint. */
bool quorate_has_auto_vacuum(struct sqlite3_file *file);

/* snapshots.c. The first two return false for a node that is not on disk, and otherwise set a code of raft. The first also serves
 * raft_recover in either mode. The second runs on a thread. */
bool quorate_load_paged(struct raft_io *io, const char *name, struct raft_snapshot *snapshot, char *message, int *result);
bool quorate_put_paged(struct raft_io *io, const char *name, const struct raft_snapshot *snapshot, char *message, int *result);
int quorate_restore_paged(struct registry *registry, struct raft_buffer *stand_in,
			  int (*restore)(struct registry *, const char *, const struct vfsSnapshot *));
/* Before a snapshot is taken; and after that, whatever its result, for each database in turn and for all. */
bool quorate_may_take_snapshot(struct patches *patches);
void quorate_snapshot_has(struct patches *patches, size_t database, struct sqlite3_file *held, const struct vfsSnapshot *pages);
void quorate_end_snapshot(struct patches *patches);

/* incoming.c. The first changes where the next bytes of a payload are read to. The second is for those that were, and reports whether the
 * socket has to wait. The third is for when raft accepts the snapshot. The last comes after it has had any message, or
 * when the connection ends. */
void quorate_show_window(const struct arrival *arrival, struct uv_buf_t *place);
bool quorate_fills_window(struct arrival *arrival, size_t size, size_t left);
void quorate_begin_install(struct raft *raft);
void quorate_end_arrival(struct arrival *arrival);

/* settling.c. The first is for the entries of each segment at a start, and returns a code of raft. The last returns NULL for now. */
int quorate_cool_loaded(struct raft_io *io, struct raft_entry *entries, size_t count, uint64_t last);
bool quorate_closes_segment(struct raft_io *io, size_t size);
void quorate_note_closed(struct raft_io *io);
const struct raft_entry *quorate_entry_to_apply(struct raft *raft, uint64_t index);

/* backlogs.c. Changes a message, and the `count` entries that are held for it. Returns what has to be freed once it is sent, or NULL. */
void *quorate_complete_part(struct raft *raft, unsigned index, struct raft_append_entries *message, struct raft_entry **held,
			    unsigned *count);
/* engine/changes/disk.change. The first frees the bytes of an entry unless a request has them. The second gives back the acquired entries
 * behind the first `kept`. */
bool quorate_free_entry(struct raft_log *log, uint64_t index);
void quorate_release_tail(struct raft_log *log, uint64_t index, const struct raft_entry *entries, unsigned kept, unsigned n);

#endif
