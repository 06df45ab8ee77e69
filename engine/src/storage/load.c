/* COPY_STAGE and COPY_LOAD: a client gives the pages of a transaction itself. src/dqlite/copies restores a file with them.
 *
 * They go straight into an entry that belongs to the connection, so nothing is left of them if that ends. For COPY_LOAD, it holds the
 * write lock and has written nothing. At its COMMIT, dqlite gets this entry in place of none. It is an ordinary one for nodes of any
 * version, and the leader applies it as a follower does. */
#include "limits/limits.h"
#include "requests/requests.h"
#include "storage/storage.h"
#include "watches/watches.h"

#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "src/db.h"
#include "src/lib/byte.h"
#include "src/vfs.h"

#define LOAD_DATA "quorate-load"
/* Those of a request are copied on the loop. The last step of a restore has one for each 1,000 pages, so this is enough for 60 GB. */
#define MOST_PAGES 16384
#define WORD sizeof(uint64_t)

struct load {
	const struct leader *connection;
	struct raft_buffer entry;
	/* The two arrays at the end of the entry. */
	uint64_t *numbers;
	uint8_t *pages;
	uint64_t count, given;
	bool awaits_commit;
};

static void free_load(void *argument)
{
	struct load *load = argument;
	raft_free(load->entry.base);
	free(load);
}

static int lack_memory(struct leader *connection)
{
	quorate_explain(connection->client, OVER_LIMIT, OVER_LIMIT,
			"out of memory: the node needs room for three times the pages that it loads in one commit; give it more memory, "
			"or delete the database and restore it without --replace");
	return OVER_LIMIT;
}

/* An entry without pages ends with a word that begins with their count (frames__encode in dqlite's command.c). */
static int begin_load(struct leader *connection, uint64_t count, unsigned size)
{
	if (count == 0 || count > UINT32_MAX || !quorate_may_commit((unsigned)count, size)) {
		return SQLITE_TOOBIG;
	}
	struct raft_buffer head;
	quorate_encode_entry(connection->db, &(struct vfsTransaction){ 0 }, &head);
	struct load *load = head.base == NULL || !quorate_has_addresses(count * size) ? NULL : malloc(sizeof *load);
	char *entry = load == NULL ? NULL : raft_realloc(head.base, head.len + count * (WORD + size));
	if (entry == NULL) {
		raft_free(head.base);
		free(load);
		return lack_memory(connection);
	}
	uint32__encode(&(uint32_t){ (uint32_t)count }, &(char *){ entry + head.len - WORD });
	*load = (struct load){
		.connection = connection,
		.entry = { entry, head.len + count * (WORD + size) },
		.numbers = (void *)(entry + head.len),
		.pages = (uint8_t *)entry + head.len + count * WORD,
		.count = count,
	};
	return sqlite3_set_clientdata(connection->conn, LOAD_DATA, load, free_load);
}

int64_t quorate_load_needs(const struct client *client)
{
	const struct load *load = sqlite3_get_clientdata(client->db, LOAD_DATA);
	return load == NULL ? 0 : (int64_t)((3 * load->count - load->given) * client->gateway->config->vfs.page_size);
}

int quorate_stage_pages(struct gateway *gateway, uint64_t total, uint64_t count, struct cursor *request, uint64_t *digest)
{
	struct leader *connection = gateway->leader;
	unsigned size = gateway->config->vfs.page_size;
	if (count > MOST_PAGES || count > request->cap / (size + WORD)) {
		return SQLITE_MISUSE;
	}
	int code = total == 0 ? SQLITE_OK : begin_load(connection, total, size);
	struct load *load = sqlite3_get_clientdata(connection->conn, LOAD_DATA);
	if (code != SQLITE_OK || load == NULL || count > load->count - load->given) {
		return code != SQLITE_OK ? code : SQLITE_MISUSE;
	}
	/* intake.c has waited for this from the second request on. */
	int64_t needed = quorate_load_needs(connection->client);
	if (load->count > count && needed > 2 * LARGE_WORK && total == 0 && !quorate_has_room(LARGE_COMMIT, needed)) {
		return lack_memory(connection);
	}
	for (*digest = 0; count > 0; count--, load->given++) {
		memcpy(&load->numbers[load->given], request->p, WORD);
		*digest = XXH64(memcpy(load->pages + load->given * size, request->p + WORD, size), size, *digest);
		request->p += WORD + size;
		request->cap -= WORD + size;
	}
	return SQLITE_OK;
}

/* Reports whether every node can apply the pages to a database of `before` pages: dqlite aborts on a gap, and on a header with which
 * SQLite opens no WAL. The offsets are those of SQLite's file format. */
static bool is_safe(const struct load *load, uint64_t before, unsigned size)
{
	const uint8_t *header = load->pages, layout[] = { (uint8_t)(size >> 8), (uint8_t)(size >> 16), 2, 2, 0, 64, 32, 32 };
	uint64_t after = ByteGetBe32(header + 28), lock_page = LOCK_BYTE / size + 1, last = 1, end = before;
	if (ByteFlipLe64(load->numbers[0]) != 1 || memcmp(header, "SQLite format 3", 16) != 0 ||
	    memcmp(header + 16, layout, sizeof layout) != 0 || memcmp(header + 24, header + 92, 4) != 0 || ByteGetBe32(header + 44) > 4 ||
	    ByteGetBe32(header + 56) > SQLITE_UTF16BE) {
		return false;
	}
	for (uint64_t i = 1; i < load->count; i++) {
		uint64_t number = ByteFlipLe64(load->numbers[i]);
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
	uint64_t digest;
	int code = sqlite3_txn_state(connection->conn, "main") != SQLITE_TXN_WRITE
			   ? SQLITE_MISUSE
			   : quorate_stage_pages(gateway, count, count, request, &digest);
	if (code != SQLITE_OK) {
		return code;
	}
	struct load *load = sqlite3_get_clientdata(connection->conn, LOAD_DATA);
	if (load->given < load->count || !is_safe(load, before, size)) {
		return SQLITE_NOTADB;
	}
	if (!quorate_claim_for_commit(connection->client, load->entry.len)) {
		return lack_memory(connection);
	}
	quorate_write_all(connection->client);
	load->awaits_commit = quorate_quorum_takes(connection->client, (int64_t)load->entry.len) &&
			      quorate_quota_admits(connection->client, ByteGetBe32(load->pages + 28), true);
	return load->awaits_commit ? SQLITE_OK : OVER_LIMIT;
}

bool quorate_is_loading(sqlite3 *db)
{
	const struct load *load = sqlite3_get_clientdata(db, LOAD_DATA);
	return load != NULL && load->awaits_commit;
}

/* This is called after each statement of the connection that has the write lock, so the pages never outlast that lock. */
bool quorate_take_load(sqlite3 *db, struct raft_buffer *entry)
{
	struct load *load = sqlite3_get_clientdata(db, LOAD_DATA);
	const struct leader *connection = load->connection;
	struct vfsTransaction written = { 0 };
	/* In a deleted database, BEGIN IMMEDIATE has corrected the size in the header. */
	bool is_unwritten =
		VfsPoll(db, &written) == SQLITE_OK && (written.n_pages == 0 || (written.n_pages == 1 && quorate_is_absent(connection->db)));
	bool is_taken = is_unwritten && connection->exec != NULL && sqlite3_stricmp(sqlite3_sql(connection->exec->stmt), "COMMIT") == 0 &&
			sqlite3_txn_state(db, "main") == SQLITE_TXN_NONE && VfsAbort(db) == SQLITE_OK;
	if (is_taken) {
		*entry = load->entry;
		load->entry.base = NULL;
	} else if (written.n_pages > 0) {
		quorate_encode_entry(connection->db, &written, entry);
	}
	quorate_free_pages(&written);
	sqlite3_set_clientdata(db, LOAD_DATA, NULL, NULL);
	return is_taken || written.n_pages > 0;
}
