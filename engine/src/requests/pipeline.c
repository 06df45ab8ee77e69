/* Lets the thread of a statement serve the requests that follow it on its connection.
 *
 * dqlite reads each request on its loop, passes it to a thread, and answers it on the loop, which takes far longer than a short
 * statement. Only a commit, the write lock and the lease need the loop. So while requests need none of these, the thread answers them
 * itself, and waits a moment for the next one.
 *
 * To dqlite, such a run is one long request. The thread turns it into each of the requests in turn, so at any moment it can leave the
 * current one to the loop: for its error, its commit, or rows that the client is slow to read. It only peeks at a request before it
 * takes it, so the loop finds the others in the socket. */
#include "node.h"
#include "raft/raft.h"
#include "requests/requests.h"
#include "requests/threads.h"
#include "storage/storage.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "src/db.h"
#include "src/protocol.h"
#include "src/request.h"
#include "src/response.h"

/* Bytes. Longer requests and answers go through the loop. */
#define INPUT_SIZE (64 << 10)
#define OUTPUT_SIZE (64 << 10)
#define LONGEST_ANSWER (16 << 10)
#define FULL_OUTPUT (OUTPUT_SIZE - LONGEST_ANSWER - (4 + MOST_REPORTED) * sizeof(uint64_t))
/* The milliseconds for which a thread waits for the next request. */
#define LINGER 5

struct run {
	struct client *client;
	struct conn *connection;
	struct exec *exec;
	int socket;
	/* Of the input, the socket still has what follows `taken`, and the next request begins at `next`. */
	size_t taken, next, end;
	size_t output_size;
	/* When the output was last sent, in milliseconds. */
	uint64_t settled;
	/* Why output is left: the socket is full, or the answers have seen commits that are not applied. */
	bool is_congested, is_withheld;
	char input[INPUT_SIZE], output[OUTPUT_SIZE];
};

/* Answers that the run has not sent. If they are withheld, it has sent none. */
struct unsent {
	uv_write_t write;
	bool is_withheld;
	size_t size;
	_Alignas(uint64_t) char bytes[];
};

/* Sends the answers so far, and takes their requests out of the socket. Never blocks. */
static void settle(struct run *run)
{
	run->settled = quorate_now();
	run->is_withheld = run->output_size > 0 && !quorate_may_answer(run->client);
	if (run->output_size > 0 && !run->is_withheld) {
		quorate_mailbox_dismiss(run->client->callbacks.mailbox);
		ssize_t sent = send(run->socket, run->output, run->output_size, MSG_NOSIGNAL | MSG_DONTWAIT);
		if (sent < 0 && errno != EAGAIN && errno != EINTR) {
			quorate_hang_up(run->client);
		}
		sent = sent < 0 ? 0 : sent;
		run->output_size -= (size_t)sent;
		memmove(run->output, run->output + sent, run->output_size);
		run->is_congested = run->output_size > 0;
	}
	while (run->taken < run->next && !run->client->is_gone) {
		ssize_t count = recv(run->socket, run->input + run->taken, run->next - run->taken, MSG_DONTWAIT);
		if (count > 0) {
			run->taken += (size_t)count;
		} else if (count == 0 || errno != EINTR) {
			quorate_hang_up(run->client);
		}
	}
}

void quorate_run_tick(struct run *run, uint64_t time)
{
	if (time != run->settled) {
		settle(run);
	}
}

/* Reports whether the run may go on, and has room for one more answer. */
static bool may_go_on(struct run *run)
{
	if (run->output_size > FULL_OUTPUT) {
		settle(run);
	}
	/* The entry that such a client is told must not be older than what the answer has seen. */
	bool needs_entry = (uint32_t)run->client->gateway->client_id == WANTS_FLOOR;
	return !quorate_must_abort(run->client) && !run->is_congested && run->output_size <= FULL_OUTPUT &&
	       (!needs_entry || quorate_may_answer(run->client));
}

/* Adds what is in the connection's buffer to the output, as an answer with `words` at its end. */
static void answer(struct run *run, uint8_t type, uint8_t schema, const uint64_t *words, size_t count)
{
	struct buffer *body = &run->connection->write;
	struct message header = { .type = type, .schema = schema };
	size_t size = body->offset - sizeof header;
	char *start = run->output + run->output_size, *place = start + sizeof header;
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
	run->output_size += (size_t)(place - start);
	message__encode(&header, &start);
	body->offset = sizeof header;
}

static bool is_query(int type)
{
	return type == DQLITE_REQUEST_QUERY || type == DQLITE_REQUEST_QUERY_SQL;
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
	client->memory.before_statement = quorate_memory_held(client);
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
	bool has_more_rows = is_query(type) && code == SQLITE_ROW;
	bool is_done = exec->status == RAFT_OK && (!is_query(type) || code == SQLITE_DONE);
	bool keeps_lock = !sqlite3_get_autocommit(client->db) && sqlite3_txn_state(client->db, NULL) == SQLITE_TXN_WRITE;
	if (!(has_more_rows || (is_done && (keeps_lock || !client->has_lock))) || client->callbacks.next.name != NULL ||
	    run->connection->write.offset > LONGEST_ANSWER || !may_go_on(run)) {
		return false;
	}
	if (has_more_rows) {
		bool is_first = run->output_size == 0 && !client->has_sent_rows;
		answer(run, DQLITE_RESPONSE_ROWS, 0, &(uint64_t){ DQLITE_RESPONSE_ROWS_PART }, 1);
		client->has_sent_rows = true;
		if (is_first) {
			settle(run);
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
	} else if (is_query(type)) {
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
	struct cursor input = { run->input + run->next, run->end - run->next };
	return message__decode(&input, header) == 0 && header->words > 0 && header->words <= input.cap / 8;
}

static bool await_request(struct run *run, struct message *header)
{
	if (has_request(run, header)) {
		return true;
	}
	settle(run);
	struct pollfd socket = { .fd = run->socket, .events = POLLIN };
	if (run->is_congested || run->client->is_gone ||
	    (run->next == run->end && poll(&socket, 1, !run->is_withheld && quorate_threads_linger(run->client) ? LINGER : 0) <= 0)) {
		return false;
	}
	ssize_t count = recv(run->socket, run->input, INPUT_SIZE, MSG_PEEK | MSG_DONTWAIT);
	run->taken = run->next = 0;
	run->end = count < 0 ? 0 : (size_t)count;
	run->settled = quorate_now();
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
		if (named == NULL || !(client->has_lock || sqlite3_stmt_readonly(named->stmt)) || !find_parameters(request)) {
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
	while (run->exec->stmt == NULL && !client->stop.is_asked && await_request(run, &header) &&
	       header.schema <= DQLITE_REQUEST_PARAMS_SCHEMA_V1) {
		quorate_begin_request(client, header.extra, 0);
		if (!quorate_turn_admits(client, header.extra) || !may_go_on(run) ||
		    (quorate_may_begin_reading(client->db) && !quorate_lease_is_fresh(client)) || quorate_may_have_missed_commit(client)) {
			return false;
		}
		/* The parameters are used in place, and may outlast the run. */
		size_t size = header.words * 8;
		buffer__reset(&run->connection->read);
		char *body = buffer__advance(&run->connection->read, size);
		if (body == NULL) {
			return false;
		}
		request->cursor = (struct cursor){ memcpy(body, run->input + run->next + sizeof header, size), size };
		request->type = header.type;
		request->schema = header.schema;
		if (!take(run, request)) {
			return false;
		}
		run->next += sizeof header + size;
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

static void keep_unsent(struct run *run)
{
	struct unsent *unsent = run->client->unsent = malloc(sizeof *unsent + run->output_size);
	if (unsent == NULL) {
		return quorate_hang_up(run->client);
	}
	unsent->is_withheld = run->is_withheld;
	unsent->size = run->output_size;
	memcpy(unsent->bytes, run->output, run->output_size);
}

static int run_requests(struct raft_io_async_work *work)
{
	struct client *client = quorate_running;
	struct run run;
	run.client = client;
	run.connection = CONTAINER_OF(client->gateway, struct conn, gateway);
	run.exec = work->data;
	run.socket = quorate_socket_of(client->gateway);
	run.taken = run.next = run.end = run.output_size = run.settled = 0;
	run.is_congested = run.is_withheld = false;
	client->pipeline = &run;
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
			client->memory.before_statement = quorate_memory_held(client);
		}
		quorate_watch_progress(client);
		code = quorate_step(client, work);
	}
	client->pipeline = NULL;
	bool owes_answers = run.output_size > 0;
	settle(&run);
	if (!client->is_gone && run.output_size > 0) {
		keep_unsent(&run);
	}
	/* The loop would have stopped at the first answer that it could not send, before a commit behind it. */
	if (client->is_gone && owes_answers) {
		leader_exec_result(run.exec, RAFT_CANCELED);
	}
	return code;
}

void quorate_pipeline_begin(struct client *client, struct raft_io_async_work *work)
{
	struct conn *connection = CONTAINER_OF(client->gateway, struct conn, gateway);
	/* The thread must not overtake what the loop still has to write. */
	if (uv_stream_get_write_queue_size(connection->transport.stream) == 0 && !quorate_is_loading(client->db)) {
		work->work = run_requests;
	}
}

/* Returns the number of requests that have all of their answer in `unsent`. */
static size_t count_answered(const struct unsent *unsent)
{
	size_t count = 0;
	struct message header;
	for (struct cursor rest = { unsent->bytes, unsent->size }; message__decode(&rest, &header) == 0;) {
		size_t before_last = ((size_t)header.words - 1) * 8;
		uint64_t last = 0;
		rest = (struct cursor){ rest.p + before_last, rest.cap - before_last };
		uint64__decode(&rest, &last);
		count += header.type != DQLITE_RESPONSE_ROWS || last != DQLITE_RESPONSE_ROWS_PART;
	}
	return count;
}

void quorate_withdraw_answers(struct client *client, bool is_not_applied)
{
	struct unsent *withheld = client->unsent;
	if (withheld == NULL || !withheld->is_withheld) {
		return;
	}
	struct response_failure failure = { .code = SQLITE_IOERR_NOT_LEADER, .message = "not leader" };
	size_t body_size = response_failure__sizeof(&failure), count = count_answered(withheld);
	struct message header = { .words = (uint32_t)(body_size / 8), .type = DQLITE_RESPONSE_FAILURE };
	size_t size = count * (sizeof header + body_size);
	free(withheld);
	client->unsent = is_not_applied ? calloc(1, sizeof *withheld + size) : NULL;
	if (client->unsent == NULL) {
		return quorate_hang_up(client);
	}
	client->unsent->size = size;
	for (char *place = client->unsent->bytes; count > 0; count--) {
		message__encode(&header, &place);
		response_failure__encode(&failure, &place);
	}
}

/* The next read or write of the connection meets an error too. */
static void on_sent(uv_write_t *write, int status)
{
	(void)status;
	free(write);
}

void quorate_pipeline_end(struct client *client)
{
	struct unsent *unsent = client->unsent;
	if (unsent == NULL) {
		return;
	}
	client->unsent = NULL;
	uv_buf_t bytes = uv_buf_init(unsent->bytes, (unsigned)unsent->size);
	if (uv_write(&unsent->write, CONTAINER_OF(client->gateway, struct conn, gateway)->transport.stream, &bytes, 1, on_sent) != 0) {
		free(unsent);
		quorate_hang_up(client);
	}
}
