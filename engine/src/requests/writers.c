/* The write lock of a database, and the queue for it: see WRITERS.md.
 *
 * A statement that waits here is work which dqlite has already given away. So the thread that releases the lock can run the next writer
 * at once, without the loop. */
#include "requests/writers.h"
#include "node.h"
#include "requests/requests.h"

#include <poll.h>
#include <stdlib.h>

#include "src/db.h"

/* Milliseconds. A client that names no limit expects SQLITE_BUSY at once. It gets that when one owner has kept the lock for so long. */
#define SLOW_OWNER 50
/* Nobody gets the lock while an entry is older than this. So the writes to a leader that is cut off fail as not applied. */
#define STALLED_ENTRY 250
/* Between two looks at the limits and the sockets of those that wait. */
#define REVIEW_INTERVAL 10
/* The sockets of one call of poll. */
#define SOCKETS_PER_LOOK 256

bool quorate_join_writers(struct client *client, struct leader *leader)
{
	struct db *db = leader->db;
	struct patches *patches = leader->raft->patches;
	sqlite3_file_control(leader->conn, NULL, SQLITE_FCNTL_FILE_POINTER, &client->writer.file);
	if (db->writers == NULL) {
		if ((db->writers = malloc(sizeof *db->writers)) == NULL) {
			return false;
		}
		*db->writers = (struct writers){ .patches = patches, .db = db, .pages = quorate_pages_of(client->writer.file) };
		pthread_mutex_init(&db->writers->lock, NULL);
		queue_init(&db->writers->due);
		queue_insert_tail(&patches->writers, &db->writers->link);
	}
	leader->writers = client->writer.writers = db->writers;
	db->writers->users++;
	return true;
}

void quorate_limit_wait(struct client *client, uint16_t extra)
{
	struct writer *writer = &client->writer;
	writer->has_limit = client->is_native && (extra & LIMITS_WAIT) != 0;
	writer->limit = (uint64_t)(extra & WAIT_MASK) * ((extra & WAIT_IS_COARSE) != 0 ? COARSE_WAIT : 1);
	if (client->is_native && sqlite3_get_autocommit(client->db)) {
		writer->is_whole = extra == BEGINS_WHOLE;
	}
}

static bool may_grant(struct writers *writers, uint64_t now)
{
	return writers->owner == NULL && !(writers->proposed > writers->applied && now > writers->proposed_at + STALLED_ENTRY) &&
	       !quorate_is_backed_up(writers->pages, &writers->db->config->vfs);
}

static void grant(struct writers *writers, struct client *client, uint64_t now)
{
	writers->owner = client->gateway->leader;
	writers->locked_at = now;
	/* The wait is no part of a turn. */
	client->turn.began = now;
	client->has_lock = true;
	client->writer.place = WRITER_ELSEWHERE;
	quorate_begin_writing(client->writer.file);
}

static void vacate(struct writers *writers)
{
	writers->owner = NULL;
	if (writers->is_lost) {
		writers->is_lost = false;
		writers->made = writers->applied;
	}
}

void quorate_release_lock(struct client *client)
{
	client->has_lock = false;
	quorate_end_writing(client->writer.file);
	vacate(client->writer.writers);
}

void quorate_finish_writer(struct client *client, int failure)
{
	client->writer.failure = failure;
	client->writer.place = WRITER_ELSEWHERE;
	quorate_threads_finish(client);
}

static bool has_expired(const struct writers *writers, const struct writer *writer, uint64_t now)
{
	return now >= writer->expires_at && (!writer->is_patient || now >= writers->locked_at + SLOW_OWNER);
}

static void refuse(struct client *client, bool is_taken_here)
{
	if (client->writer.does_without) {
		client->writer.place = WRITER_ELSEWHERE;
		return quorate_threads_run(client, is_taken_here);
	}
	bool is_amid_text = client->is_native && client->writer.has_run;
	client->denial = is_amid_text ? BUSY_AMID_TEXT : client->denial;
	quorate_finish_writer(client, is_amid_text ? RAFT_ERROR : RAFT_BUSY);
}

void quorate_admit_next(struct writers *writers, bool is_taken_here)
{
	uint64_t now = quorate_now();
	while (writers->waiting.first != NULL && may_grant(writers, now)) {
		struct client *client = quorate_pop(&writers->waiting);
		if (client->writer.has_limit && has_expired(writers, &client->writer, now)) {
			refuse(client, is_taken_here);
			continue;
		}
		grant(writers, client, now);
		/* Before its first step, the statement looks whether its client has given up. */
		client->next_look = client->stop.next_look = 0;
		quorate_threads_run(client, is_taken_here);
	}
}

bool quorate_is_lock_free(struct writers *writers)
{
	pthread_mutex_lock(&writers->lock);
	bool is_free = writers->owner == NULL && writers->waiting.first == NULL && writers->made == writers->applied;
	pthread_mutex_unlock(&writers->lock);
	return is_free;
}

static void set_expiry(struct client *client, uint64_t now)
{
	struct writer *writer = &client->writer;
	uint64_t of_node = writer->writers->db->config->busy_timeout;
	/* The owner's commit would leave such a transaction with an old snapshot. SQLite does not let it wait either. */
	bool has_read = sqlite3_txn_state(client->db, "main") == SQLITE_TXN_READ && !sqlite3_get_autocommit(client->db) &&
			!quorate_has_parked_snapshot(client);
	writer->is_patient = !writer->has_limit && !has_read;
	writer->expires_at = now + (writer->has_limit && !has_read && writer->limit > of_node ? writer->limit : of_node);
	/* Such a client could not tell which statement has failed, and would run the others again. */
	if (!writer->has_limit && writer->has_run) {
		writer->expires_at = UINT64_MAX;
	}
}

bool quorate_ask_for_lock(struct client *client)
{
	struct writers *writers = client->writer.writers;
	uint64_t now = quorate_now();
	set_expiry(client, now);
	pthread_mutex_lock(&writers->lock);
	bool is_granted = writers->waiting.first == NULL && may_grant(writers, now), waits = false;
	if (is_granted) {
		grant(writers, client, now);
	} else if (has_expired(writers, &client->writer, now)) {
		refuse(client, false);
	} else {
		client->writer.place = WRITER_WAITING;
		quorate_push(&writers->waiting, client);
		waits = true;
	}
	pthread_mutex_unlock(&writers->lock);
	struct patches *patches = writers->patches;
	patches->lock_waits += !is_granted;
	if (waits && !uv_is_active((uv_handle_t *)&patches->threads.review)) {
		uv_timer_start(&patches->threads.review, quorate_review_waiting, REVIEW_INTERVAL, REVIEW_INTERVAL);
	}
	return is_granted;
}

/* Finishes a statement that no longer waits, and reports whether it has. `events` are those of its socket. */
static bool gives_up(struct writers *writers, struct client *client, short events, uint64_t now)
{
	if ((events & ~POLLIN) != 0) {
		quorate_hang_up(client);
	}
	if (client->is_gone || client->gateway->req->cancellation_requested) {
		quorate_finish_writer(client, RAFT_CANCELED);
	} else if (events != 0 && client->is_native && quorate_stops_at_start(client, client->statement)) {
		quorate_finish_writer(client, RAFT_ERROR);
	} else if (has_expired(writers, &client->writer, now)) {
		refuse(client, false);
	} else {
		return false;
	}
	return true;
}

/* dqlite reads nothing from a connection while it works on a request. */
static void review(struct writers *writers)
{
	uint64_t now = quorate_now();
	struct clients rest = writers->waiting;
	writers->waiting = (struct clients){ 0 };
	while (rest.first != NULL) {
		struct pollfd sockets[SOCKETS_PER_LOOK];
		nfds_t count = 0;
		for (struct client *client = rest.first; client != NULL && count < SOCKETS_PER_LOOK; client = client->next) {
			sockets[count++] = (struct pollfd){ .fd = quorate_socket_of(client->gateway), .events = POLLIN | POLLRDHUP };
		}
		/* If this fails, it reports no event, and the next review looks again. */
		poll(sockets, count, 0);
		for (nfds_t i = 0; i < count; i++) {
			struct client *client = quorate_pop(&rest);
			if (!gives_up(writers, client, sockets[i].revents, now)) {
				quorate_push(&writers->waiting, client);
			}
		}
	}
}

void quorate_review_waiting(uv_timer_t *timer)
{
	struct patches *patches = CONTAINER_OF(timer, struct patches, threads.review);
	bool is_needed = false;
	queue *item;
	QUEUE_FOREACH (item, &patches->writers) {
		struct writers *writers = QUEUE_DATA(item, struct writers, link);
		pthread_mutex_lock(&writers->lock);
		review(writers);
		is_needed |= writers->waiting.first != NULL;
		pthread_mutex_unlock(&writers->lock);
	}
	if (!is_needed) {
		uv_timer_stop(timer);
	}
}

void quorate_end_statement(struct leader *leader)
{
	struct client *client = sqlite3_get_clientdata(leader->conn, CLIENT_DATA);
	client->writer.has_run = client->writer.has_run || leader->next != NULL;
	if (!client->has_lock) {
		return;
	}
	leader->db->active_leader = NULL;
	quorate_discard_commit(leader->conn);
	if (sqlite3_txn_state(leader->conn, NULL) != SQLITE_TXN_WRITE) {
		pthread_mutex_lock(&leader->writers->lock);
		quorate_release_lock(client);
		quorate_admit_next(leader->writers, false);
		pthread_mutex_unlock(&leader->writers->lock);
	}
}

void quorate_bequeath_lock(struct leader *leader, struct leader *heir)
{
	struct writers *writers = leader->writers;
	pthread_mutex_lock(&writers->lock);
	writers->owner = writers->owner == leader ? heir : writers->owner;
	pthread_mutex_unlock(&writers->lock);
}

uint64_t quorate_lock_age(struct writers *writers, const struct leader *leader)
{
	pthread_mutex_lock(&writers->lock);
	bool is_held = writers->owner != NULL && (leader == NULL || writers->owner == leader);
	uint64_t age = is_held ? quorate_now() - writers->locked_at : SESSION_HAS_NONE;
	pthread_mutex_unlock(&writers->lock);
	return age;
}

bool quorate_before_leaving(struct leader *leader)
{
	struct writers *writers = leader->writers;
	/* The database may be freed with its last connection. */
	if (writers != NULL && writers->users == 1) {
		leader->db->writers = NULL;
	}
	return writers != NULL && quorate_lock_age(writers, leader) != SESSION_HAS_NONE;
}

void quorate_after_leaving(struct writers *writers, bool had_lock)
{
	if (writers == NULL) {
		return;
	}
	pthread_mutex_lock(&writers->lock);
	if (had_lock) {
		vacate(writers);
		quorate_admit_next(writers, false);
	}
	pthread_mutex_unlock(&writers->lock);
	if (--writers->users == 0) {
		quorate_threads_forget(writers);
		queue_remove(&writers->link);
		pthread_mutex_destroy(&writers->lock);
		free(writers);
	}
}
