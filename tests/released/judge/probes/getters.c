/* Reads the first value of queries with each getter: getters URL [KEY QUERY]... */
#include <quorate.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define DEFAULTS QUORATE_TIMEOUT_DEFAULT, NULL
#define TELL(name, call, ...)                                                                                                              \
	do {                                                                                                                               \
		quorate_status status = (call);                                                                                            \
		printf("%s %s\t", name, key);                                                                                              \
		(void)(status == QUORATE_STATUS_OK ? printf(__VA_ARGS__) : printf("error %d", (int)status));                               \
		putchar('\n');                                                                                                             \
	} while (0)

static quorate_error *error;

static void check(quorate_status status)
{
	if (status != QUORATE_STATUS_OK) {
		fprintf(stderr, "%s\n", quorate_error_text(error, NULL));
		exit(1);
	}
}

static quorate_rows *run(quorate_connection *connection, const char *query)
{
	quorate_rows *rows;
	check(quorate_connection_query(connection, query, strlen(query), NULL, 0, DEFAULTS, &rows, &error));
	return rows;
}

static void get_each(const char *key, quorate_rows *rows)
{
	bool truth;
	int64_t integer;
	double real;
	const char *text;
	size_t len;
	quorate_timestamp time;
	check(quorate_rows_next(rows, &truth, &error));
	TELL("type", quorate_rows_get_type_name(rows, 0, &text, &len, NULL), "%s", text);
	TELL("bool", quorate_rows_get_bool(rows, 0, &truth, NULL), "%d", truth);
	TELL("int64", quorate_rows_get_int64(rows, 0, &integer, NULL), "%lld", (long long)integer);
	TELL("double", quorate_rows_get_double(rows, 0, &real, NULL), "%.17g", real);
	TELL("text", quorate_rows_get_text(rows, 0, &text, &len, NULL), "'%.*s'", (int)len, text);
	TELL("timestamp", quorate_rows_get_timestamp(rows, 0, &time, NULL), "%lld", (long long)time.seconds);
	quorate_rows_free(rows);
}

static void fetch_column(const char *key, quorate_rows *rows, quorate_type kind)
{
	int64_t value = 0;
	uint8_t validity;
	size_t count;
	bool is_done, is_time = kind == QUORATE_TYPE_TIMESTAMP;
	quorate_column column = { .kind = (int32_t)kind, .values = &value, .validity = is_time ? &validity : NULL };
	TELL(is_time ? "timestamps" : "bools", quorate_rows_fetch_columns(rows, 1, &column, 1, &count, &is_done, NULL), "%lld",
	     (long long)value);
	quorate_rows_free(rows);
}

static void fetch_value(const char *key, quorate_rows *rows)
{
	quorate_value value;
	uint8_t bytes[64];
	size_t count;
	bool is_done;
	quorate_value_buffer buffer = { .values = &value, .bytes = bytes, .bytes_capacity = sizeof bytes };
	TELL("like-go-0.3", quorate_rows_fetch_values(rows, 1, &buffer, &count, &is_done, NULL), "kind %d", (int)value.kind);
	quorate_rows_free(rows);
}

int main(int count, char **words)
{
	quorate_pool *pool;
	quorate_connection *connection, *like_go;
	check(quorate_pool_open(words[1], strlen(words[1]), &pool, &error));
	check(quorate_pool_acquire(pool, DEFAULTS, &connection, &error));
	check(quorate_pool_acquire(pool, DEFAULTS, &like_go, &error));
	check(quorate_connection_refuse_listen(like_go, &error));
	for (int at = 2; at + 1 < count; at += 2) {
		get_each(words[at], run(connection, words[at + 1]));
		fetch_column(words[at], run(connection, words[at + 1]), QUORATE_TYPE_BOOL);
		fetch_column(words[at], run(connection, words[at + 1]), QUORATE_TYPE_TIMESTAMP);
		fetch_value(words[at], run(like_go, words[at + 1]));
	}
	quorate_connection_free(like_go);
	quorate_connection_free(connection);
	quorate_pool_free(pool);
	return 0;
}
