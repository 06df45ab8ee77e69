/* Prints the version of SQLite that the database of a connection string has. Run by scripts/check-install.sh.
 *
 * It stands for a program that exports an SQLite and a libuv of its own: a node must call none of these functions. */
#include <quorate.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define OWN(name)                                                 \
    void name(void)                                               \
    {                                                             \
        fprintf(stderr, "the program's " #name " was called\n"); \
        abort();                                                  \
    }

OWN(sqlite3_auto_extension)
OWN(sqlite3_column_decltype)
OWN(sqlite3_column_type)
OWN(sqlite3_libversion)
OWN(sqlite3_malloc)
OWN(sqlite3_mutex_alloc)
OWN(sqlite3_open_v2)
OWN(sqlite3_progress_handler)
OWN(sqlite3_step)
OWN(sqlite3_vfs_find)
OWN(uv_loop_init)
OWN(uv_now)

int main(int argc, char **argv)
{
    quorate_pool *pool = NULL;
    quorate_rows *rows = NULL;
    quorate_error *error = NULL;
    bool more;
    const char *version;
    size_t length;
    if (argc != 2)
        return 2;
    if (quorate_pool_open(argv[1], strlen(argv[1]), &pool, &error) ||
        quorate_pool_query(pool, QUORATE_TEXT("SELECT sqlite_version()"), NULL, 0, QUORATE_TIMEOUT_DEFAULT, NULL, &rows, &error) ||
        quorate_rows_next(rows, &more, &error) || quorate_rows_get_text(rows, 0, &version, &length, &error)) {
        fprintf(stderr, "%s\n", quorate_error_text(error, NULL));
        return 1;
    }
    printf("%.*s\n", (int)length, version);
    quorate_rows_free(rows);
    quorate_pool_free(pool);
    return 0;
}
