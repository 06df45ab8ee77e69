/* Compares what the clients were told with the committed log of raft, from which it builds the database of a follower. */
#include "schedules.h"

#include "src/command.h"
#include "src/raft/log.h"

#define MOST_WRITES 512
#define PAGE 4096

static struct {
	enum outcome outcome;
	bool has_sent_commit;
	/* Where a client has seen it, or 0. */
	uint64_t row;
} writes[MOST_WRITES];
static unsigned write_count;
uint64_t newest_row;

static uint8_t *file;
static size_t file_size;
static raft_index followed;

static void apply(const struct raft_buffer *entry)
{
	int type;
	void *command;
	REQUIRE(command__decode(entry, &type, &command) == 0 && type == COMMAND_FRAMES);
	const struct frames *frames = &((struct command_frames *)command)->frames;
	count(LARGE_COMMITS, frames->n_pages > 256);
	for (uint32_t i = 0; i < frames->n_pages; i++) {
		size_t end = frames->page_numbers[i] * PAGE;
		if (end > file_size) {
			/* dqlite aborts on a gap. */
			REQUIRE(end == file_size + PAGE);
			file = realloc(file, file_size = end);
		}
		REQUIRE(file != NULL);
		memcpy(file + end - PAGE, frames->pages[i], PAGE);
	}
}

static void follow(void)
{
	while (followed < node->raft.commit_index) {
		const struct raft_entry *entry = logGet(node->raft.log, ++followed);
		if (entry->type == RAFT_COMMAND) {
			apply(&entry->buf);
		}
	}
}

unsigned begin_write(void)
{
	REQUIRE(++write_count < MOST_WRITES);
	return write_count;
}

void send_commit(unsigned id)
{
	writes[id].has_sent_commit = true;
}

static bool is_committed(unsigned id)
{
	char mark[32];
	follow();
	return file != NULL && memmem(file, file_size, mark, (size_t)snprintf(mark, sizeof mark, MARK, id)) != NULL;
}

static void require_committed(unsigned id)
{
	if (!is_committed(id)) {
		violated("an answer shows write %u, which raft has not committed", id);
	}
}

void end_write(unsigned id, enum outcome outcome)
{
	writes[id].outcome = outcome;
	if (outcome == APPLIED) {
		require_committed(id);
	}
}

void judge_early_row(uint64_t row, uint64_t id, uint64_t least)
{
	if (row < least) {
		violated("a request has seen row %u as the last, and had to see row %u", (unsigned)row, (unsigned)least);
	}
	REQUIRE(id > 0 && id <= write_count && IN(writes[id].row, 0, row) && writes[id].has_sent_commit);
	count(EARLY_ANSWERS, writes[id].row == 0 && !is_committed((unsigned)id));
}

void judge_row(uint64_t row, uint64_t id, uint64_t least)
{
	judge_early_row(row, id, least);
	if (writes[id].row == 0) {
		require_committed((unsigned)id);
	}
	writes[id].row = row;
	newest_row = row > newest_row ? row : newest_row;
}

void judge_end(void)
{
	follow();
	sqlite3 *db;
	sqlite3_stmt *query;
	/* A database in memory has no WAL. */
	REQUIRE(file != NULL);
	file[18] = file[19] = 1;
	REQUIRE(sqlite3_open(":memory:", &db) == SQLITE_OK);
	REQUIRE(sqlite3_deserialize(db, "main", file, (sqlite3_int64)file_size, (sqlite3_int64)file_size, 0) == SQLITE_OK);
	REQUIRE(sqlite3_prepare_v2(db, "PRAGMA integrity_check", -1, &query, NULL) == SQLITE_OK && sqlite3_step(query) == SQLITE_ROW);
	REQUIRE(strcmp((const char *)sqlite3_column_text(query, 0), "ok") == 0);
	REQUIRE(sqlite3_prepare_v2(db, "SELECT n, id FROM log", -1, &query, NULL) == SQLITE_OK);
	uint64_t rows[MOST_WRITES] = { 0 }, last = 0;
	while (sqlite3_step(query) == SQLITE_ROW) {
		unsigned id = (unsigned)sqlite3_column_int(query, 1);
		REQUIRE((uint64_t)sqlite3_column_int(query, 0) == ++last && id <= write_count && rows[id] == 0);
		rows[id] = last;
	}
	REQUIRE(last == newest_row);
	for (unsigned id = 1; id <= write_count; id++) {
		if (writes[id].outcome == (rows[id] == 0 ? APPLIED : NOT_APPLIED) || !IN(writes[id].row, 0, rows[id])) {
			violated("write %u has row %u, which is not what its clients were told", id, (unsigned)rows[id]);
		}
		count(rows[id] == 0 ? UNKNOWN_LOST : UNKNOWN_APPLIED, writes[id].outcome == UNKNOWN);
	}
	count(LOST_COMMITS, node->raft.patches->commit_totals.lost);
}
