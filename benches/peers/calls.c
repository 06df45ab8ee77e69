/* Makes the calls that embedded.py asks for, from C: calls NAME...
 *
 * A name is a connection string, or the path of an SQLite file. Each line of standard input is `read INDEX COUNT`, or
 * `write INDEX COUNT THREADS`, for one of these. The answer is the nanoseconds that a call has taken, and the pool's local reads. */
#define _POSIX_C_SOURCE 200809L
#include <pthread.h>
#include <quorate.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define ROWS 10000
#define MOST 64

struct database {
    quorate_pool *pool;
    sqlite3_stmt *read;
    const char *sql;
    long count;
};

static void check(quorate_status status, quorate_error **error) {
    if (status != QUORATE_STATUS_OK) {
        fprintf(stderr, "%s\n", quorate_error_text(*error, NULL));
        exit(1);
    }
}

static void open_database(struct database *database, const char *name) {
    quorate_error *error;
    sqlite3 *file;
    database->sql = strncmp(name, "postgres", 8) == 0 ? "SELECT v FROM t WHERE id = $1" : "SELECT v FROM t WHERE id = ?";
    if (strstr(name, "://") != NULL) {
        check(quorate_pool_open(name, strlen(name), &database->pool, &error), &error);
    } else if (sqlite3_open(name, &file) != SQLITE_OK || sqlite3_busy_timeout(file, 5000) != SQLITE_OK ||
               sqlite3_prepare_v2(file, database->sql, -1, &database->read, NULL) != SQLITE_OK) {
        fprintf(stderr, "%s: %s\n", name, sqlite3_errmsg(file));
        exit(1);
    }
}

static int64_t read_row(const struct database *database, int64_t id) {
    int64_t found = 0;
    if (database->pool == NULL) {
        sqlite3_bind_int64(database->read, 1, id);
        found = sqlite3_step(database->read) == SQLITE_ROW ? sqlite3_column_int64(database->read, 0) : 0;
        sqlite3_reset(database->read);
        return found;
    }
    quorate_error *error;
    quorate_value key = quorate_make_int64(id);
    quorate_rows *rows;
    bool has_row;
    check(quorate_pool_query(database->pool, database->sql, strlen(database->sql), &key, 1, QUORATE_TIMEOUT_DEFAULT, NULL, &rows, &error),
          &error);
    check(quorate_rows_next(rows, &has_row, &error), &error);
    check(quorate_rows_get_int64(rows, 0, &found, &error), &error);
    check(quorate_rows_next(rows, &has_row, &error), &error);
    quorate_rows_free(rows);
    return found;
}

static void *write_rows(void *argument) {
    const struct database *database = argument;
    quorate_error *error;
    for (long i = 0; i < database->count; i++) {
        quorate_value value = quorate_make_int64(i);
        check(quorate_pool_exec(database->pool, QUORATE_TEXT("INSERT INTO entry (v) VALUES (?)"), &value, 1, QUORATE_TIMEOUT_DEFAULT, NULL,
                                NULL, &error),
              &error);
    }
    return NULL;
}

static double now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return (double)time.tv_sec * 1e9 + (double)time.tv_nsec;
}

int main(int count, char **names) {
    static struct database databases[MOST];
    for (int i = 1; i < count && i <= MOST; i++) {
        open_database(&databases[i - 1], names[i]);
    }
    char line[100], verb[10];
    while (fgets(line, sizeof line, stdin) != NULL) {
        int index, threads = 1;
        long calls;
        if (sscanf(line, "%9s %d %ld %d", verb, &index, &calls, &threads) < 3 || index < 0 || index + 1 >= count || threads > MOST) {
            return 2;
        }
        struct database *database = &databases[index];
        pthread_t writers[MOST];
        bool reads = strcmp(verb, "read") == 0;
        double began = now();
        for (long i = 0; reads && i < calls; i++) {
            int64_t id = 1 + i * 7919 % ROWS;
            if (read_row(database, id) != 3 * id) {
                return 3;
            }
        }
        database->count = calls;
        for (int i = 0; !reads && i < threads; i++) {
            pthread_create(&writers[i], NULL, write_rows, database);
        }
        for (int i = 0; !reads && i < threads; i++) {
            pthread_join(writers[i], NULL);
        }
        double took = now() - began;
        uint64_t local = 0;
        quorate_error *error;
        if (database->pool != NULL) {
            check(quorate_pool_stat(database->pool, QUORATE_STAT_LOCAL_READS, &local, &error), &error);
        }
        printf("%f %llu\n", took / (double)(calls * threads), (unsigned long long)local);
        fflush(stdout);
    }
    for (int i = 0; i < MOST; i++) {
        quorate_pool_free(databases[i].pool);
    }
    return 0;
}
