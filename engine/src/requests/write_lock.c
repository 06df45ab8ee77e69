/* The mutex of a database's writers, and what it guards of the write lock and the commits. writers.c gives out that lock. */
#include "requests/requests.h"

void quorate_enter(struct writers *writers)
{
	pthread_mutex_lock(&writers->lock);
	writers->holder = pthread_self();
}

void quorate_leave(struct writers *writers)
{
	const struct clients *held = &writers->held;
	PRE(quorate_has_mutex(writers));
	POST(writers->applied <= writers->proposed && writers->proposed <= writers->made);
	if (writers->loss != 0) {
		/* What is built on a lost commit is lost: only the owner has yet to learn of it. */
		POST(writers->owner != NULL && writers->proposed == writers->applied && held->first == NULL);
	} else if (held->first == NULL) {
		/* Each commit that is not applied holds back its answer, and no answer waits for another reason. */
		POST(writers->made == writers->applied);
	} else {
		POST(held->first->job.awaited == writers->applied + 1 && held->last->job.awaited == writers->made);
	}
	writers->holder = (pthread_t){ 0 };
	pthread_mutex_unlock(&writers->lock);
}

bool quorate_may_answer(struct client *client)
{
	struct writers *writers = client->writers;
	if (!client->has_lock) {
		return true;
	}
	quorate_enter(writers);
	bool is_applied = writers->made == writers->applied;
	quorate_leave(writers);
	return is_applied;
}

/* Such a transaction keeps the lock until a statement ends it, which then waits like any other. */
bool quorate_may_answer_early(const struct client *client)
{
	return client->answers_early && client->has_lock && client->writers->loss == 0 && !sqlite3_get_autocommit(client->db) &&
	       sqlite3_txn_state(client->db, NULL) == SQLITE_TXN_WRITE && !sqlite3_stmt_busy(client->statement);
}

bool quorate_is_lock_free(struct writers *writers)
{
	quorate_enter(writers);
	bool is_free = writers->owner == NULL && writers->waiting.first == NULL && writers->made == writers->applied;
	quorate_leave(writers);
	return is_free;
}

bool quorate_is_lock_wanted(struct writers *writers, uint64_t since)
{
	quorate_enter(writers);
	bool is_wanted = writers->waiting.first != NULL || writers->wanted_at >= since;
	quorate_leave(writers);
	return is_wanted;
}

void quorate_bequeath_lock(struct leader *leader, struct leader *heir)
{
	struct writers *writers = leader->writers;
	quorate_enter(writers);
	writers->owner = writers->owner == leader ? heir : writers->owner;
	quorate_leave(writers);
}

uint64_t quorate_lock_age(struct writers *writers, const struct leader *leader)
{
	quorate_enter(writers);
	bool is_held = writers->owner != NULL && (leader == NULL || writers->owner == leader);
	uint64_t age = is_held ? quorate_now() - writers->locked_at : SESSION_HAS_NONE;
	quorate_leave(writers);
	return age;
}
