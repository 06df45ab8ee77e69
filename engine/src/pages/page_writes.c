/* The SQL function quorate_put_pages: see extensions.h.
 *
 * The pages go through the pager of the client's own connection. So their commit is shared, spilled, counted and watched like any other.
 * That connection runs nothing else, and so never reads what it was given. */
#include "node.h"
#include "pages/pages.h"
#include "readers/readers.h"
#include "requests/requests.h"

#include <stdlib.h>
#include <string.h>

#include "src/lib/byte.h"

#define FUNCTION "quorate_put_pages"
#define ITEM (sizeof(uint64_t) + PAGED_SIZE)
#define LOCK_PAGE (LOCK_BYTE / PAGED_SIZE + 1)
/* The bytes of a request that take less time than the way to a thread and back. */
#define BRIEF_REQUEST (128 << 10)
/* In SQLite's header. */
#define SIZE_OFFSET 28

static bool has_base(struct client *client, uint64_t base)
{
	if (base == BASE_IS_AHEAD) {
		return client->transaction.pages.has_seen_ahead;
	}
	return quorate_may_answer(client) && quorate_table_changed(quorate_table_of(client->file)) <= base;
}

/* Any node has to be able to apply the commit: dqlite aborts on a gap. */
static int write_page(struct client *client, const uint8_t *item)
{
	struct page_writes *writes = &client->transaction.pages;
	const uint8_t *page = item + sizeof(uint64_t);
	uint64_t number, next = (uint64_t)quorate_count_written_pages(client->db) + 1;
	memcpy(&number, item, sizeof number);
	number = ByteFlipLe64(number);
	if (number <= writes->last || number == LOCK_PAGE || number > next + (next == LOCK_PAGE) || number >= UINT32_MAX ||
	    (number == 1 && !quorate_is_safe_header(page, PAGED_SIZE))) {
		return SQLITE_NOTADB;
	}
	writes->last = (uint32_t)number;
	writes->size = number == 1 ? ByteGetBe32(page + SIZE_OFFSET) : writes->size;
	return quorate_write_page(client->db, writes->last, page);
}

/* Without the first page, the size stays. */
static int end_pages(struct client *client, uint64_t size)
{
	const struct page_writes *writes = &client->transaction.pages;
	if (size != writes->size || writes->last == 0 || writes->last > size || size > quorate_count_written_pages(client->db) ||
	    size == LOCK_PAGE) {
		return SQLITE_NOTADB;
	}
	quorate_end_written_pages(client->db, writes->size);
	quorate_write_all(client);
	quorate_enter(client->writers);
	uint64_t **ids = &client->writers->ids;
	bool has_room = *ids != NULL || (*ids = malloc(MOST_SEALED_IDS * sizeof **ids)) != NULL;
	quorate_leave(client->writers);
	return has_room ? SQLITE_OK : SQLITE_NOMEM;
}

static int put(struct client *client, sqlite3_value **arguments)
{
	struct page_writes *writes = &client->transaction.pages;
	const uint8_t *items = sqlite3_value_blob(arguments[0]);
	size_t bytes = (size_t)sqlite3_value_bytes(arguments[0]);
	if (!client->has_lock || sqlite3_txn_state(client->db, "main") != SQLITE_TXN_WRITE || writes->state > SOME_PAGES || items == NULL ||
	    bytes % ITEM != 0) {
		return SQLITE_MISUSE;
	}
	if (writes->state == NO_PAGES) {
		if (!has_base(client, (uint64_t)sqlite3_value_int64(arguments[2]))) {
			return SQLITE_BUSY_SNAPSHOT;
		}
		writes->size = quorate_count_written_pages(client->db);
	}
	int code = SQLITE_OK;
	for (size_t offset = 0; code == SQLITE_OK && offset < bytes; offset += ITEM) {
		code = write_page(client, items + offset);
	}
	uint64_t size = (uint64_t)sqlite3_value_int64(arguments[1]);
	writes->id = (uint64_t)sqlite3_value_int64(arguments[3]);
	writes->state = size == 0 ? SOME_PAGES : ALL_OF_THEM;
	return code != SQLITE_OK || size == 0 ? code : end_pages(client, size);
}

static void put_pages(sqlite3_context *context, int count, sqlite3_value **arguments)
{
	(void)count;
	struct client *client = sqlite3_user_data(context);
	int code = put(client, arguments);
	if (code != SQLITE_OK) {
		client->transaction.pages.state = FAILED_PAGES;
		sqlite3_result_error_code(context, code);
	}
	client->transaction.refuses_commit = client->transaction.pages.state != ALL_OF_THEM;
}

bool quorate_begin_pages(struct client *client)
{
	quorate_ignore_schema(client->db);
	return quorate_table_of(client->file) != NULL && client->gateway->config->vfs.page_size == PAGED_SIZE &&
	       sqlite3_create_function(client->db, FUNCTION, 4, SQLITE_UTF8 | SQLITE_DIRECTONLY, client, put_pages, NULL, NULL) ==
		       SQLITE_OK;
}

bool quorate_allows_for_pages(int action, const char *function)
{
	return IN(action, SQLITE_TRANSACTION, SQLITE_SELECT) || (action == SQLITE_FUNCTION && strcmp(function, FUNCTION) == 0);
}

/* Any other text could run for long. Without pages, a ROLLBACK only ends the lock. */
bool quorate_are_pages_brief(const struct client *client)
{
	const struct conn *connection = CONTAINER_OF(client->gateway, struct conn, gateway);
	return client->has_pages && client->transaction.pages.state == NO_PAGES && connection->request.words <= BRIEF_REQUEST / 8 &&
	       (strcmp(sqlite3_sql(client->statement), "SELECT " FUNCTION "(?, ?, ?, ?)") == 0 ||
		strcmp(sqlite3_sql(client->statement), "ROLLBACK") == 0);
}
