/* The runner in C. ../protocol.py describes what it reads and prints. */
#define _GNU_SOURCE
#include <inttypes.h>
#include <pthread.h>
#include <quorate.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define IS(word, literal) (strcmp((word), (literal)) == 0)
#define OK QUORATE_STATUS_OK
#define DEFAULTS QUORATE_TIMEOUT_DEFAULT, NULL
#define MAX_VALUES 16
#define BATCH_ROWS 256

/* Where statements run: in the transaction, or else on the connection, or else on the pool. */
typedef struct {
    const quorate_transaction *transaction;
    const quorate_connection *connection;
} scope;

typedef struct {
    const char *verb, *text;
    size_t text_len;
    int64_t timeout;
    quorate_cancel *cancel;
    /* The words that are not yet read. */
    char *rest;
    quorate_value values[MAX_VALUES];
    size_t count;
    char *long_text;
    FILE *reply;
} call;

/* Calls the function of this name that belongs to the scope. */
#define IN(on, function, ...)                                                        \
    ((on).transaction  ? quorate_transaction_##function((on).transaction, __VA_ARGS__) \
     : (on).connection ? quorate_connection_##function((on).connection, __VA_ARGS__)   \
                       : quorate_pool_##function(pool, __VA_ARGS__))
#define STATEMENT(c) (c)->text, (c)->text_len, (c)->values, (c)->count, (c)->timeout, (c)->cancel

static quorate_pool *pool;
static quorate_watch *watch;
static quorate_batch *batch;
static quorate_connection *occupied[16];
static size_t occupied_count;
/* The rows that `leave` keeps until the end of their scope. */
static quorate_rows *left_rows;
/* The token of the last error. */
static char token[64];
/* The outcomes of the rows in the last error. */
static struct {
    uint64_t first, last;
    quorate_row_outcome outcome;
} ranges[16];
static size_t range_count;

static bool serve(scope on, quorate_error **last);

static void require(bool truth)
{
    if (!truth) abort();
}

/* Decodes in place, and returns the length. */
static size_t unhex(char *text)
{
    size_t length = strlen(text) / 2;
    for (size_t i = 0; i < length; i++) text[i] = (char)strtol((char[]){text[2 * i], text[2 * i + 1], 0}, NULL, 16);
    text[length] = 0;
    return length;
}

static void print_hex(FILE *reply, const char *before, const void *bytes, size_t length)
{
    fputs(before, reply);
    for (size_t i = 0; i < length; i++) fprintf(reply, "%02x", ((const uint8_t *)bytes)[i]);
}

static quorate_value decode(call *c, char *data)
{
    const char *type = strsep(&data, ":");
    if (IS(type, "null")) return quorate_make_null();
    if (IS(type, "bool")) return quorate_make_bool(IS(data, "1"));
    if (IS(type, "int64")) return quorate_make_int64(atoll(data));
    if (IS(type, "double")) return quorate_make_double(strtod(data, NULL));
    if (IS(type, "date")) return quorate_make_date(atoll(data));
    if (IS(type, "timestamp")) {
        quorate_timestamp time;
        require(sscanf(data, "%" SCNd64 ",%" SCNu32 ",%" SCNd32, &time.seconds, &time.nanoseconds, &time.utc_offset) == 3);
        return quorate_make_timestamp(time);
    }
    if (IS(type, "long")) {
        size_t length = (size_t)atoll(data);
        require(!c->long_text && (c->long_text = malloc(length)));
        return quorate_make_text(memset(c->long_text, 'x', length), length);
    }
    size_t length = unhex(data);
    if (IS(type, "text")) return quorate_make_text(data, length);
    if (IS(type, "blob")) return quorate_make_blob(data, length);
    if (IS(type, "uuid")) return quorate_make_uuid((const uint8_t *)data);
    if (IS(type, "decimal")) return quorate_make_decimal(data, length);
    require(IS(type, "json"));
    return quorate_make_json(data, length);
}

/* Reads the values up to the next `;`. */
static void read_values(call *c)
{
    c->count = 0;
    for (char *word; (word = strsep(&c->rest, " ")) && !IS(word, ";");) {
        const char *name = strchr(word, '=') ? strsep(&word, "=") : NULL;
        quorate_value value = decode(c, word);
        require(c->count < MAX_VALUES);
        c->values[c->count++] = name ? quorate_make_named(name, strlen(name), value) : value;
    }
}

typedef struct {
    char user[64], password[64];
} login;

static int32_t supply(void *user_data, const quorate_credentials *credentials)
{
    const login *given = user_data;
    while (IS(given->password, "hang")) pause();
    snprintf(credentials->user, credentials->user_size, "%s", given->user);
    snprintf(credentials->password, credentials->password_size, "%s", given->password);
    snprintf(credentials->reason, credentials->reason_size, "no token");
    return IS(given->password, "fail");
}

static void set_credentials(const quorate_config *config, const call *c)
{
    login *given = malloc(sizeof *given);
    require(given);
    quorate_bytes user = c->values[0].data.bytes, password = c->values[1].data.bytes;
    snprintf(given->user, sizeof given->user, "%.*s", (int)user.length, user.pointer);
    snprintf(given->password, sizeof given->password, "%.*s", (int)password.length, password.pointer);
    require(quorate_config_set_credentials(config, supply, given, free, NULL) == OK);
}

static void print_value(FILE *reply, quorate_value value)
{
    quorate_bytes bytes = value.data.bytes;
    quorate_timestamp time = value.data.timestamp;
    switch (value.kind) {
    case QUORATE_TYPE_NULL: fputs(" null:", reply); break;
    case QUORATE_TYPE_BOOL: fprintf(reply, " bool:%" PRId64, value.data.integer); break;
    case QUORATE_TYPE_INT64: fprintf(reply, " int64:%" PRId64, value.data.integer); break;
    case QUORATE_TYPE_DOUBLE: fprintf(reply, " double:%.17g", value.data.real); break;
    case QUORATE_TYPE_DATE: fprintf(reply, " date:%" PRId64, value.data.integer); break;
    case QUORATE_TYPE_TIMESTAMP:
        fprintf(reply, " timestamp:%" PRId64 ",%" PRIu32 ",%" PRId32, time.seconds, time.nanoseconds, time.utc_offset);
        break;
    case QUORATE_TYPE_UUID: print_hex(reply, " uuid:", value.data.uuid, sizeof value.data.uuid); break;
    case QUORATE_TYPE_TEXT: print_hex(reply, " text:", bytes.pointer, bytes.length); break;
    case QUORATE_TYPE_BLOB: print_hex(reply, " blob:", bytes.pointer, bytes.length); break;
    case QUORATE_TYPE_DECIMAL: print_hex(reply, " decimal:", bytes.pointer, bytes.length); break;
    case QUORATE_TYPE_JSON: print_hex(reply, " json:", bytes.pointer, bytes.length); break;
    default: abort();
    }
}

static void print_error(FILE *reply, const quorate_error *error)
{
    size_t length;
    int32_t code;
    const char *sqlstate = quorate_error_sqlstate(error, NULL), *text = quorate_error_text(error, &length);
    const char *own = quorate_error_token(error, NULL);
    snprintf(token, sizeof token, "%s", own ? own : "");
    range_count = quorate_error_row_ranges(error);
    require(range_count <= sizeof ranges / sizeof *ranges);
    for (size_t i = 0; i < range_count; i++) ranges[i].outcome = quorate_error_row_range(error, i, &ranges[i].first, &ranges[i].last);
    fprintf(reply, "error %d %d %d ", quorate_error_status(error), quorate_error_outcome(error), quorate_error_is_retryable(error));
    if (sqlstate && *sqlstate) fputs(sqlstate, reply);
    else if (quorate_error_code(error, &code)) fprintf(reply, "%d", code);
    else fputs("-", reply);
    print_hex(reply, " ", text, length);
}

/* Prints the rows only if all of them can be read, and frees them. */
static void print_rows(FILE *reply, quorate_rows *rows, quorate_error **error)
{
    char *text;
    size_t length;
    FILE *found = open_memstream(&text, &length);
    for (bool more; !*error && quorate_rows_next(rows, &more, error) == OK && more;) {
        quorate_value value;
        for (size_t i = 0; i < quorate_rows_columns(rows) && quorate_rows_get_value(rows, i, &value, error) == OK; i++) {
            print_value(found, value);
        }
        fputs(" ;", found);
    }
    fclose(found);
    if (!*error) fprintf(reply, "rows%s", text);
    free(text);
    quorate_rows_free(rows);
}

/* Prints the declared types of the columns as one row, and frees the rows. */
static void print_declared(FILE *reply, quorate_rows *rows)
{
    const char *name;
    size_t length;
    fputs("rows", reply);
    for (size_t i = 0; (name = quorate_rows_column_declared_type(rows, i, &length)); i++) print_hex(reply, " text:", name, length);
    fputs(" ;", reply);
    quorate_rows_free(rows);
}

static void first(scope on, call *c, quorate_error **error)
{
    uint8_t bytes[4096];
    quorate_value values[MAX_VALUES];
    quorate_value_buffer buffer = {.values = values, .bytes = bytes, .bytes_capacity = sizeof bytes};
    size_t columns;
    if (IN(on, query_row, STATEMENT(c), &buffer, MAX_VALUES, &columns, error) != OK) return;
    fputs("rows", c->reply);
    for (size_t i = 0; i < columns; i++) print_value(c->reply, values[i]);
    fputs(" ;", c->reply);
}

static void integer(call *c, quorate_rows *rows, quorate_error **error)
{
    bool more;
    int64_t value;
    if (quorate_rows_next(rows, &more, error) == OK && quorate_rows_get_int64(rows, 0, &value, error) == OK) {
        fprintf(c->reply, "rows int64:%" PRId64 " ;", value);
    }
    quorate_rows_free(rows);
}

/* Reads as many rows as the call says, and then closes, drops or keeps the others. */
static void leave(scope on, call *c, quorate_error **error)
{
    quorate_rows *rows;
    if (IN(on, query, c->text, c->text_len, NULL, 0, c->timeout, c->cancel, &rows, error) != OK) return;
    bool more = true;
    for (int64_t left = c->values[0].data.integer; left > 0 && more && !*error; left--) quorate_rows_next(rows, &more, error);
    const void *how = c->values[1].data.bytes.pointer;
    if (!*error && memcmp(how, "close", 4) == 0) quorate_rows_close(rows, error);
    if (!*error && memcmp(how, "keep", 4) == 0) left_rows = rows;
    else quorate_rows_free(rows);
}

static void free_left_rows(void)
{
    quorate_rows_free(left_rows);
    left_rows = NULL;
}

static void send_rows(const quorate_connection *connection, call *c, quorate_many *many, quorate_error **error)
{
    for (bool more = true; more && !*error; require(quorate_batch_clear(batch, NULL) == OK)) {
        do {
            require(quorate_batch_queue(batch, c->text, c->text_len, c->values, c->count, NULL) == OK);
            more = c->rest != NULL;
            read_values(c);
        } while (more && quorate_batch_len(batch) < BATCH_ROWS);
        quorate_connection_exec_many(connection, batch, many, c->timeout, c->cancel, error);
    }
}

/* Outside of a transaction, writes the rows in one of their own, if the database has transactions. */
static void many(scope on, call *c, quorate_error **error)
{
    quorate_connection *connection;
    quorate_transaction *own = NULL;
    quorate_many many = {0};
    if (on.transaction) {
        if (quorate_transaction_connection(on.transaction, &connection, error) != OK) return;
    } else {
        if (quorate_pool_acquire(pool, c->timeout, NULL, &connection, error) != OK) return;
        quorate_status begun = quorate_connection_begin(connection, QUORATE_TRANSACTION_MODE_IMMEDIATE, DEFAULTS, &own, error);
        many.rolls_back = begun == OK;
        if (begun == QUORATE_STATUS_UNSUPPORTED) {
            quorate_error_free(*error);
            *error = NULL;
        }
    }
    send_rows(connection, c, &many, error);
    if (own && !*error) quorate_transaction_commit(own, c->timeout, NULL, error);
    fprintf(c->reply, "changed %" PRIu64, many.result.rows_affected);
    quorate_transaction_free(own);
    quorate_connection_free(connection);
}

static void send_batch(scope on, call *c, quorate_error **error)
{
    quorate_results *results = NULL;
    IN(on, send_batch, batch, c->timeout, NULL, &results, error);
    for (size_t i = 0; !*error && IS(c->verb, "send") && i < quorate_batch_len(batch); i++) {
        quorate_rows *rows;
        quorate_error *failure = NULL;
        if (i) fputs("\t", c->reply);
        if (quorate_results_query(results, &rows, &failure) == OK) print_rows(c->reply, rows, &failure);
        if (failure) print_error(c->reply, failure);
        quorate_error_free(failure);
    }
    quorate_results_free(results);
    require(quorate_batch_clear(batch, NULL) == OK);
}

static void ping_in_child(call *c)
{
    int ends[2];
    require(pipe(ends) == 0);
    pid_t child = fork();
    if (child == 0) {
        quorate_error *error = NULL;
        FILE *reply = fdopen(ends[1], "w");
        if (quorate_pool_ping(pool, DEFAULTS, &error) != OK) print_error(reply, error);
        _exit(fclose(reply));
    }
    close(ends[1]);
    for (char byte; read(ends[0], &byte, 1) == 1;) fputc(byte, c->reply);
    close(ends[0]);
    waitpid(child, NULL, 0);
}

static int32_t attempt(void *unused, const quorate_transaction *transaction, quorate_error **error)
{
    (void)unused;
    puts("attempt");
    serve((scope){.transaction = transaction}, error);
    return *error ? quorate_error_status(*error) : OK;
}

static void acquire(quorate_error **error)
{
    quorate_connection *connection;
    if (quorate_pool_acquire(pool, DEFAULTS, &connection, error) != OK) return;
    puts("ok");
    serve((scope){.connection = connection}, NULL);
    free_left_rows();
    quorate_connection_free(connection);
}

static void begin(quorate_error **error)
{
    quorate_transaction *transaction;
    if (quorate_pool_begin(pool, QUORATE_TRANSACTION_MODE_CONFIGURED, DEFAULTS, &transaction, error) != OK) return;
    puts("ok");
    if (serve((scope){.transaction = transaction}, NULL)) quorate_transaction_commit(transaction, DEFAULTS, error);
    else quorate_transaction_rollback(transaction, DEFAULTS, error);
    free_left_rows();
    quorate_transaction_free(transaction);
}

#include "postgres_calls.h"
#include "reports.h"

static void run(scope on, call *c, quorate_error **error)
{
    quorate_rows *rows;
    quorate_result result;
    if (IS(c->verb, "open")) {
        quorate_pool_free(pool);
        pool = NULL;
        quorate_config *config;
        if (quorate_config_new(c->text, c->text_len, &config, error) != OK) return;
        require(quorate_config_set_notice(config, keep_notice, NULL, NULL, NULL) == OK);
        if (c->count) set_credentials(config, c);
        if (memmem(c->text, c->text_len, "report_values", strlen("report_values"))) set_hook(config);
        quorate_pool_open_config(config, &pool, error);
        quorate_config_free(config);
    } else if (IS(c->verb, "reports") || IS(c->verb, "logged")) {
        take(c);
    } else if (IS(c->verb, "close")) {
        while (occupied_count) quorate_connection_free(occupied[--occupied_count]);
        quorate_pool_close(pool, c->timeout, error);
    } else if (IS(c->verb, "occupy")) {
        require(occupied_count < sizeof occupied / sizeof *occupied);
        if (quorate_pool_acquire(pool, DEFAULTS, &occupied[occupied_count], error) == OK) occupied_count++;
    } else if (IS(c->verb, "exec")) {
        if (IN(on, exec, STATEMENT(c), &result, error) == OK) fprintf(c->reply, "changed %" PRIu64, result.rows_affected);
    } else if (IS(c->verb, "query")) {
        if (IN(on, query, STATEMENT(c), &rows, error) == OK) print_rows(c->reply, rows, error);
    } else if (IS(c->verb, "declared")) {
        if (IN(on, query, STATEMENT(c), &rows, error) == OK) print_declared(c->reply, rows);
    } else if (IS(c->verb, "scan")) {
        if (quorate_pool_scan(pool, STATEMENT(c), &rows, error) == OK) print_rows(c->reply, rows, error);
    } else if (IS(c->verb, "settle")) {
        bool applied;
        const char *text = c->text_len ? c->text : token;
        if (quorate_pool_settle(pool, text, c->text_len ? c->text_len : strlen(token), c->timeout, NULL, &applied, error) == OK)
            fprintf(c->reply, "rows bool:%d ;", applied);
    } else if (IS(c->verb, "watch")) {
        quorate_watch_free(watch);
        quorate_pool_watch(pool, &c->text, c->text_len > 0, c->timeout, NULL, &watch, error);
    } else if (IS(c->verb, "changes")) {
        bool changed;
        if (quorate_watch_wait(watch, atoll(c->text), NULL, &changed, error) == OK) fprintf(c->reply, "rows bool:%d ;", changed);
    } else if (IS(c->verb, "outcomes")) {
        fputs("rows", c->reply);
        for (size_t i = 0; i < range_count; i++) {
            const char *name = (const char *[]){"not written", "written", "unknown"}[ranges[i].outcome];
            fprintf(c->reply, " int64:%" PRIu64 " int64:%" PRIu64, ranges[i].first, ranges[i].last);
            print_hex(c->reply, " text:", name, strlen(name));
            fputs(" ;", c->reply);
        }
    } else if (IS(c->verb, "integer")) {
        if (IN(on, query, STATEMENT(c), &rows, error) == OK) integer(c, rows, error);
    } else if (IS(c->verb, "unread")) {
        if (IN(on, query, STATEMENT(c), &rows, error) != OK) return;
        quorate_rows_close(rows, error);
        quorate_rows_free(rows);
    } else if (IS(c->verb, "transaction")) {
        quorate_pool_transaction(pool, QUORATE_TRANSACTION_MODE_CONFIGURED, attempt, NULL, c->timeout, NULL, error);
    } else if (IS(c->verb, "ping")) quorate_pool_ping(pool, c->timeout, NULL, error);
    else if (IS(c->verb, "queue")) quorate_batch_queue(batch, c->text, c->text_len, c->values, c->count, error);
    else if (IS(c->verb, "send") || IS(c->verb, "post")) send_batch(on, c, error);
    else if (IS(c->verb, "leave")) leave(on, c, error);
    else if (IS(c->verb, "first")) first(on, c, error);
    else if (IS(c->verb, "many")) many(on, c, error);
    else if (IS(c->verb, "fork")) ping_in_child(c);
    else if (IS(c->verb, "acquire")) acquire(error);
    else if (IS(c->verb, "begin")) begin(error);
    else require(run_on_postgres(on, c, error));
}

static char *read_line(void)
{
    char *line = NULL;
    size_t capacity = 0;
    ssize_t length = getline(&line, &capacity, stdin);
    if (length <= 0) exit(0);
    line[length - 1] = 0;
    return line;
}

static void *cancel_on_request(void *cancel)
{
    char *line = read_line();
    if (IS(line, "cancel")) require(quorate_cancel_fire(cancel, NULL) == OK);
    free(line);
    return NULL;
}

/* Runs the call in the rest of a line, prints its reply, and returns its error. */
static quorate_error *answer(scope on, const char *verb, char *rest)
{
    char *reply;
    size_t length;
    pthread_t canceller = {0};
    quorate_error *error = NULL;
    int64_t limit = atoll(strsep(&rest, " "));
    call c = {.verb = verb, .timeout = limit ? limit : QUORATE_TIMEOUT_DEFAULT, .reply = open_memstream(&reply, &length)};
    if (IS(strsep(&rest, " "), "1")) {
        require(quorate_cancel_new(&c.cancel, NULL) == OK && pthread_create(&canceller, NULL, cancel_on_request, c.cancel) == 0);
    }
    char *text = strsep(&rest, " ");
    c.text = text;
    c.text_len = unhex(text);
    c.rest = rest;
    read_values(&c);
    run(on, &c, &error);
    if (c.cancel) pthread_join(canceller, NULL);
    fclose(c.reply);
    if (error) print_error(stdout, error);
    puts(error ? "" : length ? reply : "ok");
    quorate_cancel_free(c.cancel);
    free(c.long_text);
    free(reply);
    return error;
}

/* Runs calls until a word ends the scope, and reports whether that is `commit`. `last` gets the last call's error. */
static bool serve(scope on, quorate_error **last)
{
    for (quorate_error *error = NULL;;) {
        char *line = read_line(), *rest = line;
        const char *verb = strsep(&rest, " ");
        bool commits = IS(verb, "commit"), ends = commits || IS(verb, "release") || IS(verb, "rollback") || IS(verb, "return");
        if (ends && last) *last = error;
        else quorate_error_free(error);
        if (!ends) error = answer(on, verb, rest);
        free(line);
        if (ends) return commits;
    }
}

int main(void)
{
    setvbuf(stdout, NULL, _IOLBF, 0);
    require(quorate_batch_new(&batch, NULL) == OK);
    serve((scope){0}, NULL);
}
