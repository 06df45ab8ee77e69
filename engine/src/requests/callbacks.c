/* The SQL functions, aggregates and collations that a program defines for its own connection.
 *
 * The node calls the program back over a Unix socket, and the statement waits for the answer. Only a node without a network
 * address does so. The other end is quorate/sqlite3/_callbacks.py, which has the same numbers.
 *
 * A call is a `struct call` and its values, an answer is one value. A value is a `struct datum`, and the bytes of a text or a
 * blob. Numbers are in the order of the machine.
 *
 * While the program listens to its mailbox (mailbox.c), both go through that. An answer that does not fit leaves its datum there, and
 * takes the socket as a whole. */
#include "node.h"
#include "requests/requests.h"

#include <errno.h>
#include <poll.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

/* No other sockets are dialled. */
#define SOCKET_PREFIX "quorate-callbacks-"
/* The milliseconds between two looks at whether a waiting statement has to stop. */
#define LOOK_INTERVAL 10
#define LOST "the application has not responded to the call of its user-defined function"

enum kind { SCALAR, AGGREGATE, WINDOW, COLLATION };
enum method { DEFINED, CALL, STEP, FINALIZE, VALUE, INVERSE, COMPARE };

struct call {
	/* The bytes of the values. */
	uint64_t size;
	uint64_t method;
	/* The program's number for the function, and ours for one run of an aggregate; 0 if that has had no row. */
	uint64_t function, run;
};

struct datum {
	/* One of SQLite's, or 0 for an answer whose bytes are the message of an error. */
	int64_t type;
	union {
		int64_t integer;
		double real;
		uint64_t size;
	};
};

static void hang_up(struct callbacks *callbacks)
{
	if (callbacks->has_socket) {
		close(callbacks->socket);
	}
	callbacks->has_socket = false;
	quorate_engine_mailbox_close(callbacks->mailbox);
	callbacks->mailbox = NULL;
}

/* Sends or receives all of the bytes. After a failure, the socket is closed. */
static bool transfer(struct client *client, bool sends, void *start, size_t size)
{
	struct callbacks *callbacks = &client->callbacks;
	char *bytes = start;
	while (size > 0 && callbacks->has_socket) {
		ssize_t count = sends ? send(callbacks->socket, bytes, size, MSG_NOSIGNAL) : recv(callbacks->socket, bytes, size, 0);
		struct pollfd socket = { .fd = callbacks->socket, .events = sends ? POLLOUT : POLLIN };
		if (count > 0) {
			bytes += count;
			size -= (size_t)count;
		} else if (count == 0 || (errno != EAGAIN && errno != EINTR) ||
			   (poll(&socket, 1, LOOK_INTERVAL) == 0 && quorate_must_stop(client))) {
			hang_up(callbacks);
		}
	}
	return callbacks->has_socket;
}

static void put_bytes(sqlite3_str *message, int type, const void *bytes, int size)
{
	struct datum value = { .type = type, .size = (uint64_t)size };
	sqlite3_str_append(message, (const char *)&value, sizeof value);
	if (size > 0) {
		sqlite3_str_append(message, bytes, size);
	}
}

static void put(sqlite3_str *message, sqlite3_value *argument)
{
	struct datum value = { .type = sqlite3_value_type(argument) };
	if (value.type == SQLITE_TEXT || value.type == SQLITE_BLOB) {
		const void *bytes = value.type == SQLITE_TEXT ? sqlite3_value_text(argument) : sqlite3_value_blob(argument);
		put_bytes(message, (int)value.type, bytes, bytes == NULL ? 0 : sqlite3_value_bytes(argument));
		return;
	}
	if (value.type == SQLITE_FLOAT) {
		value.real = sqlite3_value_double(argument);
	} else {
		value.integer = sqlite3_value_int64(argument);
	}
	sqlite3_str_append(message, (const char *)&value, sizeof value);
}

static sqlite3_str *begin_call(enum method method, void *function, uint64_t run)
{
	struct call call = { .method = method, .function = (uintptr_t)function, .run = run };
	sqlite3_str *message = sqlite3_str_new(NULL);
	sqlite3_str_append(message, (const char *)&call, sizeof call);
	return message;
}

static bool has_bytes(const struct datum *value)
{
	return !IN(value->type, SQLITE_NULL, SQLITE_INTEGER, SQLITE_FLOAT);
}

/* Waits for the answer to the call in the mailbox, and returns its bytes. With NULL, the socket has the answer, or is closed. */
static const char *collect(struct client *client, struct datum *answer)
{
	struct callbacks *callbacks = &client->callbacks;
	const char *start;
	while ((start = quorate_mailbox_answer(callbacks->mailbox, LOOK_INTERVAL)) == NULL) {
		struct pollfd socket = { .fd = callbacks->socket, .events = POLLRDHUP };
		if (poll(&socket, 1, 0) > 0 || quorate_must_stop(client)) {
			hang_up(callbacks);
			return NULL;
		}
	}
	memcpy(answer, start, sizeof *answer);
	/* The compiler must not read the size from the shared memory again. */
	atomic_signal_fence(memory_order_seq_cst);
	return has_bytes(answer) && answer->size > MAILBOX_SIZE - sizeof *answer ? NULL : start + sizeof *answer;
}

/* Sends and frees a call, and receives its answer. The caller frees `bytes`.
 *
 * SQLite also ends an aggregate when the node's loop drops its statement. The loop must not wait, so that call fails. */
static bool ask(sqlite3_str *message, struct datum *answer, char **bytes)
{
	struct client *client = quorate_running;
	bool is_sent =
		client != NULL && sqlite3_str_errcode(message) == SQLITE_OK && !quorate_must_stop(client) && quorate_await_commits(client);
	const char *collected = NULL;
	if (is_sent) {
		uint64_t size = (uint64_t)sqlite3_str_length(message) - sizeof(struct call);
		memcpy(sqlite3_str_value(message), &size, sizeof size);
		if (quorate_mailbox_call(client->callbacks.mailbox, sqlite3_str_value(message), size + sizeof(struct call))) {
			collected = collect(client, answer);
		} else {
			is_sent = transfer(client, true, sqlite3_str_value(message), size + sizeof(struct call));
		}
	}
	sqlite3_free(sqlite3_str_finish(message));
	*bytes = NULL;
	if (!is_sent || (collected == NULL && !transfer(client, false, answer, sizeof *answer))) {
		return false;
	}
	if (!has_bytes(answer)) {
		return true;
	}
	*bytes = answer->size < INT32_MAX ? sqlite3_malloc64(answer->size + 1) : NULL;
	if (*bytes == NULL) {
		hang_up(&client->callbacks);
	} else if (collected != NULL) {
		memcpy(*bytes, collected, answer->size);
		return true;
	}
	return transfer(client, false, *bytes, answer->size);
}

static void call(enum method method, sqlite3_context *context, int count, sqlite3_value **arguments)
{
	uint64_t *run = method == CALL ? NULL : sqlite3_aggregate_context(context, method == STEP ? sizeof *run : 0);
	if (method == STEP && run == NULL) {
		sqlite3_result_error_nomem(context);
		return;
	}
	if (run != NULL && *run == 0 && quorate_running != NULL) {
		*run = ++quorate_running->callbacks.runs;
	}
	sqlite3_str *message = begin_call(method, sqlite3_user_data(context), run == NULL ? 0 : *run);
	for (int i = 0; i < count; i++) {
		put(message, arguments[i]);
	}
	struct datum answer;
	char *bytes;
	if (!ask(message, &answer, &bytes)) {
		sqlite3_result_error(context, LOST, -1);
	} else if (answer.type == SQLITE_INTEGER) {
		sqlite3_result_int64(context, answer.integer);
	} else if (answer.type == SQLITE_FLOAT) {
		sqlite3_result_double(context, answer.real);
	} else if (answer.type == SQLITE_TEXT) {
		sqlite3_result_text(context, bytes, (int)answer.size, SQLITE_TRANSIENT);
	} else if (answer.type == SQLITE_BLOB) {
		sqlite3_result_blob(context, bytes, (int)answer.size, SQLITE_TRANSIENT);
	} else if (answer.type != SQLITE_NULL) {
		sqlite3_result_error(context, bytes, (int)answer.size);
	}
	sqlite3_free(bytes);
}

static void on_call(sqlite3_context *context, int count, sqlite3_value **arguments)
{
	call(CALL, context, count, arguments);
}

static void on_step(sqlite3_context *context, int count, sqlite3_value **arguments)
{
	call(STEP, context, count, arguments);
}

static void on_inverse(sqlite3_context *context, int count, sqlite3_value **arguments)
{
	call(INVERSE, context, count, arguments);
}

static void on_value(sqlite3_context *context)
{
	call(VALUE, context, 0, NULL);
}

static void on_finalize(sqlite3_context *context)
{
	call(FINALIZE, context, 0, NULL);
}

/* A collation cannot fail, and SQLite may finish a short statement in spite of an interrupt. So a write that has had no answer,
 * and may have put a key into the wrong place of an index, is never committed. */
static int on_compare(void *function, int first_size, const void *first, int second_size, const void *second)
{
	sqlite3_str *message = begin_call(COMPARE, function, 0);
	put_bytes(message, SQLITE_TEXT, first, first_size);
	put_bytes(message, SQLITE_TEXT, second, second_size);
	struct datum answer;
	char *bytes;
	bool has_replied = ask(message, &answer, &bytes), is_answered = has_replied && answer.type == SQLITE_INTEGER;
	sqlite3_free(bytes);
	struct client *client = quorate_running;
	if (!is_answered && client != NULL) {
		/* A driver takes SQLITE_INTERRUPT for the loss of the leadership. */
		if (has_replied && client->is_native) {
			quorate_fail(client, FAILURE, SQLITE_ERROR, "user-defined collation raised exception");
		}
		client->transaction.refuses_commit |= !sqlite3_stmt_readonly(client->statement);
		sqlite3_interrupt(sqlite3_db_handle(client->statement));
	}
	return is_answered ? (answer.integer > 0) - (answer.integer < 0) : 0;
}

/* Sends the file of a new mailbox with the secret, and returns how many bytes of that have gone. The program may ignore the file. */
static size_t offer_mailbox(struct callbacks *callbacks, void *secret, size_t size)
{
	int file;
	if (!callbacks->has_socket || (callbacks->mailbox = quorate_mailbox_create(&file)) == NULL) {
		return 0;
	}
	_Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof file)] = { 0 };
	struct iovec bytes = { secret, size };
	struct msghdr message = { .msg_iov = &bytes, .msg_iovlen = 1, .msg_control = control, .msg_controllen = sizeof control };
	struct cmsghdr *rights = CMSG_FIRSTHDR(&message);
	*rights = (struct cmsghdr){ .cmsg_len = CMSG_LEN(sizeof file), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS };
	memcpy(CMSG_DATA(rights), &file, sizeof file);
	ssize_t sent = sendmsg(callbacks->socket, &message, MSG_NOSIGNAL);
	close(file);
	return sent < 0 ? 0 : (size_t)sent;
}

/* quorate_callback_socket(name, secret) connects to the program, and proves itself with the secret. */
static void dial(sqlite3_context *context, int count, sqlite3_value **arguments)
{
	(void)count;
	struct client *client = sqlite3_user_data(context);
	struct callbacks *callbacks = &client->callbacks;
	const unsigned char *name = sqlite3_value_text(arguments[0]);
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	size_t room = sizeof address.sun_path - 1;
	size_t length = name == NULL ? room : (size_t)snprintf(address.sun_path + 1, room, SOCKET_PREFIX "%s", name);
	hang_up(callbacks);
	if (length < room) {
		callbacks->socket = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
		callbacks->has_socket = callbacks->socket >= 0;
	}
	socklen_t size = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + 1 + length);
	if (callbacks->has_socket && connect(callbacks->socket, (struct sockaddr *)&address, size) != 0) {
		hang_up(callbacks);
	}
	char *secret = (char *)sqlite3_value_blob(arguments[1]);
	size_t whole = (size_t)sqlite3_value_bytes(arguments[1]), sent = offer_mailbox(callbacks, secret, whole);
	if (!transfer(client, true, sent == 0 ? secret : secret + sent, whole - sent)) {
		sqlite3_result_error(context, "the node cannot reach the program, which may be in another network namespace", -1);
	}
}

/* quorate_callback(kind, name, arguments, flags, number) defines a function of the program, or with the number 0 removes it.
 * SQLite replaces no function while a statement runs, so this waits for the end of the statement. */
static void define(sqlite3_context *context, int count, sqlite3_value **arguments)
{
	(void)count;
	struct definition *next = &((struct client *)sqlite3_user_data(context))->callbacks.next;
	sqlite3_free(next->name);
	*next = (struct definition){
		.kind = sqlite3_value_int(arguments[0]),
		.name = sqlite3_mprintf("%s", sqlite3_value_text(arguments[1])),
		.arguments = sqlite3_value_int(arguments[2]),
		.flags = SQLITE_UTF8 | (sqlite3_value_int(arguments[3]) & SQLITE_DETERMINISTIC),
		.number = (uintptr_t)sqlite3_value_int64(arguments[4]),
	};
}

static int create(sqlite3 *db, struct definition one)
{
	void *number = (void *)one.number;
	if (one.kind == COLLATION) {
		return sqlite3_create_collation(db, one.name, SQLITE_UTF8, number, number == NULL ? NULL : on_compare);
	}
	if (number == NULL || one.kind == SCALAR) {
		return sqlite3_create_function(db, one.name, one.arguments, one.flags, number, number == NULL ? NULL : on_call, NULL, NULL);
	}
	return sqlite3_create_window_function(db, one.name, one.arguments, one.flags, number, on_step, on_finalize,
					      one.kind == WINDOW ? on_value : NULL, one.kind == WINDOW ? on_inverse : NULL, NULL);
}

static int stop_at_name(void *name, int count, char **values, char **columns)
{
	(void)count, (void)columns;
	return values[0] == NULL || sqlite3_stricmp(name, values[0]) == 0;
}

/* A local reader cannot prepare a query that needs a function which it lacks, so that goes to the node. But it would call SQLite's own
 * function of the same name, and it plans without the indexes whose collation it lacks. In doubt, this returns true. */
static bool misleads_reader(struct definition one)
{
	/* Unlike the client's connection, a new one has just the functions of a reader. */
	sqlite3 *plain = NULL;
	bool misleads = one.kind == COLLATION || sqlite3_open(":memory:", &plain) != SQLITE_OK ||
			sqlite3_exec(plain, "PRAGMA function_list", stop_at_name, one.name, NULL) != SQLITE_OK;
	sqlite3_close(plain);
	return misleads;
}

void quorate_callbacks_define(struct client *client, sqlite3 *db)
{
	struct callbacks *callbacks = &client->callbacks;
	client->has_own_state = client->has_own_state || misleads_reader(callbacks->next);
	/* The program gets SQLite's code in the place of a run. */
	int code = create(db, callbacks->next);
	if (code == SQLITE_BUSY && quorate_finish_results(client, CHANGES_ANYTHING)) {
		code = create(db, callbacks->next);
	}
	struct datum answer;
	char *bytes;
	ask(begin_call(DEFINED, (void *)callbacks->next.number, (uint64_t)code), &answer, &bytes);
	sqlite3_free(bytes);
	sqlite3_free(callbacks->next.name);
	callbacks->next.name = NULL;
}

void quorate_callbacks_begin(struct client *client, sqlite3 *db)
{
	if (client->patches->node->config.address[0] == '@') {
		sqlite3_create_function(db, "quorate_callback_socket", 2, SQLITE_UTF8 | SQLITE_DIRECTONLY, client, dial, NULL, NULL);
		sqlite3_create_function(db, "quorate_callback", 5, SQLITE_UTF8 | SQLITE_DIRECTONLY, client, define, NULL, NULL);
	}
}

void quorate_callbacks_end(struct client *client)
{
	hang_up(&client->callbacks);
	sqlite3_free(client->callbacks.next.name);
}
