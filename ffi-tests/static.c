/* A program that is linked completely statically runs a node, takes writes, and finds them after an orderly end, a kill and an exit. */
#include "test.h"

#include <pthread.h>
#include <signal.h>
#include <sys/auxv.h>
#include <sys/wait.h>
#include <unistd.h>

#define ROWS 200

static quorate_pool *open_directory(const char *options)
{
	char text[4096];
	quorate_pool *pool = NULL;
	CHECK(getenv("QUORATE_TEST_DIR") != NULL);
	snprintf(text, sizeof text, "dqlite://%s/static-node/main?node_process=caller&snapshot_params=64,64%s", getenv("QUORATE_TEST_DIR"),
		 options);
	OK(quorate_pool_open(TEXT(text), &pool, &error));
	return pool;
}

static void write_rows(quorate_pool *pool, int64_t before)
{
	exec_sql(pool, "CREATE TABLE IF NOT EXISTS item (name TEXT)");
	CHECK(one_int64(pool, "SELECT count(*) FROM item WHERE name REGEXP '^[0-9A-F]+$'") == before);
	for (int i = 0; i < ROWS; i++)
		exec_sql(pool, "INSERT INTO item VALUES (hex(randomblob(500)))");
}

/* The linker puts this before the library's constructors of the same priority. A log that is written without them does not open again. */
__attribute__((constructor)) static void write_before_main(void)
{
	quorate_pool *pool = open_directory("");
	write_rows(pool, 0);
	quorate_pool_free(pool);
}

static bool exits_slowly;

/* This runs after all destructors without a priority, and gives the node time to use what one of them may have destroyed. */
__attribute__((destructor(101))) static void linger(void)
{
	if (exits_slowly) {
		usleep(500 * 1000);
	}
}

static void *write_for_ever(void *pool)
{
	for (;;) {
		exec_sql(pool, "REPLACE INTO large VALUES (1, randomblob(500000))");
	}
	return NULL;
}

static void exit_amid_writes(void)
{
	quorate_pool *pool = open_directory("");
	exec_sql(pool, "CREATE TABLE large (id INTEGER PRIMARY KEY, content BLOB)");
	pthread_t writer;
	CHECK(pthread_create(&writer, NULL, write_for_ever, pool) == 0);
	exits_slowly = true;
	exit(0);
}

int main(void)
{
	/* A static program has no loader. */
	CHECK(getauxval(AT_BASE) == 0);
	pid_t child = fork();
	if (child == 0) {
		write_rows(open_directory("&storage=disk"), ROWS);
		raise(SIGKILL);
	}
	int status;
	CHECK(waitpid(child, &status, 0) == child && WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL);

	child = fork();
	if (child == 0) {
		exit_amid_writes();
	}
	CHECK(waitpid(child, &status, 0) == child && status == 0);

	quorate_pool *pool = open_directory("");
	write_rows(pool, 2 * ROWS);
	CHECK(one_int64(pool, "SELECT integrity_check = 'ok' FROM pragma_integrity_check") == 1);
	quorate_pool_free(pool);

	char text[4096];
	snprintf(text, sizeof text, "dqlite://%s/static-node/main?node_process=caller&extensions=libm.so.6", getenv("QUORATE_TEST_DIR"));
	quorate_status refused = quorate_pool_open(TEXT(text), &pool, &error);
	CHECK(refused == QUORATE_STATUS_CONFIG && strstr(quorate_error_text(error, NULL), "statically linked") != NULL);
	quorate_error_free(error);
	return 0;
}
