/* Rows that are read in every way, and rows that have ended. */
#ifndef RANDOM_ROWS_H
#define RANDOM_ROWS_H

#include "statements.h"

struct rows {
    quorate_rows *handle;
    struct line *line;
    unsigned id;
    int length, passed;
    /* Whether the row `passed` can be read. */
    bool current;
    /* Whether that row may still be there, because a call that should have moved on has failed. */
    bool perhaps;
    /* Whether an Arrow stream has the rows. */
    bool streamed;
    /* The statuses that a reading call may return, because of the bounds of the query. */
    statuses later;
};

enum { ROWS = 4 };
static _Thread_local struct rows readers[ROWS];

static void free_rows(struct rows *rows)
{
    if (!rows->handle) return;
    struct line *line = rows->line;
    if (rows->id == line->rows) read_past(line);
    FREE(quorate_rows_free, rows->handle);
    if (rows->id == line->rows) line->rows = 0;
    leave(line);
}

/* Returns a place for rows, after freeing its old ones. */
static struct rows *room_for_rows(void)
{
    struct rows *rows = &readers[below(ROWS)];
    free_rows(rows);
    return rows;
}

/* Records rows that a call has returned. Their handle already counts as a user of the connection. */
static void start_rows(struct rows *rows, quorate_rows *handle, struct line *line, int length)
{
    line->rows = new_id(line);
    line->unsure = false;
    line->bounded = all.late || all.cancelled;
    *rows =
        (struct rows){.handle = handle, .line = line, .id = line->rows, .length = length, .later = all.late | all.cancelled};
}

/* Returns whether the rows can be read on, and allows the statuses that this may cause. */
static enum state reading(const struct rows *rows)
{
    if (rows->streamed) return must(S(MISUSE) | S(CLOSED)), ENDED;
    may(rows->later);
    my.limit = 30;
    return on(rows->line, rows->id, rows->line->rows);
}

/* Records a reading call, and returns whether it succeeded. A failed one ends the rows. */
static bool went(struct rows *rows, quorate_status status)
{
    const statuses stays = S(OK) | S(MISUSE) | S(CLOSED) | S(CONVERSION) | S(BUFFER_TOO_SMALL);
    if (ONE(status) & stays) return status == QUORATE_STATUS_OK;
    rows->length = rows->passed;
    doubt(rows->line);
    if (rows->line->transaction) rows->line->refuses = true;
    return false;
}

static void next_row(struct rows *rows)
{
    bool more = true;
    reading(rows);
    if (!went(rows, TRY(quorate_rows_next, rows->handle, &more))) {
        DEMAND(!more, "an output was not cleared");
        rows->perhaps |= rows->current;
        rows->current = false;
        return;
    }
    DEMAND(more == (rows->passed < rows->length), "row %d of %d", rows->passed + 1, rows->length);
    rows->current = more;
    rows->perhaps = false;
    rows->passed += more;
}

static void look_at_columns(struct rows *rows)
{
    static const char *const names[] = {"number", "name", "half"};
    size_t length = 7, index = 7, column = below(4);
    int64_t detail = 7;
    quorate_type type = QUORATE_TYPE_JSON;
    quorate_result result = {7, 7};
    size_t columns = ASK(quorate_rows_columns, rows->handle);
    DEMAND(columns == 3 || columns == 0, "there are %zu columns", columns);
    const char *name = ASK(quorate_rows_column_name, rows->handle, column, one_in(2) ? &length : NULL);
    DEMAND(column < columns ? strcmp(name, names[column]) == 0 : name == NULL, "column %zu is called %s", column, name);
    name = ASK(quorate_rows_column_declared_type, rows->handle, column, &length);
    DEMAND(name ? strlen(name) == length : length == 0, "a declared type has a wrong length");
    name = ASK(quorate_rows_column_type_name, rows->handle, column, &length);
    DEMAND(name ? strlen(name) == length : length == 0, "the name of a type has a wrong length");
    if (column >= columns) must(S(CONVERSION));
    TRY(quorate_rows_column_type, rows->handle, column, &type);
    int32_t what = (int32_t)below(5);
    if (column >= columns) must(S(CONVERSION));
    if (what == 4) must(S(MISUSE));
    TRY(quorate_rows_column_detail, rows->handle, column, what, &detail);
    if (columns == 0 || column == 3) must(S(CONVERSION));
    bool found = WORKS(quorate_rows_column_index, rows->handle,
                       TEXT(column == 3   ? "nothing"
                            : column == 1 ? "NAME"
                                          : names[column]),
                       &index);
    DEMAND(index == (found ? column : 0), "column %zu is number %zu", column, index);
    CHECK(WORKS(quorate_rows_result, rows->handle, &result));
    DEMAND(columns == 0 || (result.last_insert_id == 0 && result.rows_affected == 0), "a query has changed rows");
}

/* Reads one column in one way. */
static void read_column(struct rows *rows)
{
    size_t column = below(4), length = 7;
    int64_t n = rows->passed, integer = 7;
    const char *text = "";
    bool truth = true, null = n % 3 == 0, is_text = column == 1 && !null;
    double real = 7;
    uint8_t uuid[16];
    quorate_timestamp time;
    quorate_type type = QUORATE_TYPE_JSON;
    quorate_value value;
    reading(rows);
    if (!rows->current) must(S(MISUSE));
    if (rows->perhaps) may(S(OK));
    if (column == 3) must(S(CONVERSION));
    switch (below(14)) {
    case 0:
        if (column != 0) must(S(CONVERSION));
        if (WORKS(quorate_rows_get_int64, rows->handle, column, &integer))
            DEMAND(integer == n, "%lld, not %lld", (long long)integer, (long long)n);
        else DEMAND(integer == 0, "an output was not cleared");
        break;
    case 1:
        if (column == 1) must(S(CONVERSION));
        if (WORKS(quorate_rows_get_double, rows->handle, column, &real))
            DEMAND(real == (column ? (double)n / 2 : (double)n), "%f", real);
        break;
    case 2:
        if (!is_text) must(S(CONVERSION));
        if (WORKS(quorate_rows_get_text, rows->handle, column, &text, &length))
            DEMAND(length > 4 && memcmp(text, "row ", 4) == 0, "another text");
        else DEMAND(text == NULL && length == 0, "an output was not cleared");
        break;
    case 3:
        if (!is_text) must(S(CONVERSION));
        if (WORKS(quorate_rows_get_blob, rows->handle, column, &text, &length))
            DEMAND(length > 4 && memcmp(text, "row ", 4) == 0, "other bytes");
        break;
    case 4:
        if (column != 0 || n > 1) must(S(CONVERSION));
        if (WORKS(quorate_rows_get_bool, rows->handle, column, &truth)) DEMAND(truth, "1 is false");
        break;
    case 5:
        if (WORKS(quorate_rows_is_null, rows->handle, column, &truth))
            DEMAND(truth == (column == 1 && null), "NULL is %d", truth);
        break;
    case 6:
        if (WORKS(quorate_rows_get_type, rows->handle, column, &type)) {
            DEMAND(type == (column == 0   ? QUORATE_TYPE_INT64
                            : column == 2 ? QUORATE_TYPE_DOUBLE
                            : null        ? QUORATE_TYPE_NULL
                                          : QUORATE_TYPE_TEXT),
                   "column %zu has type %d", column, (int)type);
        }
        break;
    case 7:
        if (WORKS(quorate_rows_get_type_name, rows->handle, column, &text, &length))
            DEMAND(strlen(text) == length && length > 0, "no name");
        break;
    case 8:
        if (WORKS(quorate_rows_get_value, rows->handle, column, &value)) {
            DEMAND(value.name == NULL && (column != 0 || value.data.integer == n), "another value");
        }
        break;
    case 9:
        must(S(CONVERSION));
        TRY(quorate_rows_get_timestamp, rows->handle, column, &time);
        break;
    case 10:
        must(S(CONVERSION));
        TRY(quorate_rows_get_date, rows->handle, column, &integer);
        break;
    case 11:
        must(S(CONVERSION));
        TRY(quorate_rows_get_uuid, rows->handle, column, uuid);
        break;
    case 12:
        may(S(CONVERSION));
        TRY(quorate_rows_get_decimal, rows->handle, column, &text, &length);
        break;
    default: may(S(CONVERSION)); TRY(quorate_rows_get_json, rows->handle, column, &text, &length);
    }
}

/* Records a call that reads up to `max` rows: `count` arrived, and `done` says that they were the last. If
 * `max` is 0, the current row stays. */
static void took(struct rows *rows, size_t max, size_t count, bool done)
{
    if (max > 0) rows->current = rows->perhaps = false;
    rows->passed += (int)count;
    DEMAND(rows->passed <= rows->length, "%d rows, of %d", rows->passed, rows->length);
    DEMAND(!done || rows->passed == rows->length, "done after %d rows of %d", rows->passed, rows->length);
}

enum { BULK = 40, ROOM = 200 };

static void fetch_columns(struct rows *rows)
{
    int64_t numbers[BULK];
    double halves[BULK];
    size_t offsets[BULK + 1], count = 7, max = below(BULK + 1);
    uint8_t bytes[ROOM], valid[(BULK + 7) / 8];
    bool done = true;
    quorate_column columns[3] = {
        {.kind = one_in(20) ? QUORATE_TYPE_UUID : QUORATE_TYPE_INT64, .values = numbers},
        {.kind = QUORATE_TYPE_TEXT, .offsets = offsets, .bytes = bytes, .bytes_capacity = below(ROOM + 1), .validity = valid},
        {.kind = one_in(2) ? QUORATE_TYPE_DOUBLE : QUORATE_TYPE_NULL, .values = halves},
    };
    size_t len = one_in(20) ? below(3) : 3;
    if (ASK(quorate_rows_columns, rows->handle) != len) must(S(MISUSE));
    reading(rows);
    if (columns[0].kind == QUORATE_TYPE_UUID) may(S(MISUSE) | S(CONVERSION) | S(NULL_POINTER));
    if (columns[1].bytes_capacity < 10) may(S(BUFFER_TOO_SMALL));
    quorate_status status = TRY(quorate_rows_fetch_columns, rows->handle, max, columns, len, &count, &done);
    if (!went(rows, status)) {
        DEMAND(count == 0 && !done, "an output was not cleared");
        rows->perhaps |= rows->current;
        rows->current = false;
        return;
    }
    DEMAND(count <= max, "%zu rows, where %zu were asked for", count, max);
    for (size_t i = 0; i < count && len == 3; i++) {
        int64_t n = rows->passed + 1 + (int64_t)i;
        const quorate_value row[3] = {
            quorate_make_int64(numbers[i]),
            valid[i / 8] >> (i % 8) & 1 ? quorate_make_text((char *)bytes + offsets[i], offsets[i + 1] - offsets[i])
                                        : quorate_make_null(),
            quorate_make_double(columns[2].kind == QUORATE_TYPE_DOUBLE ? halves[i] : (double)n / 2),
        };
        look_at_row(row, n);
    }
    took(rows, max, count, done);
}

static void fetch_values(struct rows *rows)
{
    quorate_value values[BULK * 3];
    uint8_t bytes[ROOM];
    quorate_value_buffer buffer = {.values = values, .bytes = bytes, .bytes_capacity = below(ROOM + 1)};
    size_t count = 7, max = below(BULK + 1);
    bool done = true;
    reading(rows);
    if (buffer.bytes_capacity < 10) may(S(BUFFER_TOO_SMALL));
    quorate_status status = TRY(quorate_rows_fetch_values, rows->handle, max, &buffer, &count, &done);
    if (!went(rows, status)) {
        rows->perhaps |= rows->current;
        rows->current = false;
        return;
    }
    DEMAND(count <= max && buffer.bytes_used <= buffer.bytes_capacity, "%zu rows, where %zu were asked for", count, max);
    for (size_t i = 0; i < count; i++) look_at_row(values + i * 3, rows->passed + 1 + (int64_t)i);
    took(rows, max, count, done);
}

static void fetch_pickle(struct rows *rows)
{
    uint8_t buffer[512];
    size_t size = one_in(10) ? below(256) : 512;
    reading(rows);
    if (size < 256) must(S(MISUSE));
    quorate_status status = TRY(quorate_rows_fetch_pickle, rows->handle, 1, buffer, size);
    if (size < 256) return;
    if (!went(rows, status)) {
        rows->perhaps |= rows->current;
        rows->current = false;
        return;
    }
    DEMAND(buffer[0] == 0x80 && buffer[1] == 4, "this is no pickle");
    took(rows, 1, rows->passed < rows->length, false);
}

/* Gives the rows to a stream, and reads some of its batches, or all. */
static void export_arrow(struct rows *rows)
{
    struct ArrowArrayStream here, *stream = &here;
    struct ArrowSchema schema;
    struct ArrowArray array;
    const int32_t types[3] = {one_in(4) ? 55 : QUORATE_TYPE_INT64, QUORATE_TYPE_TEXT, QUORATE_TYPE_NULL};
    size_t len = one_in(2) ? 3 : 0, columns = ASK(quorate_rows_columns, rows->handle);
    bool all_of_them = one_in(2);
    if (rows->id == rows->line->rows) read_past(rows->line);
    if (len != 0 && (types[0] == 55 || columns != len)) must(S(MISUSE));
    reading(rows);
    bool given = WORKS(quorate_rows_export_arrow, rows->handle, below(30), len ? types : NULL, len, stream);
    DEMAND(given == (stream->release != NULL), "a stream that is none");
    if (given) {
        int left = rows->length - rows->passed;
        bool ready = stream->get_schema(stream, &schema) == 0;
        /* The bounds of the query may end the reading. */
        DEMAND(ready || rows->later || rows->line->may_be_gone || rows->line->unsure, "no schema: %s",
               stream->get_last_error(stream));
        if (ready) {
            DEMAND(schema.n_children == (int64_t)columns, "%d columns", (int)schema.n_children);
            schema.release(&schema);
        }
        for (bool more = ready; more && (all_of_them || !one_in(3));) {
            more = stream->get_next(stream, &array) == 0 && array.release;
            if (!more) continue;
            left -= (int)array.length;
            array.release(&array);
        }
        DEMAND(left >= 0, "%d rows too many", -left);
        rows->streamed = true;
        if (rows->id == rows->line->rows) rows->line->rows = 0;
        here.release(&here);
    }
}

static void close_rows(struct rows *rows)
{
    if (rows->id == rows->line->rows) read_past(rows->line);
    reading(rows);
    went(rows, TRY(quorate_rows_close, rows->handle));
    rows->length = rows->passed;
    rows->current = false;
}

/* Does something with some rows, if there are any. */
static void read_rows(void)
{
    struct rows *rows = &readers[below(ROWS)];
    if (!rows->handle) return;
    switch (below(16)) {
    case 0: fetch_columns(rows); break;
    case 1: fetch_values(rows); break;
    case 2: fetch_pickle(rows); break;
    case 3: export_arrow(rows); break;
    case 4: close_rows(rows); break;
    case 5: free_rows(rows); break;
    case 6: look_at_columns(rows); break;
    case 7:
    case 8:
    case 9: next_row(rows); break;
    default: read_column(rows);
    }
}

#endif
