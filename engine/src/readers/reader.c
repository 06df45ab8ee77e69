/* Answers a QUERY on the thread of the program, from a replica (replica.c). src/embedded/node/reader/mod.rs is the caller.
 *
 * It runs the node's own code, and gives the bytes that the node would send. It only ever gives a whole, successful answer. After
 * anything else the caller asks the node, so errors, limits and long statements are the node's alone. */
#include "raft/raft.h"
#include "readers/readers.h"
#include "requests/requests.h"

#include <fenv.h>
#include <float.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "src/bind.h"
#include "src/protocol.h"
#include "src/query.h"
#include "src/request.h"

/* Beside a statement that takes longer, in milliseconds, the way to the node costs nothing. Preparing may have to read the schema. */
#define RUN_TIME 10
#define PREPARE_TIME 100
/* Bytes. The node streams a result that has more before its last row. */
#define LARGEST_RESULT (256 << 10)
#define FOR_STATEMENT (16 << 20)
#define FOR_CONNECTION (64 << 20)
/* Recursion that allocates ends at the first. The limits in `restrict_connection` keep any other within the rest of the second. */
#define STACK_LIMIT (64 << 10)
#define LEAST_STACK (1 << 20)
/* The instructions of SQLite between two looks at the clock. */
#define INSTRUCTIONS 200

/* The types of src/embedded/node/reader/mod.rs. */
struct read {
	/* NULL until it is prepared, and after a failure. */
	sqlite3_stmt **statement;
	const char *sql;
	size_t sql_size;
	/* The whole message. */
	const char *request;
	size_t request_size;
	/* The caller accepts a replica that has applied this entry, current or not. */
	uint64_t sufficient_entry;
	bool trusts_lease;
	/* Asked every few milliseconds. */
	bool (*has_ended)(const void *call);
	const void *call;
	/* Valid until the next call. */
	const char *answer;
	size_t answer_size;
};

struct reader {
	struct client client;
	struct replica replica;
	struct buffer answer;
	const struct read *read;
	uint64_t deadline;
	/* The last commit at which the schema was looked at, and its version then. */
	uint32_t checked_commit, schema_version;
	bool has_schema;
};

EXPORTED enum read_result quorate_engine_reader_open(int file, const char *name, struct reader **opened);
EXPORTED void quorate_engine_reader_close(struct reader *reader);
EXPORTED enum read_result quorate_engine_read_at(struct reader *reader, struct read *read, uint64_t version);
EXPORTED void quorate_engine_reader_release(struct reader *reader);
EXPORTED uint64_t quorate_engine_time(void);
WRAPPED(localtime_r);

uint64_t quorate_engine_time(void)
{
	return quorate_boot_time();
}

/* `is_gone` says that the attempt is given up, whatever SQLite makes of that. */
bool quorate_reader_must_stop(struct client *client)
{
	struct reader *reader = CONTAINER_OF(client, struct reader, client);
	uint64_t time = quorate_now();
	if (!client->is_gone && time > client->request.next_look) {
		client->request.next_look = time;
		client->is_gone = time > reader->deadline || reader->read->has_ended(reader->read->call);
	}
	return client->is_gone;
}

/* A block is to grow by `more` bytes, to `size`. */
bool quorate_reader_may_take(struct client *client, int size, int64_t more)
{
	int64_t held = quorate_memory_held(client) + more;
	client->is_gone |= size > LARGEST_BLOCK || held > FOR_CONNECTION || held - client->memory.before_statement > FOR_STATEMENT ||
			   client->memory.stack - (uintptr_t)__builtin_frame_address(0) > STACK_LIMIT;
	return !quorate_reader_must_stop(client);
}

/* The node's process has a time zone of its own. */
struct tm *__wrap_localtime_r(const time_t *restrict time, struct tm *restrict fields)
{
	if (quorate_running == NULL || quorate_running->replica == NULL) {
		return __real_localtime_r(time, fields);
	}
	quorate_running->is_gone = true;
	return NULL;
}

static int on_progress(void *client)
{
	return quorate_reader_must_stop(client);
}

static void leave_to_node(sqlite3_context *context, int count, sqlite3_value **arguments)
{
	(void)count, (void)arguments;
	quorate_running->is_gone = true;
	sqlite3_result_error_code(context, SQLITE_ERROR);
}

/* Pragmas tell of the connection and its file. Full-text search and R-trees ask for two whose difference they do not show. */
static int authorize(void *client, int action, const char *first, const char *second, const char *schema, const char *trigger)
{
	(void)schema, (void)trigger;
	bool is_refused =
		IN(action, SQLITE_ATTACH, SQLITE_TRANSACTION, SQLITE_SAVEPOINT) ||
		(action == SQLITE_READ && sqlite3_strnicmp(first, "pragma_", 7) == 0) ||
		(action == SQLITE_PRAGMA && (second != NULL || (strcmp(first, "data_version") != 0 && strcmp(first, "page_size") != 0)));
	((struct client *)client)->is_gone |= is_refused;
	return is_refused ? SQLITE_DENY : SQLITE_OK;
}

/* The connection lacks our own functions too, so a statement that calls one fails here. */
static bool restrict_connection(struct client *client)
{
	/* These read the node's connection or are refused by it. The generator of random numbers would be the same in each child of a fork.
	 */
	static const struct {
		const char *name;
		int arguments;
	} of_node[] = { { "changes", 0 },	 { "total_changes", 0 },  { "last_insert_rowid", 0 },
			{ "random", 0 },	 { "randomblob", 1 },	  { "load_extension", 1 },
			{ "load_extension", 2 }, { "fts3_tokenizer", 1 }, { "fts3_tokenizer", 2 } };
	sqlite3 *db = client->db;
	int code = sqlite3_exec(db, "PRAGMA temp_store = MEMORY", NULL, NULL, NULL);
	for (size_t i = 0; i < sizeof of_node / sizeof *of_node; i++) {
		code |= sqlite3_create_function(db, of_node[i].name, of_node[i].arguments, SQLITE_UTF8, NULL, leave_to_node, NULL, NULL);
	}
	code |= sqlite3_create_module(db, "dbstat", NULL, NULL) | sqlite3_create_module(db, "sqlite_stmt", NULL, NULL);
	sqlite3_limit(db, SQLITE_LIMIT_EXPR_DEPTH, 200);
	sqlite3_limit(db, SQLITE_LIMIT_COMPOUND_SELECT, 100);
	sqlite3_limit(db, SQLITE_LIMIT_LIKE_PATTERN_LENGTH, 1000);
	sqlite3_progress_handler(db, INSTRUCTIONS, on_progress, client);
	return code == SQLITE_OK;
}

/* A coroutine's stack is of unknown size. */
static bool has_stack(uintptr_t frame)
{
	static _Thread_local struct {
		void *start;
		size_t size;
		bool is_known;
	} stack;
	pthread_attr_t attributes;
	if (!stack.is_known && pthread_getattr_np(pthread_self(), &attributes) == 0) {
		pthread_attr_getstack(&attributes, &stack.start, &stack.size);
		pthread_attr_destroy(&attributes);
	}
	stack.is_known = true;
	uintptr_t left = frame - (uintptr_t)stack.start;
	return left >= LEAST_STACK && left <= stack.size;
}

/* The bounds are read before the snapshot is taken, which is then at least as new. */
static bool is_acceptable(const struct replica *replica, const struct read *read)
{
	uint64_t until = replica->node->until;
	return until == UINT64_MAX || (read->trusts_lease && replica->shares_clock && quorate_boot_time() < until) ||
	       replica->node->applied >= read->sufficient_entry;
}

/* SQLite goes on without statistics that it could not read, and would plan otherwise than the node from then on. */
static bool load_schema(struct reader *reader)
{
	struct client *client = &reader->client;
	reader->deadline = client->request.next_look + PREPARE_TIME;
	if (client->db == NULL && (quorate_replica_connect(&client->db) != SQLITE_OK || !restrict_connection(client))) {
		sqlite3_close(client->db);
		client->db = NULL;
		return false;
	}
	sqlite3_set_authorizer(client->db, NULL, NULL);
	int code = sqlite3_exec(client->db, "PRAGMA writable_schema = RESET; SELECT 1 FROM sqlite_master LIMIT 0", NULL, NULL, NULL);
	/* This has each statement prepared again. */
	code |= sqlite3_set_authorizer(client->db, authorize, client);
	return code == SQLITE_OK && !client->is_gone && !reader->replica.has_missed;
}

/* SQLite notices a new schema only in a statement that reads a table, which one on a view need not. */
static bool follow_schema(struct reader *reader)
{
	uint32_t version = reader->schema_version;
	if (reader->checked_commit != reader->replica.commit && !quorate_replica_schema_version(&reader->replica, &version)) {
		return false;
	}
	reader->has_schema = (reader->has_schema && version == reader->schema_version) || load_schema(reader);
	reader->checked_commit = reader->replica.commit;
	reader->schema_version = version;
	return reader->has_schema;
}

/* A program may round in another direction, and a library that was linked with -ffast-math makes tiny numbers 0. */
static bool has_standard_arithmetic(void)
{
	volatile double tiny = DBL_TRUE_MIN;
	return fegetround() == FE_TONEAREST && tiny + tiny != 0;
}

static bool prepare(struct reader *reader, const struct read *read)
{
	struct client *client = &reader->client;
	reader->deadline = client->request.next_look + PREPARE_TIME;
	return read->sql_size < LARGEST_BLOCK &&
	       sqlite3_prepare_v3(client->db, read->sql, (int)read->sql_size, SQLITE_PREPARE_PERSISTENT, read->statement, NULL) ==
		       SQLITE_OK &&
	       sqlite3_stmt_readonly(*read->statement) && sqlite3_column_count(*read->statement) > 0 &&
	       !sqlite3_stmt_isexplain(*read->statement);
}

static bool run(struct reader *reader, struct read *read)
{
	struct cursor request = { read->request, read->request_size };
	struct message header;
	struct request_query ids;
	struct tuple_decoder parameters;
	if (message__decode(&request, &header) != 0 || request_query__decode(&request, &ids) != 0 ||
	    tuple_decoder__init(&parameters, 0, header.schema == 0 ? TUPLE__PARAMS : TUPLE__PARAMS32, &request) != 0 ||
	    bind__params(*read->statement, &parameters) != 0 || tuple_decoder__remaining(&parameters) > 0) {
		return false;
	}
	reader->deadline = reader->client.request.next_look + RUN_TIME;
	reader->answer.offset = sizeof header;
	int code = quorate_encode_rows(*read->statement, &reader->answer);
	code = code == SQLITE_ROW ? sqlite3_step(*read->statement) : code;
	char *place = code == SQLITE_DONE ? buffer__advance(&reader->answer, sizeof(uint64_t)) : NULL;
	if (place == NULL) {
		return false;
	}
	uint64__encode(&(uint64_t){ DQLITE_RESPONSE_ROWS_DONE }, &place);
	read->answer = place = reader->answer.data;
	read->answer_size = reader->answer.offset;
	message__encode(&(struct message){ .words = (uint32_t)(read->answer_size / 8 - 1), .type = DQLITE_RESPONSE_ROWS }, &place);
	return true;
}

enum read_result quorate_engine_read_at(struct reader *reader, struct read *read, uint64_t version)
{
	OWNS(reader);
	struct client *client = &reader->client;
	client->memory.stack = (uintptr_t)__builtin_frame_address(0);
	if (!has_stack(client->memory.stack) || !has_standard_arithmetic() || !is_acceptable(&reader->replica, read) ||
	    !quorate_replica_take_snapshot(&reader->replica, version)) {
		return quorate_replica_is_gone(&reader->replica) ? GONE : NOT_NOW;
	}
	reader->read = read;
	client->is_gone = false;
	client->request = (struct request){ .next_look = quorate_now() };
	client->memory.before_statement = quorate_memory_held(client);
	quorate_running = client;
	bool is_answered = follow_schema(reader) && (*read->statement != NULL || prepare(reader, read)) && run(reader, read) &&
			   !client->is_gone && !reader->replica.has_missed;
	quorate_running = NULL;
	quorate_replica_end_query(&reader->replica);
	if (is_answered) {
		sqlite3_reset(*read->statement);
		sqlite3_clear_bindings(*read->statement);
	} else {
		sqlite3_finalize(*read->statement);
		*read->statement = NULL;
	}
	/* SQLite would not look at the change counter again. */
	if (client->db != NULL && sqlite3_txn_state(client->db, NULL) != SQLITE_TXN_NONE) {
		return GONE;
	}
	return is_answered ? ANSWERED : NOT_THIS;
}

/* The last answer is no longer needed. */
void quorate_engine_reader_release(struct reader *reader)
{
	OWNS(reader);
	void *smaller = reader->answer.n_pages > 1 ? malloc(LARGEST_RESULT) : NULL;
	if (smaller != NULL) {
		buffer__close(&reader->answer);
		reader->answer = (struct buffer){ .data = smaller, .page_size = LARGEST_RESULT, .n_pages = 1 };
	}
}

/* The statements are finalized, and no other thread uses the reader. */
void quorate_engine_reader_close(struct reader *reader)
{
	OWNS(reader);
	sqlite3_close_v2(reader->client.db);
	quorate_memory_end(&reader->client);
	quorate_replica_close(&reader->replica);
	buffer__close(&reader->answer);
	free(reader);
}

/* `file` must stay open until the reader is closed. */
enum read_result quorate_engine_reader_open(int file, const char *name, struct reader **opened)
{
	struct reader *reader = calloc(1, sizeof *reader);
	if (reader == NULL) {
		return NOT_NOW;
	}
	OWNS(reader);
	/* dqlite ends a message of rows after a page of its buffer. */
	reader->answer = (struct buffer){ .data = malloc(LARGEST_RESULT), .page_size = LARGEST_RESULT, .n_pages = 1 };
	bool has_memory = reader->answer.data != NULL && quorate_memory_begin(&reader->client);
	enum read_result result = has_memory ? quorate_replica_open(&reader->replica, file, name, true) : NOT_NOW;
	if (result != ANSWERED) {
		quorate_engine_reader_close(reader);
		return result;
	}
	reader->client.replica = &reader->replica;
	reader->client.is_native = true;
	*opened = reader;
	return result;
}
