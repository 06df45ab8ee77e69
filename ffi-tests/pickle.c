/* Rows and parameters as pickles: the exact bytes, rows that arrive in parts or do not fit, rows that are read again,
 * and malformed parameters. The tests in Python cover what Python reads from the pickles. */
#include "../bindings/go/internal/capi/private.h"
#include "test.h"

enum { SIZE = 4096 };
static quorate_connection *connection;
static quorate_cursor *unread;
static uint8_t buffer[SIZE];

/* Runs a statement, and leaves its first rows in `buffer`. Returns whether others remain. */
static bool query(const char *sql, size_t max_rows)
{
    memset(buffer, 0, sizeof buffer);
    quorate_cursor_free(unread);
    quorate_pickled_query asked = {.size = sizeof asked, .sql = sql, .sql_len = strlen(sql), .timeout_ms = -1,
                                   .max_rows = max_rows, .buffer = buffer, .buffer_len = SIZE};
    OK(quorate_session_query(connection, &asked, QUORATE_BEGIN_NEVER, &unread, &error));
    return unread != NULL;
}

static void fetch(quorate_rows *rows, size_t max_rows, size_t size)
{
    memset(buffer, 0, sizeof buffer);
    OK(quorate_rows_fetch_pickle(rows, max_rows, buffer, size, &error));
}

/* Runs a statement, and returns all its rows. */
static quorate_rows *rows_of(const char *sql)
{
    quorate_rows *rows = NULL;
    OK(quorate_connection_query(connection, sql, strlen(sql), NULL, 0, DEFAULT, &rows, &error));
    return rows;
}

/* Runs a statement, and leaves the pickle of all its rows in `buffer`. */
static void pickled(const char *sql)
{
    quorate_rows *rows = rows_of(sql);
    fetch(rows, 10, SIZE);
    quorate_rows_free(rows);
}

/* Returns the place of some bytes in `buffer`, or NULL if they are not there. */
static const uint8_t *find(const void *bytes, size_t length)
{
    return memmem(buffer, sizeof buffer, bytes, length);
}

#define HAS(text) (find(text, sizeof text - 1) != NULL)

static void bytes(void)
{
    /* ([("a", type, number)] as bytes, [(1, None, 1.5)], True, 0, 0, 0) */
    static const uint8_t after[] = "](K\1NG\x3f\xf8\0\0\0\0\0\0\x87" "e\x88K\0K\0K\0t.";
    pickled("SELECT 1 AS a, NULL AS b, CAST(1.5 AS DOUBLE PRECISION) AS c");
    CHECK(memcmp(buffer, "\x80\4(B", 4) == 0);
    size_t length = buffer[4];
    CHECK(memcmp(buffer + 8, "\x80\4](\x8c\1a", 7) == 0 && memcmp(buffer + 8 + length - 2, "e.", 2) == 0);
    CHECK(memcmp(buffer + 8 + length, after, sizeof after - 1) == 0);
    CHECK(HAS(EITHER("\x8c\1aK\0K\0\x87", "\x8c\1aK\2K\x17\x87")));

    /* A statement without rows reports what it has changed. */
    OK(quorate_connection_exec(connection, TEXT("CREATE TABLE pickled (id BIGINT PRIMARY KEY, name TEXT)"), NULL, 0, DEFAULT,
                               NULL, &error));
    pickled("INSERT INTO pickled VALUES (1, 'a'), (2, 'b')");
    CHECK(HAS("](e\x88K\0K\2K"));
    quorate_pickled_query asked = {.size = sizeof asked, .sql = "DELETE FROM pickled", .sql_len = QUORATE_NUL_TERMINATED,
                                   .timeout_ms = -1, .max_rows = 10, .buffer = buffer, .buffer_len = 255};
    EXPECT(MISUSE, quorate_session_query(connection, &asked, QUORATE_BEGIN_NEVER, &unread, &error));
    asked.size = 8, asked.buffer_len = SIZE;
    EXPECT(MISUSE, quorate_session_query(connection, &asked, QUORATE_BEGIN_NEVER, &unread, &error));
    pickled("DELETE FROM pickled");
    CHECK(HAS("](e\x88K\0K\2K"));
}

#define THREE "SELECT 'one' UNION ALL SELECT 'two' UNION ALL SELECT 'three'"

static void parts(void)
{
    quorate_rows *rows = rows_of(THREE), *again = NULL;
    fetch(rows, 1, SIZE);
    CHECK(HAS("](\x8c\3one\x85" "e\x89"));
    fetch(rows, 1, SIZE);
    CHECK(HAS("](\x8c\3two\x85" "e\x89"));
    EXPECT(MISUSE, quorate_connection_rows_again(connection, &again, &error));
    fetch(rows, 5, SIZE);
    CHECK(HAS("](\x8c\5three\x85" "e\x88"));
    quorate_rows_free(rows);

    /* A row that does not fit reports the room that it needs, and is kept. */
    char sql[600];
    snprintf(sql, sizeof sql, "SELECT '%0500d'", 7);
    rows = rows_of(sql);
    fetch(rows, 10, 256);
    CHECK(HAS("](e\x89M"));
    const uint8_t *needed = find("](e\x89M", 5) + 5;
    fetch(rows, 10, needed[0] + 256u * needed[1]);
    CHECK(HAS("0007\x85" "e\x88"));
    quorate_rows_free(rows);
}

/* Reads the rows of a query again, whether or not all of them came with it. */
static void again(void)
{
    static const char *const texts[] = {"one", "two", "three"};
    for (size_t max_rows = 0; max_rows < 5; max_rows++) {
        quorate_rows *rows = NULL;
        CHECK(query(THREE, max_rows) == (max_rows < 3));
        OK(quorate_connection_rows_again(connection, &rows, &error));
        for (size_t i = 0; i < 4; i++) {
            bool more;
            OK(quorate_rows_next(rows, &more, &error));
            CHECK(more == (i < 3));
            const char *text;
            size_t length;
            if (!more) continue;
            OK(quorate_rows_get_text(rows, 0, &text, &length, &error));
            CHECK(length == strlen(texts[i]) && memcmp(text, texts[i], length) == 0);
        }
        quorate_rows_free(rows);
    }
    quorate_rows *rows = NULL;
    EXPECT(MISUSE, quorate_connection_rows_again(connection, &rows, &error));
}

/* Rows that are read again in bulk leave no current row, like all rows that are read in bulk. */
static void again_in_bulk(void)
{
    quorate_value value;
    uint8_t bytes[8];
    quorate_value_buffer room = {.values = &value, .bytes = bytes, .bytes_capacity = sizeof bytes};
    quorate_rows *rows = NULL;
    size_t count;
    bool more;
    CHECK(!query(THREE, 5));
    OK(quorate_connection_rows_again(connection, &rows, &error));
    OK(quorate_rows_next(rows, &more, &error));
    OK(quorate_rows_fetch_values(rows, 1, &room, &count, &more, &error));
    CHECK(count == 1 && !more && value.data.bytes.length == 3 && memcmp(bytes, "two", 3) == 0);
    EXPECT(MISUSE, quorate_rows_get_value(rows, 0, &value, &error));
    OK(quorate_rows_next(rows, &more, &error));
    OK(quorate_rows_get_value(rows, 0, &value, &error));
    CHECK(more && value.data.bytes.length == 5);
    quorate_rows_free(rows);
}

/* Closed rows return no more, and can be read again only if all of them had arrived. */
static void again_after_close(void)
{
    for (size_t max_rows = 1; max_rows < 5; max_rows += 3) {
        quorate_rows *rows = NULL, *more_rows = NULL;
        bool more;
        query(THREE, max_rows);
        OK(quorate_connection_rows_again(connection, &rows, &error));
        OK(quorate_rows_next(rows, &more, &error));
        OK(quorate_rows_close(rows, &error));
        OK(quorate_rows_next(rows, &more, &error));
        CHECK(!more);
        quorate_status status = quorate_connection_rows_again(connection, &more_rows, NULL);
        /* On PostgreSQL, a session receives the rest at once. */
        CHECK(status == (max_rows == 1 && is_dqlite() ? QUORATE_STATUS_MISUSE : QUORATE_STATUS_OK));
        quorate_rows_free(more_rows);
        quorate_rows_free(rows);
    }
}

static quorate_many many;

static quorate_status write_sets(const char *pickle, size_t length)
{
    many = (quorate_many){0};
    return quorate_session_write(connection, TEXT("INSERT INTO pickled VALUES (?, ?)"), (const uint8_t *)pickle, length, NULL, &many,
                                 QUORATE_BEGIN_NEVER, DEFAULT, &error);
}

#define EXEC(want, pickle) EXPECT(want, write_sets(pickle, sizeof pickle - 1))

static void sets(void)
{
    /* [(1, "a"), (2, None)], and a pickle whose second tuple refers to the text of the first. */
    EXEC(OK, "\x80\4\x95\x12\0\0\0\0\0\0\0]\x94(K\1\x8c\1a\x94\x86\x94K\2N\x86\x94" "e.");
    CHECK(many.result.rows_affected == 2);
    EXEC(OK, "\x80\4]\x94(K\3\x8c\1b\x94\x86\x94K\4h\1\x86\x94" "e.");
    CHECK(many.result.rows_affected == 2);
    pickled("SELECT name FROM pickled WHERE id = 4");
    CHECK(HAS("](\x8c\1b\x85" "e"));
    EXEC(OK, "\x80\4].");
    CHECK(many.result.rows_affected == 0);
    EXEC(CONSTRAINT, "\x80\4](K\5N\x86K\1N\x86" "e.");
    EXEC(CONVERSION, "\x80\4](\x8a\x09\0\0\0\0\0\0\0\0\1N\x86" "e.");
    EXEC(CONVERSION, "\x80\4](K\6\x8c\3\xed\xa0\x80\x86" "e.");
    EXEC(MISUSE, "\x80\4](K\6\x85" "e.");
    EXEC(MISUSE, "\x80\4](K\6N\x86" "e");
    EXEC(MISUSE, "\x80\4](K\6h\1\x86" "e.");
    EXEC(MISUSE, "\x80\4K\6.");
    EXEC(MISUSE, "\x80\4](K\6\x8c\xff\x86" "e.");
    pickled("SELECT id FROM pickled WHERE id > 5");
    CHECK(HAS("](e\x88"));
    OK(quorate_connection_exec(connection, TEXT("DROP TABLE pickled"), NULL, 0, DEFAULT, NULL, &error));
}

/* The bytes before the parameters. The text is long, so that a statement which is cut short is still a large enough buffer. */
enum { LEAST_BUFFER = 256, HEAD = 10 + LEAST_BUFFER };

/* Runs the first `length` bytes of a statement with these parameters in marshal, from memory of exactly that size. */
static quorate_status run_marshal(const char *parameters, size_t size, size_t length)
{
    memcpy(buffer, "(\2\0\0\0u\0\1\0\0", HEAD - LEAST_BUFFER);
    snprintf((char *)buffer + HEAD - LEAST_BUFFER, LEAST_BUFFER + 1, "%*s", LEAST_BUFFER, "SELECT CAST(? AS BIGINT) AS n");
    memcpy(buffer + HEAD, parameters, size);
    quorate_pickled_query asked = {.size = sizeof asked, .timeout_ms = -1, .max_rows = 2, .buffer = malloc(length), .buffer_len = length};
    quorate_cursor *rest = NULL;
    CHECK(asked.buffer != NULL);
    memcpy(asked.buffer, buffer, length);
    quorate_status status = quorate_session_query(connection, &asked, QUORATE_BEGIN_NEVER, &rest, NULL);
    memset(buffer, 0, sizeof buffer);
    memcpy(buffer, asked.buffer, length);
    quorate_cursor_free(rest);
    free(asked.buffer);
    return status;
}

#define WITH(parameters) "(\2\0\0\0u\x18\0\0\0SELECT CAST(? AS BIGINT)" parameters
#define WHOLE(parameters) run_marshal(parameters, sizeof parameters - 1, HEAD + sizeof parameters - 1)
#define REFUSED(parameters) CHECK(WHOLE(parameters) == QUORATE_STATUS_MISUSE)

static void marshalled(void)
{
    /* -2**63 */
    static const char least[] = "(\1\0\0\0l\xfb\xff\xff\xff\0\0\0\0\0\0\0\0\x08\0";
    CHECK(WHOLE(least) == QUORATE_STATUS_OK && HAS(")\1l\xfb\xff\xff\xff\0\0\0\0\0\0\0\0\x08\0"));
    for (size_t length = LEAST_BUFFER; length < HEAD + sizeof least - 1; length++)
        CHECK(run_marshal(least, sizeof least - 1, length) == QUORATE_STATUS_MISUSE);
    /* 2**63, too many digits, half of a surrogate pair, a list, and too many items. */
    REFUSED("(\1\0\0\0l\5\0\0\0\0\0\0\0\0\0\0\0\x08\0");
    REFUSED("(\1\0\0\0l\0\0\0\x80");
    REFUSED("(\1\0\0\0u\3\0\0\0\xed\xa0\x80");
    REFUSED("[\1\0\0\0N");
    REFUSED("(\xff\xff\xff\xffN");
}

static void plain(void)
{
    static const char statement[] = WITH("(\1\0\0\0i\7\0\0\0");
    quorate_pickled_query asked = {.size = sizeof asked, .timeout_ms = -1, .max_rows = 2, .buffer = buffer, .buffer_len = SIZE};
    quorate_cursor *cursor = NULL;
    memcpy(buffer, statement, sizeof statement);
    CHECK(quorate_session_query_local(connection, &asked, &cursor, NULL) == QUORATE_STATUS_UNSUPPORTED);
    OK(quorate_session_query(connection, &asked, QUORATE_BEGIN_NEVER, &cursor, &error));
    CHECK(buffer[0] == ')' && HAS("[\1\0\0\0)\1i\7\0\0\0"));
    quorate_cursor_free(cursor);
    /* The result is no statement. */
    CHECK(quorate_session_query(connection, &asked, QUORATE_BEGIN_NEVER, &cursor, NULL) == QUORATE_STATUS_MISUSE);
}

static bool step(int32_t which)
{
    bool answer = false;
    OK(quorate_session_step(connection, which, QUORATE_BEGIN_DEFERRED, "", 0, DEFAULT, &answer, &error));
    return answer;
}

static void cursor_outlives_commit(void)
{
    quorate_pickled_query asked = {.size = sizeof asked, .timeout_ms = -1, .max_rows = 1, .buffer = buffer, .buffer_len = SIZE};
    asked.sql = "SELECT 1 UNION ALL SELECT 77", asked.sql_len = QUORATE_NUL_TERMINATED;
    quorate_cursor *cursor = NULL;
    quorate_session_state state;
    int64_t total = 0;
    CHECK(step(QUORATE_STEP_BEGIN_UNLESS_OPEN) && !step(QUORATE_STEP_BEGIN_UNLESS_OPEN));
    OK(quorate_session_query(connection, &asked, QUORATE_BEGIN_NEVER, &cursor, &error));
    OK(quorate_session_inspect(connection, &state, &error));
    CHECK(state.in_transaction && state.is_reading && !state.may_write && !quorate_cursor_counts(cursor, NULL, NULL));
    CHECK(step(QUORATE_STEP_COMMIT) && quorate_cursor_counts(cursor, &total, NULL) && total == 2);
    OK(quorate_cursor_fetch(connection, cursor, 9, buffer, SIZE, DEFAULT, &error));
    CHECK(HAS("KM\x85"));
    OK(quorate_cursor_close(connection, cursor, DEFAULT, &error));
    quorate_cursor_free(cursor);
    CHECK(quorate_cancel_complete(NULL, NULL, 0, NULL) == QUORATE_STATUS_NULL_POINTER);
}

int main(void)
{
    quorate_pool *pool = open_pool();
    OK(quorate_pool_acquire(pool, DEFAULT, &connection, &error));
    bytes();
    parts();
    again();
    again_in_bulk();
    again_after_close();
    sets();
    marshalled();
    plain();
    cursor_outlives_commit();
    quorate_cursor_free(unread);
    quorate_connection_free(connection);
    quorate_pool_free(pool);
    return 0;
}
