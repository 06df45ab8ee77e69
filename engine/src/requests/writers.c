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
	sqlite3_file_control(leader->conn, NULL, SQLITE_FCNTL_FILE_POINTER, &client->file);
	if (db->writers == NULL) {
		if ((db->writers = malloc(sizeof *db->writers)) == NULL) {
			return false;
		}
		*db->writers = (struct writers){ .patches = patches, .db = db, .pages = quorate_pages_of(client->file) };
		pthread_mutex_init(&db->writers->lock, NULL);
		queue_init(&db->writers->due);
		queue_insert_tail(&patches->writers, &db->writers->link);
	}
	leader->writers = client->writers = db->writers;
	db->writers->users++;
	return true;
}

static bool may_grant(struct writers *writers, uint64_t now)
{
	return writers->owner == NULL && !(writers->proposed > writers->applied && now > writers->proposed_at + STALLED_ENTRY) &&
	       !quorate_is_backed_up(writers->pages, &writers->db->config->vfs);
}

static void grant(struct writers *writers, struct client *client, uint64_t now)
{
	PRE(writers->owner == NULL && writers->loss == 0 && !client->has_lock && quorate_role_writes(client->gateway));
	writers->owner = client->gateway->leader;
	writers->locked_at = now;
	/* The wait is no part of a turn. */
	client->turn_began = now;
	client->has_lock = true;
	quorate_begin_writing(client->file);
	quorate_begin_written(client);
}

static void vacate(struct writers *writers)
{
	writers->owner = NULL;
	if (writers->loss != 0) {
		writers->loss = 0;
		writers->made = writers->applied;
	}
}

void quorate_release_lock(struct client *client)
{
	PRE(quorate_has_mutex(client->writers) && client->writers->owner == client->gateway->leader);
	client->has_lock = false;
	quorate_end_writing(client->file);
	vacate(client->writers);
}

static void turn_away(struct client *client, int code, const char *message)
{
	quorate_fail(client, VERDICT, code, message);
	quorate_threads_finish(client);
}

static bool has_expired(const struct writers *writers, const struct job *job, uint64_t now)
{
	return now >= job->expires_at && (job->patience == 0 || now >= writers->locked_at + job->patience);
}

static void refuse(struct client *client)
{
	if (client->job.need == PREFERS_LOCK) {
		return quorate_threads_run(client);
	}
	if (!quorate_role_writes(client->gateway)) {
		char message[REFUSAL_SIZE];
		return turn_away(client, SQLITE_AUTH, quorate_refuse_role(client->gateway, "write, or take the write lock", message));
	}
	bool is_amid_text = client->is_native && client->request.earlier != NOTHING_RAN;
	turn_away(client, is_amid_text ? BUSY_AMID_TEXT : SQLITE_BUSY, sqlite3_errstr(SQLITE_BUSY));
}

void quorate_admit_next(struct writers *writers)
{
	PRE(quorate_has_mutex(writers));
	uint64_t now = quorate_now();
	while (writers->waiting.first != NULL && may_grant(writers, now)) {
		struct client *client = quorate_pop(&writers->waiting);
		if (client->request.wait_limit != NO_LIMIT && has_expired(writers, &client->job, now)) {
			refuse(client);
			continue;
		}
		grant(writers, client, now);
		/* Before its first step, the statement looks whether its client has given up. */
		client->request.next_look = client->next_peek = 0;
		quorate_threads_run(client);
	}
}

static void set_expiry(struct client *client, bool has_read, uint64_t now)
{
	struct job *job = &client->job;
	uint64_t of_node = client->writers->db->config->busy_timeout, limit = client->request.wait_limit;
	/* The owner's commit would leave a transaction that has read with an old snapshot. SQLite does not let it wait either. */
	job->patience = limit == NO_LIMIT && !has_read ? SLOW_OWNER : 0;
	job->expires_at = now + (limit != NO_LIMIT && !has_read && limit > of_node ? limit : of_node);
	/* Such a client could not tell which statement has failed, and would run the others again. */
	if (limit == NO_LIMIT && client->request.earlier != NOTHING_RAN) {
		job->expires_at = UINT64_MAX;
	}
}

bool quorate_ask_for_lock(struct client *client, bool has_read)
{
	struct writers *writers = client->writers;
	uint64_t now = quorate_now();
	set_expiry(client, has_read, now);
	quorate_quota_refresh(writers->patches);
	quorate_count_takers(writers->patches);
	quorate_enter(writers);
	bool may_write = quorate_role_writes(client->gateway);
	bool is_granted = may_write && writers->waiting.first == NULL && may_grant(writers, now), waits = false;
	if (is_granted) {
		grant(writers, client, now);
	} else if (!may_write || has_expired(writers, &client->job, now)) {
		quorate_move(client, AWAITS_LOCK);
		refuse(client);
	} else {
		quorate_move(client, AWAITS_LOCK);
		quorate_push(&writers->waiting, client);
		waits = true;
	}
	quorate_leave(writers);
	struct patches *patches = writers->patches;
	if (may_write && !is_granted) {
		patches->lock_waits++;
		writers->wanted_at = now;
	}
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
		turn_away(client, SQLITE_IOERR, EXEC_FAILED);
	} else if (events != 0 && client->is_native && quorate_stops_at_start(client, client->statement)) {
		turn_away(client, STATEMENT_STOPPED, sqlite3_errstr(SQLITE_INTERRUPT));
	} else if (has_expired(writers, &client->job, now)) {
		refuse(client);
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
		quorate_enter(writers);
		review(writers);
		is_needed |= writers->waiting.first != NULL;
		quorate_leave(writers);
	}
	if (!is_needed) {
		uv_timer_stop(timer);
	}
}

void quorate_end_statement(struct leader *leader)
{
	struct client *client = leader->client;
	PRE(!quorate_has_job(client));
	if (leader->next != NULL && client->request.earlier == NOTHING_RAN) {
		client->request.earlier = SOME_RAN;
	}
	quorate_end_claim(&client->memory.for_commit);
	if (!client->has_lock) {
		return;
	}
	leader->db->active_leader = NULL;
	quorate_discard_commit(leader->conn);
	if (sqlite3_txn_state(leader->conn, NULL) != SQLITE_TXN_WRITE) {
		quorate_enter(leader->writers);
		quorate_release_lock(client);
		quorate_admit_next(leader->writers);
		quorate_leave(leader->writers);
	}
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
	quorate_enter(writers);
	if (had_lock) {
		vacate(writers);
		quorate_admit_next(writers);
	}
	quorate_leave(writers);
	if (--writers->users == 0) {
		POST(writers->owner == NULL && writers->waiting.first == NULL && writers->made == writers->applied);
		quorate_threads_forget(writers);
		queue_remove(&writers->link);
		pthread_mutex_destroy(&writers->lock);
		quorate_free_changes(writers->changes);
		free(writers->ids);
		free(writers);
	}
}
