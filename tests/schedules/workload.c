/* The clients. Each run has its own mix of operations, and accepts an error only with its cause. */
#include "schedules.h"

#include <sys/socket.h>

#define MOST_CLIENTS 16
#define MOST_STEPS 4
#define TABLE "CREATE TABLE IF NOT EXISTS log (n INTEGER PRIMARY KEY, id, mark, filler)"
#define APPEND_ROW "INSERT INTO log (id, mark, filler) VALUES (%1$u, '<write %1$u>', zeroblob(%2$u + pause(%3$u)))"
#define LONG_WAIT (LIMITS_WAIT | WAIT_IS_COARSE | WAIT_MASK)

/* Those from RETURN on have rows. */
enum step { END, BEGIN, LOCK, SAVE, COMMIT, RELEASE, ROLLBACK, DEFINE, MISS, IGNORE, CONFLICT, APPEND, RETURN, READ, SCAN };
static const char *const texts[] = {
	[BEGIN] = "BEGIN",
	[LOCK] = "BEGIN IMMEDIATE",
	[SAVE] = "SAVEPOINT s",
	[COMMIT] = "COMMIT",
	[RELEASE] = "RELEASE s",
	[ROLLBACK] = "ROLLBACK",
	[DEFINE] = TABLE,
	[MISS] = "UPDATE log SET id = 0 WHERE n = 0",
	[IGNORE] = "INSERT OR IGNORE INTO log (n) VALUES (1)",
	[CONFLICT] = "INSERT INTO log (n) VALUES (NULL), (1)",
	[APPEND] = APPEND_ROW,
	[RETURN] = APPEND_ROW " RETURNING n, id",
	[READ] = "SELECT n, id FROM log ORDER BY n DESC LIMIT 1",
	[SCAN] = "SELECT n, id, zeroblob(2100) FROM log ORDER BY n DESC LIMIT 6",
};

/* The one without a step is a new connection. */
static const enum step operations[][MOST_STEPS + 1] = {
	{ APPEND },
	{ END },
	{ RETURN },
	{ MISS },
	{ IGNORE },
	{ CONFLICT },
	{ DEFINE },
	{ READ },
	{ SCAN },
	{ APPEND, MISS },
	{ BEGIN, APPEND, COMMIT },
	{ BEGIN, RETURN, COMMIT },
	{ BEGIN, APPEND, ROLLBACK },
	{ BEGIN, MISS, READ, COMMIT },
	{ LOCK, READ, APPEND, COMMIT },
	{ BEGIN, DEFINE, READ, COMMIT },
	{ BEGIN, READ, SCAN, COMMIT },
	{ BEGIN, READ, APPEND, COMMIT },
	{ LOCK, READ, COMMIT },
	{ LOCK, READ, ROLLBACK },
	{ LOCK, READ, CONFLICT },
	{ SAVE, MISS, READ, RELEASE },
};

static struct {
	const enum step *operations[8];
	unsigned count, rounds;
	uint64_t think_time;
	/* One of so many operations or connections has that. */
	uint64_t fault_rate, whim_rate, foreign_rate, early_rate, large_rate, pages_rate;
} mix;

struct user {
	bool is_open, is_native, is_early;
	/* As they were before it has connected. */
	struct faults faults;
	uint64_t parked;
	struct line line;
};

struct operation {
	const enum step *steps;
	enum { ONE_BY_ONE, AT_ONCE, ONE_TEXT } form;
	enum { PATIENT, HURRIES, INTERRUPTS, HANGS_UP } whim;
	unsigned id, length;
	/* The last row when it began, the one that it has read, and the one that it has written. */
	uint64_t floor, read, written;
	/* The write in the row that it has read, if that answer was allowed to be early. */
	uint64_t unproved;
	bool has_failed;
	enum outcome outcome;
};

static void pause_statement(sqlite3_context *context, int count, sqlite3_value **arguments)
{
	(void)count;
	rest((uint64_t)sqlite3_value_int(arguments[0]));
	sqlite3_result_int(context, 0);
}

static int define_pause(sqlite3 *db, char **error, const void *routines)
{
	(void)error, (void)routines;
	return sqlite3_create_function(db, "pause", 1, SQLITE_UTF8, NULL, pause_statement, NULL, NULL);
}

static void disconnect(struct user *user)
{
	if (user->is_open) {
		note("hangs up");
		shutdown(user->line.socket, SHUT_RDWR);
		close(user->line.socket);
	}
	user->is_open = false;
}

/* The connection is then of no more use. */
bool is_from_fault(struct faults before, const struct answer *answer)
{
	bool has_lost_leader = faults.of_leader > before.of_leader;
	if (IN(answer->code, SQLITE_IOERR_NOT_LEADER, SQLITE_IOERR_LEADERSHIP_LOST, SQLITE_INTERRUPT)) {
		return has_lost_leader;
	}
	bool is_known = strcmp(answer->message, EXEC_FAILED) == 0 || strncmp(answer->message, NOT_LOGGED, strlen(NOT_LOGGED)) == 0;
	return (has_lost_leader || faults.of_log > before.of_log) &&
	       (IN(answer->code, CLOSED, CONNECT_AGAIN) || (answer->code == SQLITE_IOERR && is_known));
}

static void require_cause(bool has_cause, const struct answer *answer)
{
	if (!has_cause) {
		violated("an error without a cause: %s (%d)", answer->message, answer->code);
	}
}

/* Reads an answer that only a fault may turn into an error. */
static void expect_success(struct user *user)
{
	struct answer answer = receive(&user->line);
	if (answer.code != 0) {
		require_cause(is_from_fault(user->faults, &answer), &answer);
		disconnect(user);
	}
}

static void connect_user(struct user *user)
{
	while (!user->is_open) {
		for (uint64_t time = 100; !leads(); time += time / 2) {
			rest(time);
		}
		user->faults = faults;
		user->is_open = true;
		user->is_native = !one_in(mix.foreign_rate);
		user->is_early = user->is_native && one_in(mix.early_rate);
		user->parked = user->line.size = user->line.received = 0;
		user->line.socket = dial();
		put_word(&user->line, DQLITE_PROTOCOL_VERSION);
		put_open(&user->line, user->is_native ? OPENS_NATIVE : 0, user->is_early ? ANSWERS_EARLY : 0);
		flush(&user->line);
		expect_success(user);
	}
}

static bool is_transaction(const struct operation *operation)
{
	return IN(operation->steps[0], BEGIN, LOCK, SAVE);
}

static bool has_step(const struct operation *operation, unsigned first, unsigned end, enum step step)
{
	while (first < end && operation->steps[first] != step) {
		first++;
	}
	return first < end;
}

/* A request has the steps from `first` to before `end`. */
static bool commits(const struct operation *operation, unsigned first, unsigned end)
{
	return operation->id != 0 && (is_transaction(operation) ? has_step(operation, first, end, COMMIT) : first == 0);
}

static void put_steps(struct user *user, struct operation *operation, unsigned first, unsigned end)
{
	char text[512];
	size_t size = 0;
	for (unsigned i = first; i < end; i++) {
		unsigned filler = one_in(mix.large_rate) ? 1100000 : (unsigned)some_time(8000);
		unsigned pause = one_in(8) ? (unsigned)some_time(30 * MILLISECOND) : 0;
		size += (size_t)snprintf(text + size, sizeof text - size, texts[operation->steps[i]], operation->id, filler, pause);
		text[size++] = i + 1 < end ? ';' : '\0';
	}
	enum step last = operation->steps[end - 1];
	uint16_t extra = operation->whim == HURRIES ? LIMITS_WAIT | (uint16_t)some_time(20) : LONG_WAIT;
	extra = IN(last, BEGIN, SAVE) ? BEGINS_WHOLE : first > 0 && is_transaction(operation) ? extra | WAIT_NEEDS_TRANSACTION : extra;
	put_request(&user->line, last >= RETURN ? DQLITE_REQUEST_QUERY_SQL : DQLITE_REQUEST_EXEC_SQL, user->is_native ? extra : 0, 0, text);
	if (last == SCAN && user->is_native && user->parked == 0 && one_in(2)) {
		put_request(&user->line, REQUEST_PARK, 0, 0, NULL);
	}
	if (commits(operation, first, end)) {
		operation->outcome = UNKNOWN;
		send_commit(operation->id);
	}
}

static bool is_own_doing(const struct user *user, const struct operation *operation, int code)
{
	bool writes_after_reading = operation->steps[0] == BEGIN && operation->steps[1] == READ && operation->id != 0;
	switch (code) {
	case SQLITE_BUSY:
	case BUSY_AMID_TEXT:
		/* In dqlite's protocol, a client has not asked to wait. */
		return (operation->whim == HURRIES || writes_after_reading || !user->is_native) &&
		       (operation->id != 0 || operation->steps[0] == LOCK ||
			IN(operation->steps[is_transaction(operation)], MISS, IGNORE, CONFLICT));
	case SQLITE_BUSY_SNAPSHOT:
		return writes_after_reading;
	case SQLITE_CONSTRAINT_PRIMARYKEY:
		return operation->steps[operation->length - 1] == CONFLICT;
	case STATEMENT_STOPPED:
		return operation->whim == INTERRUPTS;
	default:
		return code == TRANSACTION_ENDED && operation->has_failed;
	}
}

/* For an answer that is never early. */
static void prove_read(const struct operation *operation)
{
	if (operation->unproved != 0) {
		judge_row(operation->read, operation->unproved, operation->floor);
	}
}

static void judge_failure(struct user *user, struct operation *operation, const struct answer *answer, bool would_commit)
{
	require_cause(is_own_doing(user, operation, answer->code) || is_from_fault(user->faults, answer), answer);
	count(REFUSALS, answer->code == SQLITE_BUSY);
	count(STOPS, answer->code == STATEMENT_STOPPED);
	operation->has_failed = true;
	if (answer->code == SQLITE_CONSTRAINT_PRIMARYKEY) {
		prove_read(operation);
	}
	bool may_follow_commit = operation->form == ONE_TEXT && !is_transaction(operation) && operation->length > 1;
	if (would_commit && !IN(answer->code, CLOSED, SQLITE_IOERR, SQLITE_IOERR_LEADERSHIP_LOST, SQLITE_INTERRUPT) &&
	    !(may_follow_commit && IN(answer->code, BUSY_AMID_TEXT, STATEMENT_STOPPED))) {
		operation->outcome = NOT_APPLIED;
	}
}

static void judge_success(const struct user *user, struct operation *operation, const struct answer *answer, unsigned first, unsigned end)
{
	enum step last = operation->steps[end - 1];
	REQUIRE(last != CONFLICT);
	if (last >= READ) {
		bool may_be_early = user->is_early && (has_step(operation, 0, end, LOCK) || has_step(operation, 0, end, MISS));
		operation->unproved = may_be_early ? answer->values[1] : 0;
		(may_be_early ? judge_early_row : judge_row)(answer->values[0], answer->values[1], operation->floor);
		/* A transaction keeps its snapshot. */
		REQUIRE(IN(operation->read, 0, answer->values[0]));
		operation->read = answer->values[0];
	} else if (has_step(operation, first, end, APPEND) || has_step(operation, first, end, RETURN)) {
		operation->written = answer->values[0];
		REQUIRE(IN(operation->read, 0, operation->written - 1));
	}
	if (IN(last, COMMIT, RELEASE, ROLLBACK)) {
		prove_read(operation);
	}
	if (commits(operation, first, end)) {
		operation->outcome = APPLIED;
		judge_row(operation->written, operation->id, operation->floor + 1);
	}
}

/* Sends some steps at once, and judges their answers. */
static void exchange(struct user *user, struct operation *operation, unsigned first, unsigned end)
{
	unsigned stride = operation->form == ONE_TEXT ? end - first : 1;
	for (unsigned i = first; i < end; i += stride) {
		put_steps(user, operation, i, i + stride);
	}
	flush(&user->line);
	bool gives_up = operation->whim >= INTERRUPTS && (end == operation->length || one_in(2)), is_broken = false;
	if (gives_up) {
		rest(some_time(20 * MILLISECOND));
		if (operation->whim == HANGS_UP) {
			count(HANG_UPS, 1);
			return disconnect(user);
		}
		put_request(&user->line, DQLITE_REQUEST_INTERRUPT, 0, 0, NULL);
		flush(&user->line);
	}
	struct answer answer = { 0 };
	for (unsigned i = first; i < end; i += stride) {
		answer = receive(&user->line);
		if (answer.code == 0) {
			judge_success(user, operation, &answer, i, i + stride);
		} else {
			judge_failure(user, operation, &answer, commits(operation, i, i + stride));
		}
		count(PARKS, answer.parked != 0);
		user->parked |= answer.parked;
		is_broken |= is_from_fault(user->faults, &answer);
	}
	if (gives_up) {
		expect_success(user);
	}
	if (is_broken || (operation->has_failed && (!user->is_native || (answer.extra & IN_TRANSACTION) != 0))) {
		disconnect(user);
	}
}

/* Reports whether it has succeeded. */
static bool perform(struct user *user, const enum step *steps)
{
	if (steps[0] == END) {
		disconnect(user);
	}
	connect_user(user);
	struct operation operation = { .steps = steps, .floor = newest_row };
	for (; steps[operation.length] != END; operation.length++) {
		operation.id = IN(steps[operation.length], APPEND, RETURN) ? begin_write() : operation.id;
	}
	operation.form = user->is_native ? between(ONE_BY_ONE, ONE_TEXT) : ONE_BY_ONE;
	operation.whim = !one_in(mix.whim_rate) ? PATIENT : user->is_native ? between(HURRIES, HANGS_UP) : HANGS_UP;
	if (user->parked != 0 && one_in(3)) {
		put_request(&user->line, REQUEST_DROP_ROWS, 0, user->parked, NULL);
		user->parked = 0;
	}
	unsigned stride = operation.form == ONE_BY_ONE ? 1 : operation.length;
	for (unsigned i = 0; i < operation.length && user->is_open && !operation.has_failed; i += stride) {
		rest(some_time(mix.think_time));
		exchange(user, &operation, i, i + stride);
	}
	end_write(operation.id, operation.outcome);
	return user->is_open && !operation.has_failed;
}

static void *run_client(void *user)
{
	for (unsigned round = 0; round < mix.rounds; round++) {
		if (one_in(mix.fault_rate)) {
			inject_fault();
		}
		if (one_in(mix.pages_rate)) {
			write_pages(one_in(mix.early_rate));
		} else {
			perform(user, mix.operations[between(0, mix.count - 1)]);
		}
	}
	disconnect(user);
	return NULL;
}

static void calm_down(void)
{
	mix.fault_rate = mix.whim_rate = mix.foreign_rate = mix.early_rate = mix.large_rate = mix.pages_rate = NEVER;
}

void run_workload(void)
{
	static struct user users[MOST_CLIENTS];
	REQUIRE(sqlite3_auto_extension((void (*)(void))define_pause) == SQLITE_OK);
	calm_down();
	REQUIRE(perform(users, (enum step[MOST_STEPS]){ DEFINE }) && perform(users, operations[0]));

	unsigned clients = (unsigned)between(2, one_in(4) ? MOST_CLIENTS : 6);
	mix.rounds = (unsigned)between(2, 5);
	mix.count = (unsigned)between(2, COUNT(mix.operations));
	for (unsigned i = 0; i < mix.count; i++) {
		mix.operations[i] = operations[i == 0 ? 0 : between(0, COUNT(operations) - 1)];
	}
	mix.think_time = some_time(20 * MILLISECOND);
	mix.fault_rate = one_in(2) ? NEVER : between(4, 20);
	mix.whim_rate = one_in(2) ? NEVER : between(2, 8);
	mix.foreign_rate = one_in(4) ? 2 : NEVER;
	mix.early_rate = one_in(3) ? NEVER : between(1, 3);
	mix.large_rate = one_in(50) ? 8 : NEVER;
	/* No socket may fill. */
	mix.pages_rate = mix.large_rate == NEVER && one_in(3) ? between(1, 4) : NEVER;
	pthread_t threads[MOST_CLIENTS];
	for (unsigned i = 0; i < clients; i++) {
		threads[i] = spawn(run_client, &users[i]);
	}
	for (unsigned i = 0; i < clients; i++) {
		pthread_join(threads[i], NULL);
	}

	/* No connection stays behind, and no lock. */
	calm_down();
	for (uint64_t time = 100; !queue_empty(&node->conns); time *= 2) {
		rest(time);
	}
	while (!perform(users, operations[0])) {
	}
}
