/* COPY_CHANGES and COPY_AWAIT_CHANGES. src/dqlite/session/changes.rs is the client. All of this runs on the node's loop. */
#include "node.h"
#include "requests/requests.h"
#include "storage/storage.h"
#include "watches/watches.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/socket.h>

/* A request that is held. Its body stays in the buffer of its connection, which reads nothing meanwhile. */
struct waiter {
	struct request_call call;
	queue link;
};

struct question {
	uint64_t action, after, count;
	struct cursor roots;
};

static bool decode(const struct request_call *call, struct question *question)
{
	struct cursor *body = &question->roots;
	*body = call->request->cursor;
	return call->type == REQUEST_COPY && uint64__decode(body, &question->action) == 0 &&
	       IN(question->action, COPY_CHANGES, COPY_AWAIT_CHANGES) && uint64__decode(body, &question->after) == 0 &&
	       uint64__decode(body, &question->count) == 0 && question->count <= MOST_ASKED_TREES && question->count <= body->cap / 8;
}

bool quorate_asks_for_changes(const struct request_call *call)
{
	struct question question;
	return decode(call, &question);
}

static struct watched *next_tree(struct changes *changes, struct cursor *roots)
{
	uint64_t root = ANY_TREE;
	uint64__decode(roots, &root);
	return quorate_watched(changes, root);
}

/* If there is no news, the next change of one of its trees makes the waiters due. */
static bool has_news(struct changes *changes, struct question question)
{
	bool is_new = changes->of_all > question.after;
	for (uint64_t i = 0; i < question.count && !is_new; i++) {
		struct watched *tree = next_tree(changes, &question.roots);
		is_new = tree->entry > question.after;
		tree->is_awaited |= !is_new;
	}
	return is_new;
}

static int put_changes(const struct request_call *call, struct changes *changes, struct question question)
{
	raft_index applied = call->gateway->raft->last_applied;
	int code = quorate_put_word(call->buffer, applied > changes->any.entry ? applied : changes->any.entry);
	code = code != SQLITE_OK ? code : quorate_put_word(call->buffer, changes->of_all);
	for (uint64_t i = 0; i < question.count && code == SQLITE_OK; i++) {
		code = quorate_put_word(call->buffer, next_tree(changes, &question.roots)->entry);
	}
	return code;
}

/* Returns NULL unless the connection has a database on a leader. */
static struct writers *writers_of(const struct gateway *gateway)
{
	const struct leader *connection = gateway->leader;
	return gateway->raft->state != RAFT_LEADER || connection == NULL || connection->close_cb != NULL ? NULL : connection->writers;
}

static bool has_to_wait(const struct request_call *call)
{
	struct writers *writers = writers_of(call->gateway);
	struct changes *changes = writers == NULL ? NULL : quorate_changes_of(writers);
	struct question question;
	return changes != NULL && decode(call, &question) && question.action == COPY_AWAIT_CHANGES && !has_news(changes, question);
}

static void answer(const struct request_call *call)
{
	struct writers *writers = writers_of(call->gateway);
	struct question question;
	call->request->schema = 0;
	if (writers == NULL) {
		return quorate_answer_failure(call, SQLITE_IOERR_NOT_LEADER, "not leader");
	}
	size_t start = call->buffer->offset;
	if (writers->changes == NULL || !decode(call, &question) || put_changes(call, writers->changes, question) != SQLITE_OK) {
		call->buffer->offset = start;
		return quorate_answer_failure(call, CONNECT_AGAIN, "out of memory");
	}
	call->answer(call->request, 0, REQUEST_COPY, 0);
}

void quorate_forget_waiter(struct gateway *gateway)
{
	struct conn *connection = CONTAINER_OF(gateway, struct conn, gateway);
	struct waiter *waiter = connection->origin.waiter;
	if (waiter != NULL) {
		uv_read_stop(connection->transport.stream);
		queue_remove(&waiter->link);
		connection->origin.waiter = NULL;
		free(waiter);
	}
}

static void release(struct waiter *waiter)
{
	struct request_call call = waiter->call;
	quorate_forget_waiter(call.gateway);
	answer(&call);
}

/* Without a buffer, libuv reads nothing, and only reports that the socket may have data or an end. */
static void give_no_buffer(uv_handle_t *stream, size_t size, uv_buf_t *buffer)
{
	(void)stream, (void)size;
	*buffer = uv_buf_init(NULL, 0);
}

static void on_input(uv_stream_t *stream, ssize_t size, const uv_buf_t *buffer)
{
	(void)size, (void)buffer;
	struct conn *connection = CONTAINER_OF((struct transport *)stream->data, struct conn, transport);
	if (recv(quorate_socket_of(&connection->gateway), &(char){ 0 }, 1, MSG_PEEK | MSG_DONTWAIT) >= 0 || errno != EAGAIN) {
		release(connection->origin.waiter);
	}
}

bool quorate_waiters_handle(const struct request_call *call)
{
	if (!quorate_asks_for_changes(call)) {
		return false;
	}
	struct conn *connection = CONTAINER_OF(call->gateway, struct conn, gateway);
	struct waiter *waiter = has_to_wait(call) ? malloc(sizeof *waiter) : NULL;
	if (waiter == NULL || uv_read_start(connection->transport.stream, give_no_buffer, on_input) != 0) {
		free(waiter);
		answer(call);
		return true;
	}
	waiter->call = *call;
	queue_insert_tail(&call->gateway->raft->patches->waiters.all, &waiter->link);
	connection->origin.waiter = waiter;
	return true;
}

void quorate_wake_waiters(struct patches *patches)
{
	struct waiters *waiters = &patches->waiters;
	if (!waiters->is_due) {
		return;
	}
	waiters->is_due = false;
	for (queue *item = queue_head(&waiters->all); item != &waiters->all;) {
		struct waiter *waiter = QUEUE_DATA(item, struct waiter, link);
		item = item->next;
		if (!has_to_wait(&waiter->call)) {
			release(waiter);
		}
	}
}
