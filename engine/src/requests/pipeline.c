/* Lets the thread of a statement serve the requests that follow it on its connection.
 *
 * dqlite reads each request on its loop, passes it to a thread, and answers it on the loop, which takes far longer than a short
 * statement. Only a commit, the write lock and the lease need the loop. So while requests need none of these, the thread answers them
 * itself, and waits a moment for the next one.
 *
 * To dqlite, such a run is one long request. The thread turns it into each of the requests in turn, so at any moment it can leave the
 * current one to the loop: for its error, its commit, or rows that the client is slow to read. It only peeks at a request before it
 * takes it, so the loop finds the others in the socket. */
#include "requests/outbox.h"
#include "requests/requests.h"
#include "requests/threads.h"
#include "storage/storage.h"

#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "src/db.h"
#include "src/protocol.h"
#include "src/request.h"
#include "src/response.h"

/* Bytes. A longer answer goes through the loop. */
#define LONGEST_ANSWER (16 << 10)
#define FULL_OUTPUT (OUTPUT_SIZE - LONGEST_ANSWER - (4 + MOST_REPORTED) * sizeof(uint64_t))
/* The milliseconds for which a thread waits for the next request. */
#define LINGER 5
_Static_assert(INPUT_SIZE >= REPEATS_SIZE, "a posted request fits the input");

struct run {
	struct client *client;
	struct conn *connection;
	struct exec *exec;
	struct outbox outbox;
	/* The messages of rows that the current request has had from this run. */
	unsigned parts;
	/* Whether the input is a request of repeats.c, and not from the socket. */
	bool is_posted;
};

/* Reports whether the run may go on, and has room for one more answer. */
static bool may_go_on(struct run *run)
{
	if (run->outbox.output_size > FULL_OUTPUT) {
		quorate_settle(&run->outbox);
	}
	/* The entry that such a client is told must not be older than what the answer has seen. */
	bool needs_entry = (uint32_t)run->client->gateway->client_id == WANTS_FLOOR;
	return !quorate_must_abort(run->client) && run->outbox.flow != IS_CONGESTED && run->outbox.output_size <= FULL_OUTPUT &&
	       (!needs_entry || quorate_may_answer_early(run->client) || quorate_may_answer(run->client));
}

/* Adds what is in the connection's buffer to the output, as an answer with `words` at its end. */
static void answer(struct run *run, uint8_t type, uint8_t schema, const uint64_t *words, size_t count)
{
	struct buffer *body = &run->connection->write;
	struct message header = { .type = type, .schema = schema };
	size_t size = body->offset - sizeof header;
	char *start = run->outbox.output + run->outbox.output_size, *place = start + sizeof header;
	uint64_t report[MOST_REPORTED];
	size_t reported = quorate_report(run->client, &run->connection->gateway, &header, report);
	for (size_t i = 0; i < reported; i++) {
		uint64__encode(&report[i], &place);
	}
	place = mempcpy(place, (char *)body->data + sizeof header, size);
	for (size_t i = 0; i < count; i++) {
		uint64__encode(&words[i], &place);
	}
	header.words = (uint32_t)(place - start) / 8 - 1;
	run->outbox.output_size += (size_t)(place - start);
	message__encode(&header, &start);
	body->offset = sizeof header;
}

/* Makes `statement` the one that the request runs next. */
static void begin_statement(struct run *run, sqlite3_stmt *statement)
{
	run->exec->stmt = run->client->statement = statement;
	run->connection->handle.parameters_bound = false;
	if (statement != NULL) {
		quorate_note_statement(run->exec->leader, statement);
	}
	quorate_turn_into(run->exec, run->connection->handle.type);
}

static bool prepare(struct run *run, const char *sql, sqlite3_stmt **statement, const char **tail)
{
	struct client *client = run->client;
	client->statement = NULL;
	quorate_memory_expect(client, sql);
	quorate_watch_progress(client);
	return sqlite3_prepare_v2(client->db, sql, -1, statement, tail) == SQLITE_OK && *statement != NULL;
}

/* Ends the statement that has returned `code`, unless that is for the loop to do. The request has another statement afterwards, or the
 * same one with more rows, or is answered and has none. */
static bool conclude(struct run *run, int code)
{
	struct client *client = run->client;
	struct exec *exec = run->exec;
	int type = run->connection->handle.type;
	bool has_more_rows = quorate_is_query(type) && code == SQLITE_ROW;
	bool is_done = exec->status == RAFT_OK && (!quorate_is_query(type) || code == SQLITE_DONE);
	bool keeps_lock = !sqlite3_get_autocommit(client->db) && sqlite3_txn_state(client->db, NULL) == SQLITE_TXN_WRITE;
	if (!(has_more_rows || (is_done && (keeps_lock || !client->has_lock))) || run->connection->write.offset > LONGEST_ANSWER ||
	    !may_go_on(run)) {
		return false;
	}
	if (has_more_rows) {
		bool is_first = run->parts++ == 0 && run->outbox.output_size == 0;
		answer(run, DQLITE_RESPONSE_ROWS, 0, &(uint64_t){ DQLITE_RESPONSE_ROWS_PART }, 1);
		if (is_first) {
			quorate_settle(&run->outbox);
		}
		return true;
	}
	quorate_review_deletion(client);
	sqlite3_stmt *ended = exec->stmt, *next = NULL;
	if (type == DQLITE_REQUEST_EXEC_SQL && exec->tail != NULL && exec->tail[0] != '\0') {
		const char *tail;
		if (!client->has_lock || !prepare(run, exec->tail, &next, &tail)) {
			return false;
		}
		exec->tail = tail;
	} else if (quorate_is_query(type)) {
		answer(run, DQLITE_RESPONSE_ROWS, 0, &(uint64_t){ DQLITE_RESPONSE_ROWS_DONE }, 1);
	} else {
		uint64_t result[] = { (uint64_t)sqlite3_last_insert_rowid(client->db), (uint64_t)sqlite3_changes(client->db) };
		answer(run, DQLITE_RESPONSE_RESULT, 0, result, 2);
	}
	if (type == DQLITE_REQUEST_EXEC_SQL || type == DQLITE_REQUEST_QUERY_SQL) {
		sqlite3_finalize(ended);
	} else {
		sqlite3_clear_bindings(ended);
		sqlite3_reset(ended);
	}
	begin_statement(run, next);
	return true;
}

static bool has_request(struct run *run, struct message *header)
{
	struct cursor input = { run->outbox.input + run->outbox.next, run->outbox.end - run->outbox.next };
	return message__decode(&input, header) == 0 && header->words > 0 && header->words <= input.cap / 8;
}

static bool await_request(struct run *run, struct message *header)
{
	if (has_request(run, header)) {
		return true;
	}
	quorate_settle(&run->outbox);
	if (run->outbox.flow == IS_CONGESTED || run->client->is_gone) {
		return false;
	}
	bool is_empty = run->outbox.next == run->outbox.end;
	bool lingers = is_empty && run->outbox.flow == FLOWS && quorate_threads_linger(run->client);
	size_t posted = lingers && run->client->has_lock ? quorate_repeats_peek(&run->client->repeats, run->outbox.input) : 0;
	struct pollfd socket = { .fd = run->outbox.socket, .events = POLLIN };
	run->is_posted = posted > 0;
	if (!run->is_posted && is_empty && poll(&socket, 1, lingers ? LINGER : 0) <= 0) {
		return false;
	}
	ssize_t count = run->is_posted ? (ssize_t)posted : recv(run->outbox.socket, run->outbox.input, INPUT_SIZE, MSG_PEEK | MSG_DONTWAIT);
	run->outbox.taken = posted;
	run->outbox.next = 0;
	run->outbox.end = count < 0 ? 0 : (size_t)count;
	run->outbox.settled = quorate_now();
	return has_request(run, header);
}

static bool take_prepare(struct run *run, struct handle *request)
{
	struct request_prepare fields;
	sqlite3_stmt *statement = NULL;
	struct stmt *kept;
	const char *tail;
	if (request_prepare__decode(&request->cursor, &fields) != 0 || fields.db_id != 0 || !prepare(run, fields.sql, &statement, &tail) ||
	    (request->schema == DQLITE_PREPARE_STMT_SCHEMA_V0 && tail[0] != '\0') ||
	    stmt__registry_add(&run->connection->gateway.stmts, &kept) != 0) {
		sqlite3_finalize(statement);
		return false;
	}
	kept->stmt = statement;
	/* The first word has the ids of the database and of the statement. */
	uint64_t words[] = { (uint64_t)kept->id << 32, (uint64_t)sqlite3_bind_parameter_count(statement), (uint64_t)(tail - fields.sql) };
	answer(run, DQLITE_RESPONSE_STMT, (uint8_t)request->schema, words, request->schema == DQLITE_PREPARE_STMT_SCHEMA_V0 ? 2 : 3);
	return true;
}

/* Returns the statement that FINALIZE, EXEC or QUERY names, or NULL. All three begin alike. */
static struct stmt *named_statement(struct run *run, struct handle *request)
{
	struct request_exec fields;
	bool is_valid = request_exec__decode(&request->cursor, &fields) == 0 && fields.db_id == 0;
	return is_valid ? stmt__registry_get(&run->connection->gateway.stmts, fields.stmt_id) : NULL;
}

static bool find_parameters(struct handle *request)
{
	int format = request->schema == DQLITE_REQUEST_PARAMS_SCHEMA_V0 ? TUPLE__PARAMS : TUPLE__PARAMS32;
	return tuple_decoder__init(&request->decoder, 0, format, &request->cursor) == 0;
}

/* Answers the request, or gives it its statement. Returns false, and has changed nothing that counts, if it is one for the loop. */
static bool take(struct run *run, struct handle *request)
{
	struct client *client = run->client;
	struct request_exec_sql script;
	struct request_query_sql query;
	const char *tail;
	struct stmt *named;
	sqlite3_stmt *statement = NULL;
	switch (request->type) {
	case DQLITE_REQUEST_PREPARE:
		return take_prepare(run, request);
	case DQLITE_REQUEST_FINALIZE:
		if (request->schema != 0 || (named = named_statement(run, request)) == NULL ||
		    stmt__registry_del(&run->connection->gateway.stmts, named) != 0) {
			return false;
		}
		answer(run, DQLITE_RESPONSE_EMPTY, 0, &(uint64_t){ 0 }, 1);
		return true;
	case DQLITE_REQUEST_EXEC:
	case DQLITE_REQUEST_QUERY:
		named = named_statement(run, request);
		if (named == NULL || !(client->has_lock || sqlite3_stmt_readonly(named->stmt)) || !find_parameters(request) ||
		    (run->is_posted && !quorate_repeats_claim(&client->repeats))) {
			return false;
		}
		run->exec->tail = NULL;
		begin_statement(run, named->stmt);
		return true;
	case DQLITE_REQUEST_EXEC_SQL:
		if (!client->has_lock || request_exec_sql__decode(&request->cursor, &script) != 0 || script.db_id != 0 ||
		    !find_parameters(request) || !prepare(run, script.sql, &statement, &run->exec->tail)) {
			return false;
		}
		begin_statement(run, statement);
		return true;
	case DQLITE_REQUEST_QUERY_SQL:
		if (!client->has_lock || request_query_sql__decode(&request->cursor, &query) != 0 || query.db_id != 0 ||
		    !find_parameters(request) || !prepare(run, query.sql, &statement, &tail) || *quorate_skip_blanks(tail) != '\0') {
			sqlite3_finalize(statement);
			return false;
		}
		run->exec->tail = NULL;
		begin_statement(run, statement);
		return true;
	default:
		return quorate_parked_take(client, request);
	}
}

/* Serves requests until one has a statement to run, and reports whether one has. */
static bool await_statement(struct run *run)
{
	struct client *client = run->client;
	struct handle *request = &run->connection->handle;
	struct message header;
	while (run->exec->stmt == NULL && await_request(run, &header) && header.schema <= DQLITE_REQUEST_PARAMS_SCHEMA_V1) {
		run->parts = 0;
		/* The loop asks again, and answers a request that is refused. */
		if (!quorate_admit(client, &header, 0) || !may_go_on(run)) {
			return false;
		}
		/* The parameters are used in place, and may outlast the run. */
		size_t size = header.words * 8;
		buffer__reset(&run->connection->read);
		char *body = buffer__advance(&run->connection->read, size);
		if (body == NULL) {
			return false;
		}
		request->cursor = (struct cursor){ memcpy(body, run->outbox.input + run->outbox.next + sizeof header, size), size };
		request->type = header.type;
		request->schema = header.schema;
		if (!take(run, request)) {
			return false;
		}
		run->outbox.next += sizeof header + size;
	}
	return run->exec->stmt != NULL;
}

/* The end of a run whose last request is answered. */
static void on_answered(struct exec *exec)
{
	struct gateway *gateway = exec->data;
	raft_free(exec);
	gateway->req = NULL;
	if (gateway->close_cb != NULL) {
		gateway__close_leader(gateway);
	} else if (quorate_client_of(gateway)->is_gone) {
		/* The socket may still have requests that have run. */
		conn__stop(CONTAINER_OF(gateway, struct conn, gateway));
	} else {
		quorate_read_next(CONTAINER_OF(gateway, struct conn, gateway));
	}
}

int quorate_run_pipeline(struct raft_io_async_work *work)
{
	struct client *client = quorate_running;
	/* It waits for its client. */
	PRE(!quorate_is_on_loop(client));
	char input[INPUT_SIZE], output[OUTPUT_SIZE];
	struct run run = {
		.client = client,
		.connection = CONTAINER_OF(client->gateway, struct conn, gateway),
		.exec = work->data,
		.outbox = { .client = client, .socket = quorate_socket_of(client->gateway), .input = input, .output = output },
	};
	bool has_committed = client->request.earlier == SOME_COMMITTED;
	client->job.outbox = &run.outbox;
	quorate_turn_into(run.exec, run.connection->handle.type);
	int code = quorate_step(client, work);
	while (conclude(&run, code)) {
		if (!await_statement(&run)) {
			quorate_turn_into(run.exec, DQLITE_REQUEST_EXEC);
			run.exec->done_cb = on_answered;
			code = RAFT_OK;
			break;
		}
		if (!sqlite3_stmt_busy(run.exec->stmt)) {
			quorate_memory_expect(client, sqlite3_sql(run.exec->stmt));
		}
		quorate_watch_progress(client);
		code = quorate_step(client, work);
	}
	client->job.outbox = NULL;
	bool owes_answers = run.outbox.output_size > 0;
	quorate_settle(&run.outbox);
	if (!client->is_gone && run.outbox.output_size > 0) {
		quorate_keep_unsent(&run.outbox, has_committed);
	}
	/* The loop would have stopped at the first answer that it could not send, before a commit behind it. */
	if (client->is_gone && owes_answers) {
		leader_exec_result(run.exec, RAFT_CANCELED);
	}
	return code;
}

bool quorate_may_pipeline(struct client *client)
{
	struct conn *connection = CONTAINER_OF(client->gateway, struct conn, gateway);
	/* The thread must not overtake what the loop still has to write. */
	return uv_stream_get_write_queue_size(connection->transport.stream) == 0 && !quorate_is_loading(client->db);
}
