/* The one error of a request. Without one, a statement that fails has that of SQLite. */
#include "requests/requests.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "src/protocol.h"
#include "src/response.h"

/* A message may quote a value of any size, and the loop copies it. */
#define LONGEST_MESSAGE (1 << 20)

void quorate_fail(struct client *client, enum error_kind kind, int code, const char *message)
{
	struct error *error = &client->request.error;
	PRE(IN(kind, FAILURE, STOP, VERDICT));
	PRE(client->replica != NULL || quorate_owns(client));
	if (kind > error->kind) {
		error->kind = kind;
		error->code = code;
		snprintf(error->message, sizeof error->message, "%s", message);
	}
}

void quorate_explain(struct client *client, int cause, int code, const char *format, ...)
{
	struct error *error = &client->request.error;
	if (error->kind > EXPLANATION) {
		return;
	}
	*error = (struct error){ .kind = EXPLANATION, .code = code, .cause = cause };
	va_list arguments;
	va_start(arguments, format);
	vsnprintf(error->message, sizeof error->message, format, arguments);
	va_end(arguments);
}

bool quorate_explains(const struct client *client, int cause)
{
	return client->request.error.kind == EXPLANATION && client->request.error.cause == cause;
}

void quorate_fail_for_memory(struct client *client)
{
	if (quorate_explains(client, SQLITE_NOMEM)) {
		client->request.error.kind = FAILURE;
	}
	quorate_fail(client, FAILURE, SQLITE_NOMEM, sqlite3_errstr(SQLITE_NOMEM));
}

void quorate_fail_for_rollback(struct client *client)
{
	/* The loss of the leadership denies SQLite its memory, which may be that error. A client repeats its transaction for this one. */
	if (__atomic_load_n(&client->gateway->leader->close_cb, __ATOMIC_RELAXED) != NULL && client->request.earlier != SOME_COMMITTED) {
		return quorate_fail(client, FAILURE, SQLITE_IOERR_NOT_LEADER, "not leader");
	}
	quorate_fail(client, FAILURE, TRANSACTION_ENDED, "an earlier error has rolled back the transaction, so this statement was not run");
}

/* Without memory or disk, the node may go on leading. */
void quorate_fail_lost_commit(struct client *client, int status, bool is_proposed)
{
	bool is_unknown = is_proposed || client->request.earlier == SOME_COMMITTED;
	if (!IN(status, RAFT_NOTLEADER, RAFT_LEADERSHIPLOST)) {
		char text[sizeof client->request.error.message];
		snprintf(text, sizeof text, NOT_LOGGED "%s: %s", is_unknown ? "" : ", so this statement was not applied",
			 raft_strerror(status));
		quorate_fail(client, VERDICT, is_unknown ? SQLITE_IOERR : CONNECT_AGAIN, text);
	} else if (is_unknown) {
		quorate_fail(client, VERDICT, SQLITE_IOERR_LEADERSHIP_LOST, "leadership lost");
	} else {
		quorate_fail(client, VERDICT, SQLITE_IOERR_NOT_LEADER, "not leader");
	}
}

bool quorate_fail_after_commit(struct client *client)
{
	PRE(client->request.error.kind < AFTER_COMMIT);
	int code = quorate_error_code(client->db);
	char *message = strdup(quorate_error_message(client->db));
	if (message != NULL) {
		client->request.error = (struct error){ .kind = AFTER_COMMIT, .code = code, .long_message = message };
	}
	return message != NULL;
}

void quorate_forget_error(struct client *client, enum error_kind most)
{
	PRE(most < AFTER_COMMIT);
	if (client->request.error.kind <= most) {
		client->request.error.kind = NO_ERROR;
	}
}

/* Returns NULL if SQLite's own error counts. */
static const struct error *error_of(sqlite3 *db)
{
	struct client *client = sqlite3_get_clientdata(db, CLIENT_DATA);
	if (client == NULL) {
		return NULL;
	}
	int cause = sqlite3_errcode(db) & 0xff;
	const char *message = sqlite3_errmsg(db);
	/* A connection keeps its encoding, so it cannot read a later database of its name that has another. No attached one can differ. */
	if (cause == SQLITE_ERROR && sqlite3_strglob("attached databases*text encoding*", message) == 0) {
		quorate_explain(client, cause, CONNECT_AGAIN,
				"the database was created with another text encoding than this connection has: connect again");
	} else if (strnlen(message, LONGEST_MESSAGE) == LONGEST_MESSAGE) {
		quorate_explain(client, cause, sqlite3_extended_errcode(db), "%.200s...", message);
	}
	return client->request.error.kind > EXPLANATION || quorate_explains(client, cause) ? &client->request.error : NULL;
}

int quorate_error_code(sqlite3 *db)
{
	const struct error *error = error_of(db);
	return error == NULL ? sqlite3_extended_errcode(db) : error->code;
}

const char *quorate_error_message(sqlite3 *db)
{
	const struct error *error = error_of(db);
	return error == NULL ? sqlite3_errmsg(db) : error->kind == AFTER_COMMIT ? error->long_message : error->message;
}

void quorate_answer_failure(const struct request_call *call, int code, const char *message)
{
	struct response_failure failure = { .code = (uint64_t)code, .message = message };
	/* The buffer always has room for this. */
	char *place = buffer__advance(call->buffer, response_failure__sizeof(&failure));
	response_failure__encode(&failure, &place);
	call->request->schema = 0;
	call->answer(call->request, code, DQLITE_RESPONSE_FAILURE, 0);
}
