/* COPY_STAGE and COPY_LOAD: a client gives the pages of a transaction itself. src/dqlite/copies restores a file with them.
 *
 * They go straight into an entry or a spill (PARTS.md) that belongs to the connection, so nothing is left of them if that ends. For
 * COPY_LOAD, it holds the write lock and has written nothing. At its COMMIT, dqlite gets this commit in place of none, and the leader
 * applies it as a follower does. */
#include "chores.h"
#include "node.h"
#include "requests/requests.h"
#include "storage/storage.h"
#include "watches/watches.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "src/command.h"
#include "src/db.h"
#include "src/lib/byte.h"
#include "src/protocol.h"
#include "src/vfs.h"

#define LOAD_DATA "quorate-load"
/* Those of a request are copied on the loop. The last step of a restore has one for each 1,000 pages, so this is enough for 60 GB. */
#define MOST_PAGES 16384
#define WORD sizeof(uint64_t)
/* Of the first page: SQLite's header. */
#define HEADER_SIZE 100

struct load {
	const struct leader *connection;
	struct raft_buffer entry;
	/* The two arrays at the end of the entry, or NULL. */
	uint64_t *numbers;
	uint8_t *pages;
	/* In place of the entry. It is NULL while an upload has it. */
	struct spill *spill;
	uint8_t header[HEADER_SIZE];
	uint64_t count, given;
	bool awaits_commit;
};

/* The pages of one request, on their way into a spill. */
struct upload {
	struct chore chore;
	/* Its gateway is NULL once the connection is closed. */
	struct request_call call;
	struct spill *spill;
	struct upload *next;
	uint64_t count, digest;
	int error;
	char bytes[];
};

static void free_load(void *argument)
{
	struct load *load = argument;
	raft_free(load->entry.base);
	quorate_spill_free(load->spill);
	free(load);
}

void quorate_drop_load(sqlite3 *db)
{
	sqlite3_set_clientdata(db, LOAD_DATA, NULL, NULL);
}

static int lack_memory(struct leader *connection)
{
	quorate_explain(connection->client, OVER_LIMIT, OVER_LIMIT,
			"out of memory: the node needs room for three times the pages that it loads in one commit; give it more memory, "
			"or delete the database and restore it without --replace");
	return OVER_LIMIT;
}

static int begin_load(struct leader *connection, uint64_t count, unsigned size, bool may_spill)
{
	struct patches *patches = connection->raft->patches;
	quorate_count_takers(patches);
	bool spills = may_spill && count > MOST_UNSPILLED && size == PAGED_SIZE && patches->parts.are_wanted;
	if (count == 0 || count > INT32_MAX || (!spills && !quorate_may_commit((unsigned)count, size))) {
		return SQLITE_TOOBIG;
	}
	struct load *load = malloc(sizeof *load);
	if (load == NULL) {
		return lack_memory(connection);
	}
	*load = (struct load){ .connection = connection, .count = count, .spill = spills ? quorate_spill_new(patches) : NULL };
	struct command_frames head = { .filename = connection->db->filename,
				       .is_commit = 1,
				       .frames = { .n_pages = (uint32_t)count, .page_size = (uint16_t)size } };
	if (spills ? load->spill == NULL : (load->numbers = quorate_begin_entry(&head, &load->entry)) == NULL) {
		free(load);
		return lack_memory(connection);
	}
	load->pages = spills ? NULL : (uint8_t *)(load->numbers + count);
	return sqlite3_set_clientdata(connection->conn, LOAD_DATA, load, free_load);
}

int64_t quorate_load_needs(const struct client *client)
{
	const struct load *load = sqlite3_get_clientdata(client->db, LOAD_DATA);
	return load == NULL || load->pages == NULL ? 0
						   : (int64_t)((3 * load->count - load->given) * client->gateway->config->vfs.page_size);
}

/* Sets the load that the next `count` pages belong to. */
static int find_load(struct gateway *gateway, uint64_t total, uint64_t count, const struct cursor *request, struct load **found)
{
	struct leader *connection = gateway->leader;
	unsigned size = gateway->config->vfs.page_size;
	if (count > MOST_PAGES || count > request->cap / (size + WORD)) {
		return SQLITE_MISUSE;
	}
	int code = total == 0 ? SQLITE_OK : begin_load(connection, total, size, total > count);
	struct load *load = *found = sqlite3_get_clientdata(connection->conn, LOAD_DATA);
	if (code != SQLITE_OK || load == NULL || count > load->count - load->given) {
		return code != SQLITE_OK ? code : SQLITE_MISUSE;
	}
	/* intake.c has waited for this from the second request on. */
	int64_t needed = quorate_load_needs(connection->client);
	if (load->count > count && needed > 2 * LARGE_WORK && total == 0 && !quorate_has_room(LARGE_COMMIT, needed)) {
		return lack_memory(connection);
	}
	if (load->given == 0 && count > 0) {
		memcpy(load->header, request->p + WORD, HEADER_SIZE);
	}
	return SQLITE_OK;
}

/* Returns their digest. */
static uint64_t copy_pages(struct load *load, uint64_t count, const char *given, unsigned size)
{
	uint64_t digest = 0;
	for (; count > 0; count--, load->given++, given += WORD + size) {
		memcpy(&load->numbers[load->given], given, WORD);
		digest = XXH64(memcpy(load->pages + load->given * size, given + WORD, size), size, digest);
	}
	return digest;
}

static void write_upload(struct chore *chore)
{
	struct upload *upload = (struct upload *)chore;
	struct spill *spill = upload->spill;
	for (uint64_t i = 0; upload->error == 0 && i < upload->count; i++) {
		const char *page = upload->bytes + i * (WORD + PAGED_SIZE) + WORD;
		uint64_t number;
		memcpy(&number, page - WORD, WORD);
		number = ByteFlipLe64(number);
		/* is_safe refuses 0. */
		upload->error = quorate_spill_name(spill, spill->count, number > UINT32_MAX ? 0 : (uint32_t)number);
		upload->error = upload->error != 0 ? upload->error : quorate_spill_write(spill, spill->count - 1, page);
		upload->digest = XXH64(page, PAGED_SIZE, upload->digest);
	}
}

static void end_upload(struct chore *chore)
{
	struct upload *upload = (struct upload *)chore, **place = &upload->spill->patches->parts.uploads;
	while (*place != upload) {
		place = &(*place)->next;
	}
	*place = upload->next;
	const struct gateway *gateway = upload->call.gateway;
	/* The loss of the leadership closes the database. */
	struct leader *connection =
		gateway == NULL || gateway->leader == NULL || gateway->leader->close_cb != NULL ? NULL : gateway->leader;
	int code = connection == NULL ? SQLITE_IOERR_NOT_LEADER : quorate_explain_spill(connection->client, upload->error);
	if (code == SQLITE_OK) {
		struct load *load = sqlite3_get_clientdata(connection->conn, LOAD_DATA);
		load->spill = upload->spill;
		load->given += upload->count;
		code = quorate_put_word(upload->call.buffer, upload->digest);
	} else {
		quorate_spill_free(upload->spill);
	}
	if (connection != NULL && code != SQLITE_OK) {
		quorate_drop_load(connection->conn);
	}
	if (gateway != NULL) {
		quorate_answer_copy(&upload->call, code);
	}
	quorate_free(upload);
}

void quorate_forget_uploads(struct patches *patches, const struct gateway *gateway)
{
	for (struct upload *upload = patches->parts.uploads; upload != NULL; upload = upload->next) {
		upload->call.gateway = upload->call.gateway == gateway ? NULL : upload->call.gateway;
	}
}

int quorate_stage_pages(const struct request_call *call, uint64_t total, uint64_t count)
{
	const struct cursor *request = &call->request->cursor;
	struct load *load;
	int code = find_load(call->gateway, total, count, request, &load);
	if (code != SQLITE_OK) {
		return code;
	}
	if (load->spill == NULL) {
		return quorate_put_word(call->buffer, copy_pages(load, count, request->p, call->gateway->config->vfs.page_size));
	}
	/* The request may be freed while the thread writes. */
	size_t size = count * (WORD + PAGED_SIZE);
	struct upload *upload = quorate_has_room(OTHER_WORK, (int64_t)size) ? malloc(sizeof *upload + size) : NULL;
	if (upload == NULL) {
		return quorate_explain_spill(call->gateway->leader->client, ENOMEM);
	}
	struct patches *patches = load->spill->patches;
	*upload = (struct upload){ { .run = write_upload, .done = end_upload }, *call, load->spill, patches->parts.uploads, count, 0, 0 };
	memcpy(upload->bytes, request->p, size);
	patches->parts.uploads = upload;
	load->spill = NULL;
	quorate_begin_chore_on_files(patches, &upload->chore);
	return IS_ANSWERED_LATER;
}

static uint64_t number_of(const struct load *load, uint64_t index)
{
	return load->spill != NULL ? load->spill->frames[index].number : ByteFlipLe64(load->numbers[index]);
}

/* The offsets are those of SQLite's file format. */
bool quorate_is_safe_header(const uint8_t *header, unsigned size)
{
	const uint8_t layout[] = { (uint8_t)(size >> 8), (uint8_t)(size >> 16), 2, 2, 0, 64, 32, 32 };
	return memcmp(header, "SQLite format 3", 16) == 0 && memcmp(header + 16, layout, sizeof layout) == 0 &&
	       memcmp(header + 24, header + 92, 4) == 0 && ByteGetBe32(header + 44) <= 4 && ByteGetBe32(header + 56) <= SQLITE_UTF16BE;
}

/* Reports whether every node can apply the pages to a database of `before` pages: dqlite aborts on a gap. */
static bool is_safe(const struct load *load, uint64_t before, unsigned size)
{
	uint64_t after = ByteGetBe32(load->header + 28), lock_page = LOCK_BYTE / size + 1, last = 1, end = before;
	if (number_of(load, 0) != 1 || !quorate_is_safe_header(load->header, size)) {
		return false;
	}
	for (uint64_t i = 1; i < load->count; i++) {
		uint64_t number = number_of(load, i);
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
	struct load *load;
	int code = sqlite3_txn_state(connection->conn, "main") != SQLITE_TXN_WRITE ? SQLITE_MISUSE
										   : find_load(gateway, count, count, request, &load);
	if (code != SQLITE_OK) {
		return code;
	}
	copy_pages(load, count, request->p, size);
	if (load->given < load->count || !is_safe(load, before, size)) {
		return SQLITE_NOTADB;
	}
	uint32_t pages = ByteGetBe32(load->header + 28);
	if (load->spill != NULL) {
		load->spill->database_size = pages;
		load->spill->goes_in_parts = load->spill->is_load = true;
	} else if (!quorate_claim_for_commit(connection->client, load->entry.len)) {
		return lack_memory(connection);
	}
	quorate_write_all(connection->client);
	load->awaits_commit = (load->spill != NULL || quorate_quorum_takes(connection->client, (int64_t)load->entry.len)) &&
			      quorate_quota_admits(connection->client, pages, true);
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
		connection->client->job.spill = load->spill;
		load->spill = NULL;
	} else if (written.n_pages > 0) {
		quorate_encode_entry(connection->db, &written, entry);
	}
	quorate_free_pages(&written);
	quorate_drop_load(db);
	return is_taken || written.n_pages > 0;
}
