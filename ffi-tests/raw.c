/* Results as the server sent them, and batches that stop at their first error. */
#include "test.h"

static void rows_are_the_servers_bytes(quorate_pool *pool)
{
    quorate_rows *rows = NULL;
    quorate_raw_column column;
    quorate_command_tag tag;
    quorate_value values[6];
    uint8_t bytes[64];
    quorate_value_buffer buffer = {values, bytes, 4, 0, 0};
    size_t count;
    bool done;

    OK(quorate_pool_query(pool, TEXT("SELECT id, name, CAST(NULL AS TEXT) FROM c_raw ORDER BY id"), NULL, 0, DEFAULT, &rows, &error));
    if (is_dqlite()) {
        EXPECT(UNSUPPORTED, quorate_rows_raw_column(rows, 0, &column, &error));
        EXPECT(UNSUPPORTED, quorate_rows_fetch_raw(rows, 2, &buffer, &count, &done, &error));
        EXPECT(UNSUPPORTED, quorate_rows_command_tag(rows, &tag, &error));
        quorate_rows_free(rows);
        return;
    }
    OK(quorate_rows_raw_column(rows, 0, &column, &error));
    CHECK(column.type_number == 23 && column.type_size == 4 && column.table_column == 1 && column.table_number != 0 && column.is_binary);
    OK(quorate_rows_raw_column(rows, 1, &column, &error));
    CHECK(column.type_number == 25 && column.type_modifier == -1 && !column.is_binary);
    EXPECT(CONVERSION, quorate_rows_raw_column(rows, 3, &column, &error));

    EXPECT(BUFFER_TOO_SMALL, quorate_rows_fetch_raw(rows, 2, &buffer, &count, &done, &error));
    OK(quorate_rows_command_tag(rows, &tag, &error));
    CHECK(tag.text[0] == 0);
    /* There is room for one row. */
    buffer.bytes_capacity = buffer.bytes_needed;
    OK(quorate_rows_fetch_raw(rows, 2, &buffer, &count, &done, &error));
    CHECK(count == 1 && !done && values[2].kind == QUORATE_TYPE_NULL);
    CHECK(values[0].data.bytes.length == 4 && memcmp(values[0].data.bytes.pointer, "\0\0\0\1", 4) == 0);
    CHECK(values[1].data.bytes.length == 1 && values[1].data.bytes.pointer[0] == 'a');
    OK(quorate_rows_fetch_raw(rows, 2, &buffer, &count, &done, &error));
    CHECK(count == 1 && done && values[1].kind == QUORATE_TYPE_BLOB && values[1].data.bytes.length == 0);
    OK(quorate_rows_command_tag(rows, &tag, &error));
    CHECK(strcmp(tag.text, "SELECT 2") == 0);
    quorate_rows_free(rows);

    OK(quorate_pool_query(pool, TEXT("SELECT id FROM c_raw"), NULL, 0, DEFAULT, &rows, &error));
    OK(quorate_rows_set_aside(rows, DEFAULT, &error));
    EXPECT(MISUSE, quorate_rows_fetch_raw(rows, 2, &buffer, &count, &done, &error));
    quorate_rows_free(rows);
}

static void the_caller_chooses_the_formats(void)
{
    /* An interval, whose binary form the library does not know. */
    const uint32_t types[] = {1186};
    quorate_config *config = NULL;
    quorate_pool *pool = NULL;
    quorate_rows *rows = NULL;
    quorate_raw_column column;

    OK(quorate_config_new(TEXT(url()), &config, &error));
    if (is_dqlite()) {
        EXPECT(UNSUPPORTED, quorate_config_set_binary_types(config, types, 1, &error));
    } else {
        OK(quorate_config_set_binary_types(config, types, 1, &error));
        OK(quorate_pool_open_config(config, &pool, &error));
        OK(quorate_pool_query(pool, TEXT("SELECT 1, INTERVAL '1 day'"), NULL, 0, DEFAULT, &rows, &error));
        for (size_t i = 0; i < 2; i++) {
            OK(quorate_rows_raw_column(rows, i, &column, &error));
            CHECK(column.is_binary == (i == 1));
        }
    }
    quorate_rows_free(rows);
    quorate_pool_free(pool);
    quorate_config_free(config);
}

static void a_connection_has_the_last_command_tag(quorate_pool *pool)
{
    quorate_connection *connection = NULL;
    quorate_command_tag tag;

    OK(quorate_pool_acquire(pool, DEFAULT, &connection, &error));
    OK(quorate_connection_exec(connection, TEXT("DELETE FROM c_raw WHERE id = 9; UPDATE c_raw SET id = id"), NULL, 0, DEFAULT, NULL, &error));
    if (is_dqlite()) {
        EXPECT(UNSUPPORTED, quorate_connection_command_tag(connection, &tag, &error));
    } else {
        OK(quorate_connection_command_tag(connection, &tag, &error));
        CHECK(strcmp(tag.text, "UPDATE 2") == 0);
    }
    quorate_connection_free(connection);
}

static void a_batch_stops_at_its_first_error(quorate_pool *pool)
{
    quorate_batch *batch = NULL;
    quorate_results *results = NULL;
    const int64_t ids[] = {3, 1, 4};

    OK(quorate_batch_new(&batch, &error));
    OK(quorate_batch_stop_at_error(batch, &error));
    for (size_t i = 0; i < 3; i++) {
        quorate_value id = quorate_make_int64(ids[i]);
        OK(quorate_batch_queue(batch, TEXT("INSERT INTO c_raw (id) VALUES (?)"), &id, 1, &error));
    }
    OK(quorate_batch_queue(batch, TEXT(""), NULL, 0, &error));
    if (is_dqlite()) {
        EXPECT(UNSUPPORTED, quorate_pool_send_batch(pool, batch, DEFAULT, &results, &error));
    } else {
        OK(quorate_pool_send_batch(pool, batch, DEFAULT, &results, &error));
        OK(quorate_results_exec(results, NULL, &error));
        EXPECT(CONSTRAINT, quorate_results_exec(results, NULL, &error));
        EXPECT(DATABASE, quorate_results_exec(results, NULL, &error));
        OK(quorate_results_close(results, &error));
    }
    quorate_results_free(results);
    quorate_batch_free(batch);
    CHECK(one_int64(pool, "SELECT count(*) FROM c_raw") == 2);
}

int main(void)
{
    quorate_pool *pool = open_pool();
    exec_sql(pool, "DROP TABLE IF EXISTS c_raw");
    exec_sql(pool, "CREATE TABLE c_raw (id INTEGER PRIMARY KEY, name TEXT)");
    exec_sql(pool, "INSERT INTO c_raw VALUES (1, 'a'), (2, '')");
    rows_are_the_servers_bytes(pool);
    the_caller_chooses_the_formats();
    a_connection_has_the_last_command_tag(pool);
    a_batch_stops_at_its_first_error(pool);
    quorate_pool_free(pool);
    return 0;
}
