/* The steps of a request, from its arrival to its answer. */
#ifndef QUORATE_REQUESTS_H
#define QUORATE_REQUESTS_H

#include "requests/client.h"

/* text.c. Returns the text from its first token on. NULL is an empty text. */
const char *quorate_skip_blanks(const char *sql);
/* Blanks separate the verbs. */
bool quorate_begins_with(const char *sql, const char *verbs);
/* Reports whether `names`, with a blank between two, has a name in any case. */
bool quorate_lists(const char *names, const char *name);

/* request.c. The client whose statement this thread runs, or NULL. */
extern _Thread_local struct client *quorate_running;
/* Aborts unless this thread owns the request, and the transition is allowed. */
void quorate_move(struct client *client, enum request_state next);
bool quorate_owns(const struct client *client);
bool quorate_is_on_loop(const struct client *client);
bool quorate_has_job(const struct client *client);
/* Returns NULL if no database is open, or the node is not attached. */
struct client *quorate_client_of(const struct gateway *gateway);
bool quorate_is_query(int type);
/* Reports whether the request of the loop is a DROP_ROWS. Its answer is not sent. */
bool quorate_is_dropping(struct gateway *gateway);
/* Reports whether the connection has a snapshot only for parked results. */
bool quorate_has_parked_snapshot(const struct client *client);
/* Milliseconds. */
uint64_t quorate_now(void);
/* Nanoseconds. This clock also runs while the machine is suspended. */
uint64_t quorate_boot_time(void);
/* The socket stays open until the request in progress has ended. */
int quorate_socket_of(struct gateway *gateway);
/* Ends the connection. dqlite closes it when the answer fails. */
void quorate_hang_up(struct client *client);

/* errors.c. These give the request its error: see enum error_kind. */
void quorate_fail(struct client *client, enum error_kind kind, int code, const char *message);
void quorate_fail_for_memory(struct client *client);
/* `status` is the code of raft for which the commit is lost. */
void quorate_fail_lost_commit(struct client *client, int status, bool is_proposed);
void quorate_fail_for_rollback(struct client *client);
__attribute__((format(printf, 4, 5))) void quorate_explain(struct client *client, int cause, int code, const char *format, ...);
/* Keeps SQLite's error. Returns false if there is no memory. */
bool quorate_fail_after_commit(struct client *client);
bool quorate_explains(const struct client *client, int cause);
/* For after a failure that is not that of the current request. An error of a later kind than `most` stays. */
void quorate_forget_error(struct client *client, enum error_kind most);
/* Answers a request that dqlite does not get. */
void quorate_answer_failure(const struct request_call *call, int code, const char *message);

/* words.c. Sends the answer to a request COPY, or the failure with this code of SQLite. */
void quorate_answer_copy(const struct request_call *call, int code);
/* These append whole words, which are zeros if `bytes` is NULL, and return a code of SQLite. */
int quorate_put(struct buffer *answer, const void *bytes, size_t size);
int quorate_put_word(struct buffer *answer, uint64_t word);
int quorate_put_words(struct buffer *answer, const uint64_t *words, size_t count);

/* gaps.c. The first is for each answer that is a failure, the second for a commit that has failed and left its transaction open. */
void quorate_note_failure(struct client *client, uint64_t code);
/* For each request that runs a statement. Reports whether it must not, and gives it its error. */
bool quorate_skips(struct client *client);

/* statements.c, for the thread of a statement. The second is called before each. */
bool quorate_must_stop(struct client *client);
void quorate_watch_progress(struct client *client);
/* Like the first, without the reasons that leave the connection its transaction. */
bool quorate_must_abort(struct client *client);
/* For engine/changes/interrupts.change. Interrupts the statement of this thread if it has to stop, and reports whether it has. */
bool quorate_interrupt(void);
/* Waits until all that the statement may have seen is applied, and fails if it has to stop first. */
bool quorate_await_commits(struct client *client);
/* For SQLite, before it sleeps for one of its locks. The loop may not: its statement fails, and begins again on a thread. */
bool quorate_may_wait(void);
/* The busy handler of a client's connection. */
int quorate_wait_for_recovery(void *argument, int attempts);

/* admission.c. The request has arrived `waited` milliseconds ago. The second begins it too, and reports whether it may run on this thread.
 * If not, on the loop it has its error. */
void quorate_begin_request(struct client *client, uint16_t extra, uint64_t waited);
bool quorate_admit(struct client *client, const struct message *header, uint64_t waited);

/* arrivals.c. For a request that the lease has let pass. If the result is not 0, the connection must be stopped. */
int quorate_handle_request(const struct request_call *call, uint64_t waited);
/* Has the requests that feed.c keeps arrive again. */
void quorate_resume_feed(struct patches *patches);

/* jobs.c */
extern const struct job_steps quorate_job_steps;
/* Reports whether SQL is short, and begins with a statement that only begins or ends a small transaction. */
bool quorate_is_brief(const struct client *client, const char *sql);

/* engine/changes/counters.change. No statement may be running. */
void quorate_set_changes(sqlite3 *db, sqlite3_int64 count);
void quorate_set_total_changes(sqlite3 *db, sqlite3_int64 count);
void quorate_forget_counters(sqlite3 *db);

/* native.c. The first runs a statement, or its next part, in place of `work->work`. The second is such a function for any connection. */
int quorate_step(struct client *client, struct raft_io_async_work *work);
int quorate_run_step(struct raft_io_async_work *work);
/* In place of a write that has yet to ask for the lock. Finishes the parked results in its way, and has it begin again. */
int quorate_run_before_lock(struct raft_io_async_work *work);

/* answers.c */
#define MOST_REPORTED 4
/* Sets `extra` in the header of an answer, and returns how many of `words` go before its body. */
size_t quorate_report(struct client *client, const struct gateway *gateway, struct message *header, uint64_t words[MOST_REPORTED]);
/* Has the loop go on as after an answer. */
void quorate_read_next(struct conn *connection);

/* engine/changes/leftovers.change. The first returns a number that grows with each change of a row or a page. The second reports whether
 * SQLite has undone a statement that has failed in a transaction. */
uint64_t quorate_count_writes(sqlite3 *db);
bool quorate_was_undone(sqlite3_stmt *statement);

/* schema.c. For before a statement that trusts the schema. SQLite calls it before it prepares a text. */
void quorate_follow_schema(sqlite3 *db);
/* engine/changes/schema.change. The first has SQLite forget a schema that the database no longer has, takes no snapshot, and returns a
 * number that changes with the schema. The second reports whether a statement has yet to begin, and would not notice such a change. The
 * third has it prepared again. */
uint64_t quorate_drop_old_schema(sqlite3 *db);
bool quorate_trusts_schema(sqlite3_stmt *statement);
void quorate_expire(sqlite3_stmt *statement);

/* native_rows.c. As query__batch. */
int quorate_encode_native_rows(struct client *client, sqlite3_stmt *statement, struct buffer *buffer);

/* stops.c. These report whether an INTERRUPT stops a statement: before its first step, without another look at the socket, and
 * while it runs. */
bool quorate_stops_at_start(struct client *client, sqlite3_stmt *statement);
bool quorate_stops_if_asked(struct client *client);
bool quorate_stops_amid(struct client *client, uint64_t time);
/* For after each message of rows that is not the last. Reports whether the client has asked to park the rest. */
bool quorate_look_after_rows(struct client *client);

/* turns.c. The first begins a request whose header has `extra`, and reports whether it may run. */
bool quorate_turn_admits(struct client *client, uint16_t extra);
bool quorate_turn_is_over(struct client *client, uint64_t time);
void quorate_announce_turns(struct conn *connection, uv_buf_t *answer);

/* pipeline.c. If the first says so on the loop, the second may take the place of quorate_run_step on a worker. */
bool quorate_may_pipeline(struct client *client);
int quorate_run_pipeline(struct raft_io_async_work *work);
/* engine/changes/pipeline.change adds this to dqlite. A request that is running goes on as one of this type. */
void quorate_turn_into(struct exec *exec, int type);

/* authorizer.c. Returns a code of SQLite. */
int quorate_restrict(struct client *client, sqlite3 *db);

/* memory.c. The first returns false if there is no memory. */
bool quorate_memory_begin(struct client *client);
int64_t quorate_memory_held(const struct client *client);
/* Before a statement is prepared or begins to run. */
void quorate_memory_expect(struct client *client, const char *sql);
/* For the thread of a statement. Returns to the system what a large one has freed. */
void quorate_memory_give_back(struct client *client);
/* For the owner of the client, between two statements. */
void quorate_memory_free_cache(struct client *client);
/* For `size` more bytes in the buffer of an answer, and for a message of that size in the sockets. */
bool quorate_has_room_for_row(struct client *client, const struct buffer *buffer, int64_t size);
bool quorate_may_send_rows(struct client *client, int64_t size);
void quorate_memory_end(struct client *client);

/* writes.c. The first rolls back a write that has returned a row. The others are SQLite's hooks. */
void quorate_undo_write(sqlite3_stmt *statement);
int quorate_on_commit(void *connection);
void quorate_on_rollback(void *connection);

/* engine/changes/loop.change adds this to SQLite. */
bool quorate_has_written_virtual_table(sqlite3 *db);

/* engine/changes/idle-definitions.change. Whether a statement only compares the schema, as CREATE TABLE IF NOT EXISTS may. */
bool quorate_has_nothing_to_do(sqlite3_stmt *statement);

/* native_rows.c. Reports whether a buffer has room for `size` more bytes of a row, and otherwise fails its statement. */
bool quorate_row_fits(struct client *client, const struct buffer *buffer, size_t size);

/* refusals.c. Returns false unless it has answered the request. */
bool quorate_requests_refuse(const struct request_call *call);

/* writes.c: for after each statement. */
void quorate_review_deletion(struct client *client);

#endif
