/* A node of ours in a program that exports an SQLite of its own, and runs a stock node on a libdqlite whose symbols are global too.
 * The argument `first` loads that library before our node starts, and `last` after it. */
#include "test.h"

#include <dlfcn.h>
#include <sqlite3.h>
#include <unistd.h>

enum { ROWS = 20 };

static void address_with(int port, char address[64])
{
	const char *host = strstr(url(), "//") + 2;
	snprintf(address, 64, "%.*s:%d", (int)(strchr(host, ':') - host), host, port);
}

static void new_directory(char directory[512])
{
	snprintf(directory, 512, "%s/beside-XXXXXX", getenv("QUORATE_TEST_DIR"));
	CHECK(mkdtemp(directory) != NULL);
}

static quorate_pool *with_table(const char *address)
{
	char own_url[128];
	quorate_pool *pool = NULL;
	snprintf(own_url, sizeof own_url, "dqlite://%s/test", address);
	OK(quorate_pool_open(TEXT(own_url), &pool, &error));
	exec_sql(pool, "CREATE TABLE t (n)");
	return pool;
}

/* The node runs until the process ends. The look-up is by the global scope, in which a dqlite of ours would come first. */
static quorate_pool *start_stock(void)
{
	int (*create)(unsigned long long, const char *, const char *, void **), (*listen_at)(void *, const char *), (*start)(void *);
	char directory[512], address[64];
	void *node = NULL;
	CHECK(dlsym(RTLD_DEFAULT, "dqlite_node_create") == NULL);
	CHECK(dlopen("libdqlite.so.0", RTLD_NOW | RTLD_GLOBAL) != NULL);
	*(void **)&create = dlsym(RTLD_DEFAULT, "dqlite_node_create");
	*(void **)&listen_at = dlsym(RTLD_DEFAULT, "dqlite_node_set_bind_address");
	*(void **)&start = dlsym(RTLD_DEFAULT, "dqlite_node_start");
	new_directory(directory);
	address_with(9311, address);
	CHECK(create(1, address, directory, &node) == 0 && listen_at(node, address) == 0 && start(node) == 0);
	return with_table(address);
}

static quorate_pool *start_ours(quorate_node **node)
{
	quorate_node_config *config = NULL;
	char directory[512], address[64];
	new_directory(directory);
	address_with(9312, address);
	OK(quorate_node_config_new(1, TEXT(address), TEXT(directory), &config, &error));
	OK(quorate_node_start(config, node, &error));
	quorate_node_config_free(config);
	return with_table(address);
}

static int64_t own_int64(sqlite3 *own, const char *sql)
{
	sqlite3_stmt *statement = NULL;
	CHECK(sqlite3_prepare_v2(own, sql, -1, &statement, NULL) == SQLITE_OK && sqlite3_step(statement) == SQLITE_ROW);
	int64_t value = sqlite3_column_int64(statement, 0);
	sqlite3_finalize(statement);
	return value;
}

int main(int argc, char **argv)
{
	/* A node of ours adds this function to its SQLite. */
	const char *has_function = "SELECT count(*) > 0 FROM pragma_function_list WHERE name = 'dqlite_version'";
	quorate_node *node = NULL;
	sqlite3 *own = NULL;
	char same_sqlite[256];
	CHECK(argc == 2);
	CHECK(sqlite3_open(":memory:", &own) == SQLITE_OK);
	CHECK(sqlite3_exec(own, "CREATE TABLE t (n)", NULL, NULL, NULL) == SQLITE_OK);
	CHECK(dlsym(RTLD_DEFAULT, "sqlite3_open_v2") != NULL);
	quorate_pool *stock = strcmp(argv[1], "first") == 0 ? start_stock() : NULL;
	quorate_pool *ours = start_ours(&node);
	stock = stock != NULL ? stock : start_stock();

	for (int row = 0; row < ROWS; row++) {
		CHECK(sqlite3_exec(own, "INSERT INTO t VALUES (1)", NULL, NULL, NULL) == SQLITE_OK);
		exec_sql(stock, "INSERT INTO t VALUES (2)");
		exec_sql(ours, "INSERT INTO t VALUES (3)");
	}
	CHECK(own_int64(own, "SELECT sum(n) FROM t") == ROWS);
	CHECK(one_int64(stock, "SELECT sum(n) FROM t") == 2 * ROWS);
	CHECK(one_int64(ours, "SELECT sum(n) FROM t") == 3 * ROWS);
	snprintf(same_sqlite, sizeof same_sqlite, "SELECT sqlite_source_id() = '%s'", sqlite3_sourceid());
	CHECK(one_int64(stock, same_sqlite) == 1 && one_int64(ours, same_sqlite) == 0);
	sqlite3_close(own);
	CHECK(sqlite3_open(":memory:", &own) == SQLITE_OK);
	CHECK(own_int64(own, has_function) == 0 && one_int64(stock, has_function) == 0 && one_int64(ours, has_function) == 1);

	quorate_pool_free(ours);
	quorate_node_free(node);
	exec_sql(stock, "INSERT INTO t VALUES (2)");
	quorate_pool_free(stock);
	sqlite3_close(own);
	/* Handlers at exit must not run beside the threads of the stock node. */
	_exit(0);
}
