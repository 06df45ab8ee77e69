/* A client that reads the pages of the database, changes them with a SQLite of its own, and commits them (src/vfs/README.md). */
#include "schedules.h"

#include <sys/socket.h>

#include "src/lib/byte.h"

#define PAGE 4096
#define STEP 8
#define LONG_WAIT (LIMITS_WAIT | WAIT_IS_COARSE | WAIT_MASK)
#define PUT "SELECT quorate_put_pages(?, ?, ?, ?)"
/* The words of a view. */
enum { ENTRY = 2, PAGES, PAGES_AHEAD, AHEAD = 7, NODE_RUN, WORDS };

struct page_client {
	struct faults faults;
	struct answer answer;
	uint64_t entry;
	bool has_seen_ahead;
	uint8_t *file;
	size_t size;
	struct line line;
};

/* Reads an answer that only a fault, or this code, may turn into an error. */
static bool succeeds(struct page_client *session, int allowed)
{
	flush(&session->line);
	const struct answer *answer = memcpy(&session->answer, (struct answer[]){ receive(&session->line) }, sizeof *answer);
	/* A view has no other word for the loss of the commits that its lock came with. */
	bool has_lost_ahead = answer->code == SQLITE_IOERR_NOT_LEADER && faults.of_log > session->faults.of_log;
	if (!IN(answer->code, 0, allowed) && !is_from_fault(session->faults, answer) && !has_lost_ahead) {
		violated("an error of pages without a cause: %s (%d)", answer->message, answer->code);
	}
	return answer->code == 0;
}

static bool run(struct page_client *session, uint16_t extra, const char *sql)
{
	put_request(&session->line, DQLITE_REQUEST_EXEC_SQL, extra, 0, sql);
	return succeeds(session, 0);
}

static bool copy(struct page_client *session, uint64_t action, uint64_t first, uint64_t second)
{
	note("copy %u: %u, %#x", (unsigned)action, (unsigned)first, (unsigned)second);
	put_header(&session->line, 4, REQUEST_COPY, 0);
	for (unsigned i = 0; i < 4; i++) {
		put_word(&session->line, (uint64_t[]){ action, first, second, 0 }[i]);
	}
	return succeeds(session, 0);
}

static uint64_t word_of(const struct page_client *session, size_t index)
{
	uint64_t word;
	return ByteFlipLe64(*(uint64_t *)memcpy(&word, session->answer.bytes + index * sizeof word, sizeof word));
}

static bool connect_session(struct page_client *session, bool is_early)
{
	for (uint64_t time = 100; !leads(); time += time / 2) {
		rest(time);
	}
	session->faults = faults;
	session->line.size = session->line.received = 0;
	session->line.socket = dial();
	put_word(&session->line, DQLITE_PROTOCOL_VERSION);
	put_open(&session->line, OPENS_NATIVE, (uint64_t)OPENS_PAGES << 32 | (is_early ? ANSWERS_EARLY : 0));
	/* A statement waits until the entries of earlier leaders are applied. */
	return succeeds(session, 0) && run(session, 0, "SELECT 1");
}

static void hang_up(struct page_client *session)
{
	shutdown(session->line.socket, SHUT_RDWR);
	close(session->line.socket);
}

/* Others may commit between the requests, unless it has the lock. */
static bool read_file(struct page_client *session)
{
	if (!copy(session, COPY_VIEW, UINT64_MAX, 1)) {
		return false;
	}
	uint64_t pages = word_of(session, PAGES), count = word_of(session, AHEAD);
	session->entry = word_of(session, ENTRY);
	session->size = word_of(session, PAGES_AHEAD) * PAGE;
	session->has_seen_ahead = count > 0;
	session->file = calloc(1, session->size);
	char *ahead = memcpy(malloc(count * (8 + PAGE) + 1), session->answer.bytes + WORDS * 8, count * (8 + PAGE));
	bool is_read = true;
	for (uint64_t first = 0; is_read && first < pages; first += STEP) {
		uint64_t step = pages - first < STEP ? pages - first : STEP;
		rest(some_time(5 * MILLISECOND));
		if ((is_read = copy(session, COPY_VIEW_PAGES, session->entry, (first + 1) << 16 | step))) {
			memcpy(session->file + first * PAGE, session->answer.bytes, step * PAGE);
		}
	}
	for (const char *item = ahead; item < ahead + count * (8 + PAGE); item += 8 + PAGE) {
		memcpy(session->file + (ByteFlipLe64(*(const uint64_t *)item) - 1) * PAGE, item + 8, PAGE);
	}
	free(ahead);
	return is_read;
}

/* Queues the pages that the write changes, and returns its row. */
static uint64_t put_write(struct page_client *session, unsigned id, uint64_t floor)
{
	sqlite3 *db;
	sqlite3_stmt *last;
	char sql[128];
	sqlite3_int64 size = (sqlite3_int64)session->size;
	uint8_t *file = memcpy(sqlite3_malloc64(session->size), session->file, session->size);
	/* A database in memory has no WAL. */
	file[18] = file[19] = 1;
	REQUIRE(sqlite3_open(":memory:", &db) == SQLITE_OK);
	REQUIRE(sqlite3_deserialize(db, "main", file, size, size, SQLITE_DESERIALIZE_FREEONCLOSE | SQLITE_DESERIALIZE_RESIZEABLE) ==
		SQLITE_OK);
	REQUIRE(sqlite3_prepare_v2(db, "SELECT n, id FROM log ORDER BY n DESC", -1, &last, NULL) == SQLITE_OK &&
		sqlite3_step(last) == SQLITE_ROW);
	uint64_t row = (uint64_t)sqlite3_column_int(last, 0);
	(session->has_seen_ahead ? judge_early_row : judge_row)(row, (uint64_t)sqlite3_column_int(last, 1), floor);
	sqlite3_finalize(last);
	snprintf(sql, sizeof sql, "INSERT INTO log (id, mark, filler) VALUES (%u, '" MARK "', zeroblob(%u))", id, id,
		 (unsigned)some_time(8000));
	REQUIRE(sqlite3_exec(db, sql, NULL, NULL, NULL) == SQLITE_OK);
	file = sqlite3_serialize(db, "main", &size, SQLITE_SERIALIZE_NOCOPY);
	file[18] = file[19] = 2;
	uint64_t changed[STEP], count = 0;
	for (size_t offset = 0; offset < (size_t)size; offset += PAGE) {
		if (offset >= session->size || memcmp(file + offset, session->file + offset, PAGE) != 0) {
			REQUIRE(count < STEP);
			changed[count++] = offset;
		}
	}
	struct line *line = &session->line;
	size_t start = line->size;
	put_request(line, DQLITE_REQUEST_EXEC_SQL, NEEDS_TRANSACTION, 0, PUT);
	/* The number of the parameters, and their types. */
	put_word(line, 4 | SQLITE_BLOB << 8 | SQLITE_INTEGER << 16 | SQLITE_INTEGER << 24 | (uint64_t)SQLITE_INTEGER << 32);
	put_word(line, count * (8 + PAGE));
	for (unsigned i = 0; i < count; i++) {
		put_word(line, changed[i] / PAGE + 1);
		memcpy(line->output + line->size, file + changed[i], PAGE);
		line->size += PAGE;
	}
	put_word(line, (uint64_t)size / PAGE);
	put_word(line, session->has_seen_ahead ? BASE_IS_AHEAD : session->entry);
	put_word(line, id);
	size_t end = line->size;
	line->size = start;
	put_header(line, (end - start) / 8 - 1, DQLITE_REQUEST_EXEC_SQL, NEEDS_TRANSACTION);
	line->size = end;
	sqlite3_close(db);
	return row + 1;
}

static enum outcome settle(struct page_client *session, unsigned id)
{
	for (bool is_answered = false; !is_answered;) {
		hang_up(session);
		is_answered = connect_session(session, false) && run(session, LONG_WAIT, "BEGIN IMMEDIATE") &&
			      copy(session, COPY_OUTCOME, id, session->entry);
	}
	REQUIRE(!IN(word_of(session, 0), OUTCOME_FORGOTTEN, OUTCOME_PENDING));
	count(SETTLED_COMMITS, 1);
	return word_of(session, 0) == OUTCOME_ABSENT ? NOT_APPLIED : APPLIED;
}

static enum outcome commit(struct page_client *session, unsigned id, bool had_lock)
{
	put_request(&session->line, DQLITE_REQUEST_EXEC_SQL, COMMITS_BATCH, 0, "COMMIT");
	send_commit(id);
	if (one_in(5)) {
		flush(&session->line);
		rest(some_time(5 * MILLISECOND));
		return settle(session, id);
	}
	if (!succeeds(session, had_lock ? 0 : SQLITE_BUSY_SNAPSHOT)) {
		count(OLD_BASES, session->answer.code == SQLITE_BUSY_SNAPSHOT);
		return NOT_APPLIED;
	}
	return succeeds(session, 0) ? APPLIED : settle(session, id);
}

void write_pages(bool is_early)
{
	struct page_client *session = malloc(sizeof *session);
	uint64_t floor = newest_row;
	bool locks_first = one_in(2);
	session->file = NULL;
	/* Without the lock, only the node's check of the base keeps it from undoing the commits of others. */
	if (connect_session(session, is_early) && (!locks_first || run(session, LONG_WAIT, "BEGIN IMMEDIATE")) && read_file(session) &&
	    (locks_first || run(session, LONG_WAIT, "BEGIN IMMEDIATE"))) {
		unsigned id = begin_write();
		uint64_t row = put_write(session, id, floor);
		enum outcome outcome = commit(session, id, locks_first);
		if (outcome == APPLIED) {
			judge_row(row, id, floor + 1);
			count(PAGE_COMMITS, 1);
		}
		end_write(id, outcome);
	}
	hang_up(session);
	free(session->file);
	free(session);
}
