/* SQLite's allocator. It charges each block to the connection whose statement has asked for it, and enforces the limits of
 * docs/dqlite.md.
 *
 * SQLite gives up wherever an allocation fails. So this also ends work that looks for no interrupt, such as parsing, and recursion
 * that has no limit of its own. What the node allocates for itself, the databases among it, is never refused. */
#include "chores.h"
#include "limits/limits.h"
#include "node.h"
#include "readers/readers.h"
#include "requests/requests.h"

#include <malloc.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define GIB (INT64_C(1) << 30)

/* 250,000 parameters take a tenth of this. */
#define FOR_PREPARATION (1 * GIB)
/* An INSERT has three copies of SQLite's largest value: the record, its pages, and their frames. */
#define FOR_STATEMENT (3 * GIB)
#define FOR_CONNECTION (4 * GIB)
/* Both grow by this many times the size of the database, of which VACUUM has three copies. */
#define DATABASE_COPIES 4
/* A full connection has this much more for small statements, such as those that free memory. */
#define RESERVE (64 * MIB)
#define SMALL_STATEMENT (4 * MIB)
/* A connection that holds more than a small statement claims memory of the process in such steps. */
#define CLAIM_STEP MIB
/* A connection that holds no more beside its page cache is the last to be refused. */
#define LIGHT_CONNECTION (MIB / 2)
/* Less is likely to be used again by the next statement. */
#define WORTH_GIVING_BACK (32 * MIB)

/* How many milliseconds a statement waits in all: one that has the write lock or holds little, and any other. The first outwaits the
 * second. */
#define WRITER_PATIENCE 30000
#define READER_PATIENCE 2000

/* The rows that the sockets and the relay may hold for a client that does not read. */
#define IN_TRANSIT (256 * KIB)
#define FREE_ROWS (16 * KIB)

EXPORTED bool quorate_engine_claim(size_t bytes);

/* The bytes of a connection's blocks, and one more while it is open. Some blocks outlive it. Each block ends with a pointer to its
 * account, or with NULL. */
struct account {
	_Atomic int64_t bytes;
};

static void charge(struct account *account, int64_t bytes)
{
	if (account != NULL && atomic_fetch_add(&account->bytes, bytes) + bytes == 0) {
		free(account);
	}
}

/* A local reader runs in the process of a client, which keeps no account. */
static bool has_claims(const struct client *client)
{
	return client != NULL && client->replica == NULL;
}

static bool deny(struct client *client, const char *reason)
{
	quorate_explain(client, SQLITE_NOMEM, OVER_LIMIT, "out of memory: %s", reason);
	return false;
}

/* The statement has not ended at an interrupt, so its error is that it lacks memory. */
static bool gives_up(struct client *client, uint64_t patience)
{
	bool stops = quorate_must_stop(client);
	quorate_forget_error(client, STOP);
	return stops || client->memory.waited >= patience;
}

bool quorate_await_claim(struct client *client, int64_t *claim, enum demand demand, int64_t bytes)
{
	bool fits = quorate_claim(claim, demand, bytes), has_hope = true, writes = client->has_lock;
	if (fits || client->patches == NULL || quorate_is_on_loop(client) || (uint64_t)bytes > quorate_memory_size()) {
		return fits;
	}
	struct relief *relief = &client->patches->limits.relief;
	bool gives_way = !writes && demand != LIGHT_WORK, is_urgent = writes || !client->memory.is_large_reader;
	relief->urgent_waiters += is_urgent;
	relief->waiters++;
	/* Under a ulimit, each try may leave the heap a little larger, and only the end of entries makes room in it. */
	bool tries_each_round = demand < LARGE_COMMIT || quorate_address_size() == UNLIMITED;
	uint64_t asked = 0, shortenings = relief->shortenings;
	while (!fits && has_hope && !gives_up(client, gives_way ? READER_PATIENCE : WRITER_PATIENCE)) {
		if (asked == 0) {
			asked = ++relief->asked;
			uv_async_send(&client->patches->threads.wake);
		}
		nanosleep(&(struct timespec){ .tv_nsec = RELIEF_ROUND / 2 * 1000000L }, NULL);
		client->memory.waited += RELIEF_ROUND / 2;
		if (relief->answered >= asked) {
			/* Light work is refused last. A larger write would keep the lock from those whose end it waits for. */
			has_hope = relief->answer || (demand == LIGHT_WORK && relief->has_busy_others) ||
				   (writes && relief->large_readers > 0 && client->memory.waited < 2 * READER_PATIENCE);
			uint64_t before = shortenings;
			shortenings = relief->shortenings;
			/* The last try counts too: one fails if another thread takes addresses at that moment. */
			fits = (tries_each_round || shortenings != before || !has_hope) && quorate_claim(claim, demand, bytes);
			asked = 0;
		}
	}
	relief->urgent_waiters -= is_urgent;
	relief->waiters--;
	return fits;
}

static bool claim_large(struct client *client, int64_t bytes)
{
	if (!client->has_lock && !client->memory.is_large_reader) {
		client->memory.is_large_reader = true;
		client->patches->limits.relief.large_readers++;
	}
	return quorate_await_claim(client, &client->memory.claim, client->has_lock ? LARGE_WRITE : BULK, bytes);
}

/* `held` includes `more`. */
static bool has_room(struct client *client, int64_t held, int64_t more)
{
	struct memory *memory = &client->memory;
	if (held <= SMALL_STATEMENT || held <= memory->cleared) {
		return true;
	}
	if (!claim_large(client, more + CLAIM_STEP)) {
		return false;
	}
	memory->cleared = held + CLAIM_STEP;
	return true;
}

static bool fits_beside_others(struct client *client, int64_t held, int64_t more)
{
	struct memory *memory = &client->memory;
	if (held <= memory->admitted) {
		return true;
	}
	enum demand demand = memory->frees || held - memory->share.cached <= LIGHT_CONNECTION ? LIGHT_WORK
			     : held > SMALL_STATEMENT || client->transaction.deletes	      ? WORK_ON_DATA
											      : OTHER_WORK;
	/* has_room knows better whether a large block fits. */
	if (!quorate_await_claim(client, &memory->claim, demand, quorate_least(more, SMALL_STATEMENT) + CROWD_STEP)) {
		return false;
	}
	quorate_crowd_count(&memory->share, held);
	memory->admitted = held + CROWD_STEP;
	return true;
}

static bool may_take(struct client *client, int size, int old_size)
{
	int64_t more = size - old_size;
	if (client == NULL || more <= 0) {
		return true;
	}
	if (client->replica != NULL) {
		return quorate_reader_may_take(client, size, more);
	}
	/* SQLite rolls back the whole transaction of a query that lacks memory, also of the one by which it reads the schema. */
	if (client->statement == NULL && sqlite3_get_autocommit(client->db) ? quorate_must_stop(client) : quorate_must_abort(client)) {
		quorate_explain(client, SQLITE_NOMEM, SQLITE_INTERRUPT, "%s", sqlite3_errstr(SQLITE_INTERRUPT));
		return false;
	}
	struct memory *memory = &client->memory;
	int64_t held = quorate_memory_held(client) + more, taken = held - memory->before_statement;
	memory->peak = held > memory->peak ? held : memory->peak;
	int64_t for_data = DATABASE_COPIES * memory->database_size;
	if (memory->stack - (uintptr_t)__builtin_frame_address(0) > STACK_SIZE / 4) {
		return deny(client, "the subqueries, views or triggers of this statement are nested too deeply");
	}
	if (client->statement == NULL && taken > FOR_PREPARATION) {
		return deny(client, "a statement may take 1 GiB to prepare; split or simplify this one");
	}
	if (taken > FOR_STATEMENT + for_data) {
		return deny(client, "a statement may take 3 GiB plus four times the size of its database; split or simplify this one");
	}
	if (held > FOR_CONNECTION + for_data + (taken <= SMALL_STATEMENT ? RESERVE : 0)) {
		return deny(client, "a connection may hold 4 GiB plus four times the size of its database; commit more often, "
				    "or free its temporary tables, attached databases and prepared statements");
	}
	if (memory->frees && taken <= CROWD_STEP) {
		return true;
	}
	/* Others may have got what it has freed. */
	memory->admitted = quorate_least(memory->admitted, held - more + CROWD_STEP);
	memory->cleared = quorate_least(memory->cleared, held - more + CLAIM_STEP);
	if (!fits_beside_others(client, held, more)) {
		return deny(client, CROWDED);
	}
	return has_room(client, held, more) || deny(client, LACKS_MEMORY);
}

static int size_of(void *block)
{
	return (int)(malloc_usable_size(block) - sizeof(struct account *));
}

static struct account *account_of(void *block, int size)
{
	struct account *account;
	memcpy(&account, (char *)block + size, sizeof account);
	return account;
}

/* `old_size` bytes are filled. */
static void *assign(void *block, struct client *client, int old_size)
{
	if (block != NULL) {
		struct account *account = client == NULL ? NULL : client->memory.account;
		int size = size_of(block);
		/* Its claim ends with the next, although SQLite may fill it much later. */
		for (int64_t at = old_size; size - old_size > CROWD_STEP && has_claims(client) && at < size; at += 4096) {
			((volatile char *)block)[at] = 0;
		}
		memcpy((char *)block + size, &account, sizeof account);
		charge(account, size);
	}
	return block;
}

/* The C library rounds a size up to whole pages, and SQLite takes the result for an int. */
static bool fits(int size)
{
	return size < INT32_MAX - 4 * MIB;
}

static void *allocate(int size)
{
	struct client *client = quorate_running;
	return fits(size) && may_take(client, size, 0) ? assign(malloc((size_t)size + sizeof(struct account *)), client, 0) : NULL;
}

static void *resize(void *old, int size)
{
	struct client *client = quorate_running;
	int old_size = size_of(old);
	struct account *account = account_of(old, old_size);
	if (!fits(size) || !may_take(client, size, old_size)) {
		return NULL;
	}
	void *block = assign(realloc(old, (size_t)size + sizeof account), client, old_size);
	charge(block == NULL ? NULL : account, -old_size);
	return block;
}

static void release(void *block)
{
	int size = size_of(block);
	charge(account_of(block, size), -size);
	free(block);
}

/* The engine's SQLite is private, and nothing has used it yet. Its statistics would put one mutex around all allocations. */
AT_LOAD static void install(void)
{
	sqlite3_mem_methods methods;
	sqlite3_config(SQLITE_CONFIG_GETMALLOC, &methods);
	methods.xMalloc = allocate;
	methods.xRealloc = resize;
	methods.xFree = release;
	methods.xSize = size_of;
	sqlite3_config(SQLITE_CONFIG_MALLOC, &methods);
	sqlite3_config(SQLITE_CONFIG_MEMSTATUS, 0);
}

int64_t quorate_memory_held(const struct client *client)
{
	return atomic_load_explicit(&client->memory.account->bytes, memory_order_relaxed);
}

void quorate_memory_expect(struct client *client, const char *sql)
{
	client->memory.before_statement = quorate_memory_held(client);
	client->memory.frees = quorate_begins_with(sql, "COMMIT DROP END RELEASE ROLLBACK");
	client->memory.waited = 0;
	client->memory.sendable = FREE_ROWS;
	/* The threads of a sort would take memory unseen. */
	if (has_claims(client)) {
		sqlite3_limit(client->db, SQLITE_LIMIT_WORKER_THREADS, 0);
	}
}

bool quorate_has_room_for_row(struct client *client, const struct buffer *buffer, int64_t size)
{
	struct conn *connection = CONTAINER_OF(client->gateway, struct conn, gateway);
	int64_t total = (int64_t)buffer->offset + size;
	if (total > LARGE_WORK) {
		return size == 0 || claim_large(client, size > LARGE_WORK ? size : LARGE_WORK);
	}
	if (total <= CROWD_STEP || (total <= quorate_size_of_buffer(buffer) && !has_claims(client))) {
		return true;
	}
	/* A buffer grows by doubling. */
	bool grows = total > quorate_size_of_buffer(buffer);
	bool fits = quorate_await_claim(client, &client->memory.claim, OTHER_WORK, grows ? 2 * total : size);
	if (fits && grows) {
		quorate_crowd_count(&connection->origin.buffers, connection->origin.buffers.held + total);
	}
	return fits;
}

bool quorate_may_send_rows(struct client *client, int64_t size)
{
	struct memory *memory = &client->memory;
	if (!has_claims(client) || (memory->sendable -= size) >= 0) {
		return true;
	}
	memory->sendable = IN_TRANSIT;
	return quorate_await_claim(client, &memory->claim, LONG_ANSWER, IN_TRANSIT);
}

/* For our SQL functions in Rust, on the thread of their statement. They fill the bytes before SQLite allocates again. */
bool quorate_engine_claim(size_t bytes)
{
	struct client *client = quorate_running;
	if (!has_claims(client) || bytes <= CROWD_STEP) {
		return true;
	}
	bool fits = bytes > LARGE_WORK ? claim_large(client, (int64_t)bytes)
				       : quorate_await_claim(client, &client->memory.claim, OTHER_WORK, (int64_t)bytes);
	if (!fits) {
		quorate_fail(client, FAILURE, OVER_LIMIT, "out of memory: " LACKS_MEMORY);
	}
	return fits;
}

void quorate_memory_free_cache(struct client *client)
{
	struct memory *memory = &client->memory;
	sqlite3_db_release_memory(client->db);
	memory->admitted = memory->uncached = quorate_memory_held(client);
	quorate_crowd_may_cache(&memory->share, 0);
	quorate_crowd_count(&memory->share, memory->admitted);
}

/* Whatever the connection has gained counts as its page cache, until emptying that shows otherwise. */
static void review_cache(struct client *client)
{
	struct memory *memory = &client->memory;
	int64_t held = quorate_memory_held(client);
	memory->uncached = quorate_least(memory->uncached, held);
	if (!quorate_crowd_may_cache(&memory->share, held - memory->uncached)) {
		return quorate_memory_free_cache(client);
	}
	memory->admitted = held;
	quorate_crowd_count(&memory->share, held);
}

void quorate_memory_give_back(struct client *client)
{
	int64_t held = quorate_memory_held(client);
	quorate_end_claim(&client->memory.claim);
	if (client->memory.is_large_reader) {
		client->memory.is_large_reader = false;
		client->patches->limits.relief.large_readers--;
	}
	client->memory.cleared = client->memory.cleared < held + CLAIM_STEP ? client->memory.cleared : held + CLAIM_STEP;
	if (client->memory.peak - held > WORTH_GIVING_BACK && !quorate_is_on_loop(client)) {
		client->memory.peak = held;
		/* The pages that are still cached lie all over the heap, and would keep it from giving a large block. */
		sqlite3_db_release_memory(client->db);
		quorate_trim_heap();
	}
	review_cache(client);
}

bool quorate_memory_begin(struct client *client)
{
	client->memory.account = calloc(1, sizeof(struct account));
	charge(client->memory.account, 1);
	return client->memory.account != NULL;
}

void quorate_memory_end(struct client *client)
{
	quorate_end_claim(&client->memory.claim);
	quorate_end_claim(&client->memory.for_commit);
	quorate_crowd_forget(&client->memory.share);
	charge(client->memory.account, -1);
}
