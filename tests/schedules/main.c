/* schedules SEED COUNT: runs each seed in a process of its own. A single one prints its events. */
#include "schedules.h"

#include <inttypes.h>
#include <signal.h>
#include <stdarg.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>

/* One of so many seeds runs twice, to show that it replays. */
#define REPLAYED 50
/* So many seeds have to reach everything. */
#define ENOUGH_SEEDS 1000
#define MOST_PROCESSOR_SECONDS 60

WRAPPED(quorate_apply_ahead);

static const char *const names[SIGHTS] = {
	"answers",	    "shared commits", "large commits",	 "lost commits",   "unknown and applied", "unknown and lost",
	"refused locks",    "stops",	      "hang-ups",	 "parked results", "checkpoints",	  "early answers",
	"commits of pages", "old bases",      "settled commits",
};

/* Shared with the runs. */
static struct {
	uint64_t sights[SIGHTS], digest;
} *results;
static uint64_t state;
static bool is_verbose;

void count(enum sight sight, uint64_t times)
{
	results->sights[sight] += times;
}

/* SplitMix64. */
uint64_t between(uint64_t least, uint64_t most)
{
	uint64_t bits = state += UINT64_C(0x9e3779b97f4a7c15);
	bits = (bits ^ bits >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
	bits = (bits ^ bits >> 27) * UINT64_C(0x94d049bb133111eb);
	return least + (bits ^ bits >> 31) % (most - least + 1);
}

bool one_in(uint64_t chances)
{
	return between(1, chances) == 1;
}

uint64_t some_time(uint64_t most)
{
	return between(0, most >> between(0, 7));
}

static void print(const char *format, va_list arguments)
{
	fprintf(stderr, "%9" PRIu64 " thread %2u: ", now, thread_number());
	vfprintf(stderr, format, arguments);
	fputc('\n', stderr);
}

void note(const char *format, ...)
{
	if (is_verbose) {
		va_list arguments;
		va_start(arguments, format);
		print(format, arguments);
		va_end(arguments);
	}
}

void violated(const char *format, ...)
{
	va_list arguments;
	va_start(arguments, format);
	print(format, arguments);
	va_end(arguments);
	abort();
}

bool __wrap_quorate_apply_ahead(sqlite3_vfs *vfs, struct vfsDatabase *pages, bool is_idle)
{
	note("applies entry %u", (unsigned)node->raft.last_applied + 1);
	bool is_applied = __real_quorate_apply_ahead(vfs, pages, is_idle);
	struct page_totals totals = { 0 };
	quorate_count_pages(vfs, &totals);
	count(CHECKPOINTS, totals.wal_size == 0);
	return is_applied;
}

static void *direct(void *nothing)
{
	(void)nothing;
	run_workload();
	judge_end();
	results->digest = state ^ now;
	_exit(0);
}

static bool passes(uint64_t seed)
{
	pid_t child = fork();
	if (child == 0) {
		REQUIRE(setrlimit(RLIMIT_CPU, &(struct rlimit){ MOST_PROCESSOR_SECONDS, MOST_PROCESSOR_SECONDS }) == 0);
		state = seed;
		begin_scheduling();
		start_node();
		spawn(direct, NULL);
		uv_run(&node->loop, UV_RUN_DEFAULT);
		violated("the loop has ended");
	}
	int status;
	REQUIRE(child > 0 && waitpid(child, &status, 0) == child);
	return status == 0;
}

static bool replays(uint64_t seed)
{
	__typeof__(*results) first = *results;
	bool is_same = passes(seed) && results->digest == first.digest;
	*results = first;
	if (!is_same) {
		fputs("a second run has taken another course\n", stderr);
	}
	return is_same;
}

static bool parse(const char *text, uint64_t *number)
{
	char *end;
	*number = strtoull(text, &end, 10);
	return *text >= '0' && *text <= '9' && *end == '\0';
}

int main(int argument_count, char **arguments)
{
	uint64_t first, seeds;
	if (argument_count != 3 || !parse(arguments[1], &first) || !parse(arguments[2], &seeds) || seeds == 0) {
		fputs("usage: schedules SEED COUNT\n", stderr);
		return 2;
	}
	is_verbose = seeds == 1;
	signal(SIGPIPE, SIG_IGN);
	results = mmap(NULL, sizeof *results, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	/* Otherwise each connection would touch memory that so short a run never uses. */
	REQUIRE(sqlite3_config(SQLITE_CONFIG_LOOKASIDE, 0, 0) == SQLITE_OK &&
		sqlite3_config(SQLITE_CONFIG_PAGECACHE, NULL, 0, 0) == SQLITE_OK);
	REQUIRE(results != MAP_FAILED && sqlite3_initialize() == SQLITE_OK);
	for (uint64_t seed = first; seed - first < seeds; seed++) {
		if (!passes(seed) || (seed % REPLAYED == 0 && !is_verbose && !replays(seed))) {
			fprintf(stderr, "FAILED; repeat it with: make schedules SEED=%" PRIu64 " SEEDS=1\n", seed);
			return 1;
		}
	}
	bool has_gap = false;
	printf("%" PRIu64 " schedules passed", seeds);
	for (size_t i = 0; i < SIGHTS; i++) {
		printf("%s %" PRIu64 " %s", i == 0 ? ":" : ",", results->sights[i], names[i]);
		has_gap |= results->sights[i] == 0 && seeds >= ENOUGH_SEEDS;
	}
	puts(has_gap ? "\nFAILED: one of these was never reached" : "");
	return has_gap;
}
