/* Time, chance, the order of events, and the runs of the seeds. */
#include "world.h"

#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

EXPORTED uint64_t quorate_engine_simulate(const struct library *rust, uint64_t first, uint64_t count);
WRAPPED(clock_gettime);
WRAPPED(nanosleep);

const struct library *library;
struct counts *counts;
struct machine machines[MOST_MACHINES];
unsigned machine_count;
uint64_t now = 1000000;

static uint64_t chance, serial;
static bool is_traced;
static struct process *current;

/* Sorted by time, and then by serial number. */
static struct event {
	uint64_t time, serial;
	struct process *process;
	action *run;
	void *argument;
	struct event *next;
} *events;

/* SplitMix64. */
uint64_t between(uint64_t least, uint64_t most)
{
	uint64_t bits = chance += UINT64_C(0x9e3779b97f4a7c15);
	bits = (bits ^ bits >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
	bits = (bits ^ bits >> 27) * UINT64_C(0x94d049bb133111eb);
	return least + (bits ^ bits >> 31) % (most - least + 1);
}

bool one_in(uint64_t count)
{
	return between(1, count) == 1;
}

void *copy_of(const void *bytes, size_t size)
{
	return memcpy(malloc(size), bytes, size);
}

uint64_t time_of(const struct process *process)
{
	return process != NULL && process->blocked_until > now ? process->blocked_until : now;
}

int __wrap_clock_gettime(clockid_t clock, struct timespec *time)
{
	(void)clock;
	*time = (struct timespec){ (time_t)(time_of(current) / 1000), (long)(time_of(current) % 1000) * 1000000 };
	return 0;
}

int __wrap_nanosleep(const struct timespec *time, struct timespec *left)
{
	(void)left;
	current->blocked_until = time_of(current) + (uint64_t)time->tv_nsec / 1000000 + 1;
	return 0;
}

static void insert(struct event *event)
{
	struct event **place = &events;
	while (*place != NULL && ((*place)->time < event->time || ((*place)->time == event->time && (*place)->serial < event->serial))) {
		place = &(*place)->next;
	}
	event->next = *place;
	*place = event;
}

void schedule(struct process *process, uint64_t time, action *run, void *argument)
{
	insert(copy_of(&(struct event){ time, serial++, process, run, argument, NULL }, sizeof(struct event)));
}

void pass(uint64_t time)
{
	uint64_t end = now + time;
	while (events != NULL && events->time <= end) {
		struct event *event = events;
		events = event->next;
		now = event->time;
		current = event->process;
		if (current->runs && current->blocked_until > now) {
			event->time = current->blocked_until;
			insert(event);
			continue;
		}
		if (current->runs) {
			uv_update_time(&current->node.loop);
			event->run(current, event->argument);
			check_safety(current);
		}
		free(event);
	}
	current = NULL;
	now = end;
}

void note(const char *format, ...)
{
	if (is_traced) {
		va_list arguments;
		va_start(arguments, format);
		dprintf(2, "%" PRIu64 " ", now);
		vdprintf(2, format, arguments);
		dprintf(2, "\n");
		va_end(arguments);
	}
}

void violated(const char *format, ...)
{
	EACH(machine) {
		if (machine->process == NULL) {
			continue;
		}
		struct raft *raft = &machine->process->node.raft;
		char roles[] = "-----";
		for (unsigned i = 0; i < raft->configuration.n; i++) {
			roles[raft->configuration.servers[i].id - 1] = "bVs"[raft->configuration.servers[i].role];
		}
		note("%s: runs %d, state %d, term %" PRIu64 ", log %" PRIu64 " of term %" PRIu64 ", stored %" PRIu64 ", applied %" PRIu64
		     ", roles %s, sync %" PRIu64,
		     machine->address, runs(machine), raft->state, raft->current_term, logLastIndex(raft->log), logLastTerm(raft->log),
		     raft->last_stored, raft->last_applied, roles, machine->disk.sync_time);
	}
	va_list arguments;
	va_start(arguments, format);
	vdprintf(2, format, arguments);
	dprintf(2, "\n");
	_exit(1);
}

/* Returns the number of seeds that have failed, and of paths that no seed has reached. A single seed prints its events. */
uint64_t quorate_engine_simulate(const struct library *rust, uint64_t first, uint64_t count)
{
	library = rust;
	is_traced = count == 1;
	counts = mmap(NULL, sizeof *counts, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	uint64_t failed = 0;
	for (uint64_t seed = first; seed < first + count; seed++) {
		pid_t child = fork();
		if (child == 0) {
			chance = seed;
			run_scenario(seed);
			_exit(0);
		}
		int status;
		if (child < 0 || waitpid(child, &status, 0) != child || status != 0) {
			dprintf(2, "  in seed %" PRIu64 "\n", seed);
			failed++;
		}
	}
	dprintf(2, "%" PRIu64 " seeds, of which %" PRIu64 " have failed:", count, failed);
#define PRINT(name) dprintf(2, " " #name "=%" PRIu64, counts->name), failed += count >= 100 && counts->name == 0;
	COUNTS(PRINT)
	dprintf(2, " longest_outage=%" PRIu64 "ms longest_failover=%" PRIu64 "ms\n", counts->longest_outage, counts->longest_failover);
	return failed;
}
