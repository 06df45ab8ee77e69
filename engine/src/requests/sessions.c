/* Records what each session does, lists the sessions, and ends one. src/dqlite/activity.rs is the client.
 *
 * The loop cannot ask SQLite about a connection whose statement runs, so each statement leaves its text and its time here. */
#include "requests/sessions.h"
#include "node.h"
#include "requests/requests.h"
#include "storage/storage.h"

#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include "src/db.h"
#include "src/request.h"

void quorate_begin_session(struct gateway *gateway)
{
	struct client *client = quorate_client_of(gateway);
	if (client != NULL) {
		const struct conn *connection = CONTAINER_OF(gateway, struct conn, gateway);
		struct cursor body = { connection->read.data, connection->read.offset };
		struct request_open open;
		client->is_native = gateway->is_native = connection->request.extra == OPENS_NATIVE;
		uint64_t flags = client->is_native && request_open__decode(&body, &open) == 0 ? open.flags : 0;
		client->answers_early = (uint32_t)flags == ANSWERS_EARLY;
		pthread_mutex_init(&client->shared.session.lock, NULL);
		client->shared.session.changed_at = quorate_now();
		client->gateway = gateway;
		client->has_pages = flags >> 32 == OPENS_PAGES && quorate_begin_pages(client);
		/* Its first request is the OPEN. */
		quorate_move(client, DISPATCHED);
	}
}

void quorate_note_statement(struct leader *leader, sqlite3_stmt *statement)
{
	if (leader->client == NULL) {
		return;
	}
	struct session *session = &leader->client->shared.session;
	/* A text that SQLite has refused is never kept: with a quote missing, nobody can tell its values from its names. */
	const char *text = sqlite3_sql(statement);
	pthread_mutex_lock(&session->lock);
	session->changed_at = quorate_now();
	if (sqlite3_get_autocommit(leader->conn)) {
		session->transaction_at = session->changed_at;
	}
	session->has_statement = text != NULL;
	if (text != NULL) {
		*(char *)mempcpy(session->text, text, strnlen(text, SESSION_TEXT)) = '\0';
	}
	pthread_mutex_unlock(&session->lock);
}

static struct session *session_of(const struct conn *connection)
{
	struct client *client = quorate_client_of(&connection->gateway);
	return client == NULL ? NULL : &client->shared.session;
}

static bool is_waiting(const struct conn *connection)
{
	return session_of(connection) != NULL && connection->gateway.leader->client->shared.state == AWAITS_LOCK;
}

static uint64_t state_of(const struct conn *connection)
{
	const struct leader *leader = connection->gateway.leader;
	if (connection->closed || leader->close_cb != NULL) {
		return SESSION_ENDING;
	}
	if (leader->pending == 0) {
		return sqlite3_get_autocommit(leader->conn) ? SESSION_IDLE : SESSION_IN_TRANSACTION;
	}
	if (is_waiting(connection)) {
		return SESSION_WAITING;
	}
	if (leader->exec->apply.cb != NULL || leader->client->shared.state == AWAITS_COMMIT) {
		return SESSION_COMMITTING;
	}
	return uv_stream_get_write_queue_size(connection->transport.stream) > 0 ? SESSION_SENDING : SESSION_ACTIVE;
}

void count_sessions(struct dqlite_node *node, struct session_totals *totals)
{
	*totals = (struct session_totals){ .waits = node->raft.patches == NULL ? 0 : node->raft.patches->lock_waits };
	queue *item;
	QUEUE_FOREACH (item, &node->conns) {
		totals->connections++;
		totals->waiting += is_waiting(QUEUE_DATA(item, struct conn, queue));
	}
	QUEUE_FOREACH (item, &node->registry.dbs) {
		struct writers *writers = QUEUE_DATA(item, struct db, queue)->writers;
		uint64_t age = writers == NULL ? SESSION_HAS_NONE : quorate_lock_age(writers, NULL);
		if (age != SESSION_HAS_NONE && age > totals->longest_lock_ms) {
			totals->longest_lock_ms = age;
		}
	}
}

/* Unlike a counter, a random id names no other session after a restart, on another node, or with a digit mistyped. */
bool quorate_name_session(struct session *session)
{
	return session->id != 0 || uv_random(NULL, NULL, &session->id, sizeof session->id, 0, NULL) == 0;
}

static int put_session(struct conn *connection, bool with_certificate, struct buffer *answer)
{
	struct session *session = session_of(connection);
	if (!quorate_name_session(session)) {
		return SQLITE_IOERR;
	}
	const struct leader *leader = connection->gateway.leader;
	uint64_t state = state_of(connection), lock_age = quorate_lock_age(leader->writers, leader);
	char client[CLIENT_NAME_SIZE], text[sizeof session->text];
	quorate_name_client(connection, client);
	pthread_mutex_lock(&session->lock);
	uint64_t now = quorate_now();
	const uint64_t words[] = {
		session->id, state, now - session->changed_at, state == SESSION_IDLE ? SESSION_HAS_NONE : now - session->transaction_at,
		lock_age,
	};
	snprintf(text, sizeof text, "%s", leader->pending == 0 || session->has_statement ? session->text : "");
	pthread_mutex_unlock(&session->lock);
	const char *certificate = connection->origin.certificate;
	const char *const texts[] = { client, leader->db->filename, text, certificate == NULL ? "" : certificate };
	int code = quorate_put_words(answer, words, sizeof words / sizeof *words);
	for (size_t i = 0; code == SQLITE_OK && i < sizeof texts / sizeof *texts - !with_certificate; i++) {
		code = quorate_put(answer, texts[i], strlen(texts[i]) + 1);
	}
	return code;
}

int quorate_list_sessions(struct dqlite_node *node, bool with_certificates, struct buffer *answer)
{
	int code = quorate_put_word(answer, with_certificates ? WITH_CERTIFICATES : 0);
	queue *item;
	QUEUE_FOREACH (item, &node->conns) {
		struct conn *connection = QUEUE_DATA(item, struct conn, queue);
		if (code == SQLITE_OK && session_of(connection) != NULL) {
			code = put_session(connection, with_certificates, answer);
		}
	}
	return code;
}

static struct conn *find(struct dqlite_node *node, uint64_t id)
{
	queue *item;
	QUEUE_FOREACH (item, &node->conns) {
		struct conn *connection = QUEUE_DATA(item, struct conn, queue);
		if (id != 0 && session_of(connection) != NULL && session_of(connection)->id == id) {
			return connection;
		}
	}
	return NULL;
}

int quorate_stop_session(struct dqlite_node *node, uint64_t id, struct buffer *answer)
{
	struct conn *connection = find(node, id);
	struct client *client = connection == NULL ? NULL : quorate_client_of(&connection->gateway);
	if (client == NULL || !client->is_native) {
		return SQLITE_MISUSE;
	}
	client->shared.is_asked_to_stop = true;
	return quorate_put_word(answer, 0);
}

int quorate_end_session(struct gateway *caller, uint64_t id, struct buffer *answer)
{
	struct conn *connection = find(caller->raft->patches->node, id);
	if (connection != NULL && &connection->gateway == caller) {
		return SQLITE_MISUSE;
	}
	int code = quorate_put_word(answer, 0);
	if (code == SQLITE_OK && connection != NULL && (code = put_session(connection, false, answer)) == SQLITE_OK) {
		quorate_close_session(connection);
	}
	return code;
}

void quorate_close_session(struct conn *connection)
{
	if (connection->gateway.req != NULL && connection->gateway.leader->pending == 0) {
		/* Amid a change of the cluster, dqlite would not close the database. It does when the answer cannot be sent. */
		shutdown(quorate_socket_of(&connection->gateway), SHUT_RDWR);
	} else {
		/* No further request is read, so a COMMIT that is on its way is not run. */
		conn__stop(connection);
	}
}
