/* COPY_LOAD: a client gives the pages of a transaction itself. src/dqlite/copies/load.rs restores a file with it.
 *
 * The connection holds the write lock and has written nothing. At its COMMIT, dqlite gets these pages in place of none, so they are
 * an ordinary entry of the log for nodes of any version, and the leader applies it as a follower does. */
#include "limits/limits.h"
#include "storage/storage.h"

#include <string.h>

#include "src/db.h"
#include "src/lib/byte.h"
#include "src/vfs.h"

#define LOAD_DATA "quorate-load"
/* They are copied on the loop. The last step of a restore has one for each 1,000 pages of the file, so this is enough for 60 GB. */
#define MOST_PAGES 16384

struct load {
	const struct leader *connection;
	struct vfsTransaction pages;
};

static void free_load(void *argument)
{
	struct load *load = argument;
	quorate_free_pages(&load->pages);
	sqlite3_free(load);
}

/* Reports whether every node can apply the pages to a database of `before` pages: dqlite aborts on a gap, and on a header with which
 * SQLite opens no WAL. The offsets are those of SQLite's file format. */
static bool is_safe(const struct vfsTransaction *pages, uint64_t before, unsigned size)
{
	const uint8_t *header = pages->pages[0], layout[] = { (uint8_t)(size >> 8), (uint8_t)(size >> 16), 2, 2, 0, 64, 32, 32 };
	uint64_t after = ByteGetBe32(header + 28), lock_page = LOCK_BYTE / size + 1, last = 1, end = before;
	if (pages->page_numbers[0] != 1 || memcmp(header, "SQLite format 3", 16) != 0 || memcmp(header + 16, layout, sizeof layout) != 0 ||
	    memcmp(header + 24, header + 92, 4) != 0 || ByteGetBe32(header + 44) > 4 || ByteGetBe32(header + 56) != SQLITE_UTF8) {
		return false;
	}
	for (uint32_t i = 1; i < pages->n_pages; i++) {
		uint64_t number = pages->page_numbers[i];
		if (number <= last || number == lock_page || number > end + 1 + (end + 1 == lock_page)) {
			return false;
		}
		last = number;
		end = number > end ? number : end;
	}
	return last <= after && after <= end && after != lock_page;
}

int quorate_load(struct gateway *gateway, uint64_t before, uint64_t count, struct cursor *request)
{
	struct leader *connection = gateway->leader;
	unsigned size = gateway->config->vfs.page_size;
	if (count > MOST_PAGES || count > request->cap / (size + sizeof count) || sqlite3_txn_state(connection->conn, "main") != SQLITE_TXN_WRITE) {
		return SQLITE_MISUSE;
	}
	struct load *load = sqlite3_malloc(sizeof *load);
	if (load == NULL) {
		return SQLITE_NOMEM;
	}
	struct vfsTransaction *pages = &load->pages;
	*load = (struct load){ .connection = connection };
	pages->page_numbers = sqlite3_malloc64(count * sizeof *pages->page_numbers);
	pages->pages = sqlite3_malloc64(count * sizeof *pages->pages);
	for (void *page; pages->page_numbers != NULL && pages->pages != NULL && pages->n_pages < count && (page = sqlite3_malloc64(size)) != NULL;) {
		uint64__decode(request, &pages->page_numbers[pages->n_pages]);
		pages->pages[pages->n_pages++] = memcpy(page, request->p, size);
		request->p += size;
		request->cap -= size;
	}
	int code = pages->n_pages < count ? SQLITE_NOMEM : count > 0 && is_safe(pages, before, size) ? SQLITE_OK : SQLITE_NOTADB;
	if (code == SQLITE_OK && !quorate_quota_admits(connection->client, ByteGetBe32((const uint8_t *)pages->pages[0] + 28))) {
		code = OVER_LIMIT;
	}
	if (code != SQLITE_OK) {
		free_load(load);
		return code;
	}
	return sqlite3_set_clientdata(connection->conn, LOAD_DATA, load, free_load);
}

bool quorate_is_loading(sqlite3 *db)
{
	return sqlite3_get_clientdata(db, LOAD_DATA) != NULL;
}

/* This is called after each statement of the connection that has the write lock, so the pages never outlast that lock. */
void quorate_take_load(sqlite3 *db, struct vfsTransaction *written)
{
	struct load *load = sqlite3_get_clientdata(db, LOAD_DATA);
	if (load == NULL) {
		return;
	}
	const struct exec *request = load->connection->exec;
	/* In a deleted database, BEGIN IMMEDIATE has corrected the size in the header. */
	bool is_unwritten = written != NULL && (written->n_pages == 0 || (written->n_pages == 1 && quorate_is_absent(load->connection->db)));
	if (is_unwritten && request != NULL && sqlite3_stricmp(sqlite3_sql(request->stmt), "COMMIT") == 0 &&
	    sqlite3_txn_state(db, "main") == SQLITE_TXN_NONE && VfsAbort(db) == SQLITE_OK) {
		quorate_free_pages(written);
		*written = load->pages;
		load->pages = (struct vfsTransaction){ 0 };
	}
	sqlite3_set_clientdata(db, LOAD_DATA, NULL, NULL);
}
