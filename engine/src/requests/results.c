/* Steps the statement of a parked result: for its client, or to its end and into its spool. See RESULTS.md. */
#include "requests/requests.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The MiB from which the rest of a result is taken for endless. They grow by so many times the size of its database. Small rows take far
 * longer for as many bytes, so each counts as LEAST_ROW_BYTES. */
#define MOST_MIB 4096
#define MOST_RECURSIVE_MIB 512
#define DATABASE_COPIES 16
#define LEAST_ROW_BYTES 64

void quorate_end_result(struct client *client, struct parked *result, int code, const char *message)
{
	result->code = code;
	snprintf(result->message, sizeof result->message, "%s", message);
	if (result->statement != NULL) {
		sqlite3_finalize(result->statement);
		result->statement = NULL;
		if (client->transaction.borrows_snapshot) {
			quorate_release_snapshot(client->db);
		}
		client->parking.request_bytes -= result->request.n_pages * result->request.page_size;
		buffer__close(&result->request);
	}
}

void quorate_free_result(struct client *client, struct parked *result)
{
	struct parked **place = &client->parking.first;
	while (*place != result) {
		place = &(*place)->next;
	}
	*place = result->next;
	quorate_end_result(client, result, SQLITE_DONE, "");
	quorate_spool_clear(client, &result->spool);
	free(result);
}

void quorate_free_dropped(struct client *client)
{
	for (struct parked *result = client->parking.first, *next; result != NULL; result = next) {
		next = result->next;
		if (result->is_dropped) {
			quorate_free_result(client, result);
		}
	}
}

void quorate_parking_end(struct client *client)
{
	while (client->parking.first != NULL) {
		quorate_free_result(client, client->parking.first);
	}
}

static void swap_counts(sqlite3 *db, struct parked *result)
{
	sqlite3_int64 row_id = sqlite3_last_insert_rowid(db), changes = sqlite3_changes64(db);
	sqlite3_set_last_insert_rowid(db, result->row_id);
	quorate_set_changes(db, result->changes);
	result->row_id = row_id;
	result->changes = changes;
}

/* Has the statement make one message, and reports whether it has. Its error is not that of the current request. */
static bool step(struct client *client, struct parked *result, struct buffer *buffer)
{
	if (result->is_undone) {
		quorate_end_result(client, result, SQLITE_ABORT_ROLLBACK,
				   "the rows have ended with an error that has rolled back their transaction");
		return false;
	}
	if (result->sources.encoding != quorate_encoding(client->db)) {
		quorate_end_result(client, result, SQLITE_ABORT, "another connection has chosen the text encoding; run the query again");
		return false;
	}
	quorate_clear_interrupt(client->db);
	quorate_forget_expiry(result->statement);
	sqlite3_stmt *current = client->statement;
	client->statement = result->statement;
	client->parking.stepped = result;
	swap_counts(client->db, result);
	int code = quorate_encode_rows(result->statement, buffer);
	swap_counts(client->db, result);
	client->parking.stepped = NULL;
	client->statement = current;
	if (code == SQLITE_DONE) {
		quorate_end_result(client, result, code, "");
	} else if (code != SQLITE_ROW) {
		quorate_end_result(client, result, quorate_error_code(client->db), quorate_error_message(client->db));
		quorate_forget_error(client, FAILURE);
		quorate_clear_interrupt(client->db);
	}
	return IN(code, SQLITE_ROW, SQLITE_DONE);
}

/* Has a result fail behind the rows of its spool if that may not grow. */
static void check_limits(struct client *client, struct parked *result)
{
	unsigned most = result->sources.is_recursive ? MOST_RECURSIVE_MIB : MOST_MIB;
	char cause[100], message[sizeof result->message];
	if (quorate_spool_is_full(client, &result->spool)) {
		snprintf(cause, sizeof cause, "the node cannot write a temporary file: %s", strerror(result->spool.error));
	} else if (result->spooled >= ((uint64_t)most << 20) + DATABASE_COPIES * (uint64_t)client->memory.database_size) {
		snprintf(cause, sizeof cause, "the limit is %u MiB plus %d times the database", most, DATABASE_COPIES);
	} else {
		return;
	}
	snprintf(message, sizeof message,
		 "the rest of this result was in the way of another statement of its connection, and too large to keep (%s); "
		 "read it on a connection of its own",
		 cause);
	quorate_end_result(client, result, OVER_LIMIT, message);
}

static void spool_message(struct client *client, struct parked *result, struct buffer *rows)
{
	struct parking *parking = &client->parking;
	buffer__reset(rows);
	if (!step(client, result, rows) || (parking->has_paused && parking->rows == 0)) {
		return;
	}
	if (!quorate_spool_put(client, &result->spool, rows)) {
		quorate_forget_error(client, EXPLANATION);
		return quorate_end_result(client, result, SQLITE_NOMEM, sqlite3_errstr(SQLITE_NOMEM));
	}
	size_t least = (size_t)parking->rows * LEAST_ROW_BYTES;
	result->spooled += rows->offset > least ? rows->offset : least;
	if (result->statement != NULL) {
		check_limits(client, result);
	}
}

bool quorate_finish_result(struct client *client, struct parked *result)
{
	struct buffer rows;
	if (buffer__init(&rows) != 0) {
		quorate_end_result(client, result, SQLITE_NOMEM, sqlite3_errstr(SQLITE_NOMEM));
		return true;
	}
	bool had_transaction = !sqlite3_get_autocommit(client->db), stops = false;
	client->parking.is_finishing = true;
	while (!stops && result->statement != NULL) {
		spool_message(client, result, &rows);
		quorate_look_after_rows(client);
		stops = (!client->parking.is_amid && quorate_stops_if_asked(client)) || quorate_must_abort(client);
	}
	client->parking.is_finishing = client->parking.has_paused = false;
	client->request.parts = 0;
	buffer__close(&rows);
	/* SQLite rolls back the transaction of a query that lacks memory. */
	if (had_transaction && sqlite3_get_autocommit(client->db)) {
		quorate_fail_for_rollback(client);
		return false;
	}
	/* SQLite knows of no error, and its last code may be SQLITE_ROW. */
	if (stops) {
		quorate_fail(client, FAILURE, SQLITE_INTERRUPT, sqlite3_errstr(SQLITE_INTERRUPT));
	}
	return !stops;
}

void quorate_finish_amid(struct client *client, struct parked *result)
{
	/* The write may be making a message, or failing. */
	struct parking *parking = &client->parking;
	sqlite3_stmt *encoded = parking->encoded;
	unsigned rows = parking->rows;
	bool is_interrupted = sqlite3_is_interrupted(client->db);
	struct error error = client->request.error;
	quorate_forget_error(client, STOP);

	parking->is_amid = true;
	is_interrupted |= !quorate_finish_result(client, result);
	parking->is_amid = false;
	result->is_undone = result->statement != NULL;

	parking->encoded = encoded;
	parking->rows = rows;
	if (client->request.error.kind != STOP) {
		client->request.error = error;
	}
	if (is_interrupted) {
		sqlite3_interrupt(client->db);
	}
}

bool quorate_next_message(struct client *client, struct parked *result, struct buffer *buffer)
{
	if (quorate_spool_is_empty(&result->spool)) {
		return result->statement != NULL && step(client, result, buffer);
	}
	int error = quorate_spool_take(client, &result->spool, buffer);
	if (error != 0) {
		char message[sizeof result->message];
		snprintf(message, sizeof message, "the node cannot read the rest of this result, which it had kept: %s", strerror(error));
		quorate_end_result(client, result, SQLITE_ERROR, message);
	}
	return error == 0;
}
