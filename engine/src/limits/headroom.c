/* What Linux says of the memory that the process may use, and of how much is left: by the machine, its cgroups, and its rlimits.
 *
 * account.c gives that out. A file that cannot be read sets no limit. The files are those of Linux's
 * Documentation/admin-guide/cgroup-v2.rst and cgroup-v1/memory.rst. */
#include "chores.h"
#include "limits/limits.h"
#include "node.h"
#include "requests/requests.h"

#include <ctype.h>
#include <fcntl.h>
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

/* The addresses that stay for the log and for small statements: so many, and a fraction of the limit. That fraction of the memory stays
 * for the lists of pages. */
#define RESERVE (24 * MIB)
#define RESERVE_FRACTION 64
/* Of a larger memory, only as much counts as the data needs. Other programs may fill a large machine, and leave a small node enough. */
#define COUNTED_MEMORY (1024 * MIB)
/* A block or a stack leaves this much of the addresses. */
#define LEAST_RESERVE MIB
/* What the commit that deletes all data needs beside its entry: the padding of its copy, and the stacks of threads that start meanwhile. */
#define BESIDE_COMMIT (LARGE_WORK + INT64_C(3) * STACK_SIZE)
/* A cgroup is also charged for the code that runs, for the page tables of the heap and of the shared pages, and for each socket. */
#define FOR_CODE MIB
#define TABLE_FRACTION 256
#define FOR_SOCKET (16 * KIB)
#define TEXT_SIZE 4096

struct amounts {
	/* The last is without the reserve. */
	int64_t size, left, room;
};

static const struct hierarchy {
	const char *line, *mount, *limit, *anonymous, *shared, *swap_limit;
	/* The lists of the pages that Linux cannot drop. */
	const char *active, *inactive, *unevictable;
} hierarchies[] = {
	{ "\n0::", "/sys/fs/cgroup", "memory.max", "\nanon ", "\nshmem ", "memory.swap.max", "\nactive_anon ", "\ninactive_anon ",
	  "\nunevictable " },
	{ ":memory:", "/sys/fs/cgroup/memory", "memory.limit_in_bytes", "\ntotal_rss ", "\ntotal_shmem ", "memory.memsw.limit_in_bytes",
	  "\ntotal_active_anon ", "\ntotal_inactive_anon ", "\ntotal_unevictable " },
};

static _Atomic int64_t kept_addresses, room_for_data, all_data;

/* Each line of the text follows a line feed. */
static const char *read_text(const char *folder, const char *name, char text[TEXT_SIZE])
{
	int file = snprintf(text, TEXT_SIZE, "%s/%s", folder, name) < TEXT_SIZE ? open(text, O_RDONLY | O_CLOEXEC) : -1;
	ssize_t size = file < 0 ? 0 : read(file, text + 1, TEXT_SIZE - 2);
	if (file >= 0) {
		close(file);
	}
	text[0] = '\n';
	text[size < 0 ? 1 : size + 1] = '\0';
	return text;
}

static int64_t number_after(const char *text, const char *label, int64_t otherwise)
{
	const char *found = strstr(text, label), *rest = found == NULL ? "" : found + strlen(label);
	rest += strspn(rest, " \t");
	return isdigit((unsigned char)*rest) ? quorate_least(strtoll(rest, NULL, 10), UNLIMITED) : otherwise;
}

static void narrow(struct memory_amounts *amounts, int64_t size, int64_t used, int64_t spare)
{
	int64_t left = size - used + spare - quorate_least(size, COUNTED_MEMORY + all_data) / RESERVE_FRACTION;
	amounts->size = quorate_least(amounts->size, size);
	if (left < amounts->left) {
		amounts->left = left;
		amounts->used = used;
	}
}

/* Returns what the kernel holds for a group and cannot take back. Only version 2 tells that. */
static int64_t held_by_kernel(const char *statistics, int64_t otherwise)
{
	int64_t sum = 0;
	for (const char *const *label = (const char *[]){ "\nsock ", "\nkernel_stack ", "\npagetables ", "\nslab_unreclaimable ", NULL };
	     *label != NULL; label++) {
		sum += number_after(statistics, *label, 0);
	}
	return sum > otherwise ? sum : otherwise;
}

static void narrow_by_group(struct memory_amounts *amounts, const struct hierarchy *kind, const char *folder, int64_t swap, int64_t sockets)
{
	char text[TEXT_SIZE];
	int64_t limit = number_after(read_text(folder, kind->limit, text), "\n", UNLIMITED);
	/* Above this, Linux all but stops the group. */
	int64_t high = kind == hierarchies ? number_after(read_text(folder, "memory.high", text), "\n", UNLIMITED) : UNLIMITED;
	limit = quorate_least(limit, high);
	if (limit == UNLIMITED) {
		return;
	}
	/* The kernel takes back the pages of files, and those that were freed by MADV_FREE: these count as anonymous, but are in no list.
	 */
	read_text(folder, "memory.stat", text);
	int64_t listed = number_after(text, kind->active, UNLIMITED) + number_after(text, kind->inactive, UNLIMITED) +
			 number_after(text, kind->unevictable, 0);
	int64_t used = quorate_least(number_after(text, kind->anonymous, 0) + number_after(text, kind->shared, 0), listed) + FOR_CODE +
		       held_by_kernel(text, limit / TABLE_FRACTION + sockets * FOR_SOCKET);
	if (swap > 0) {
		/* Version 1 has one limit for memory and swap. */
		int64_t taken = kind == hierarchies ? number_after(read_text(folder, "memory.swap.current", text), "\n", 0)
						    : limit + number_after(text, "\ntotal_swap ", 0);
		swap = quorate_least(swap, number_after(read_text(folder, kind->swap_limit, text), "\n", UNLIMITED) - taken);
	}
	narrow(amounts, limit, used, swap);
}

/* A line of arcstats has a name, the number of a type, and the value. */
static int64_t figure_of_zfs(const char *text, const char *label)
{
	const char *line = strstr(text, label), *type = line == NULL ? "" : line + strlen(label);
	return number_after(type + strspn(type, " "), " ", 0);
}

/* ZFS gives back its cache down to `c_min`, which Linux does not count as available. */
static int64_t spare_cache_of_zfs(void)
{
	char text[TEXT_SIZE];
	read_text("/proc/spl/kstat/zfs", "arcstats", text);
	int64_t size = figure_of_zfs(text, "\nsize ");
	return size - quorate_least(size, figure_of_zfs(text, "\nc_min "));
}

struct memory_amounts quorate_measure_memory(int64_t sockets)
{
	struct memory_amounts amounts = { UNLIMITED, 0, UNLIMITED };
	char text[TEXT_SIZE], folder[TEXT_SIZE];
	read_text("/proc", "meminfo", text);
	int64_t swap = KIB * number_after(text, "\nSwapFree:", 0), total = KIB * number_after(text, "\nMemTotal:", UNLIMITED / KIB);
	int64_t available = KIB * number_after(text, "\nMemAvailable:", total / KIB);
	narrow(&amounts, total, total - quorate_least(available + spare_cache_of_zfs(), total), swap);
	read_text("/proc/self", "cgroup", text);
	for (const struct hierarchy *kind = hierarchies; kind < hierarchies + sizeof hierarchies / sizeof *hierarchies; kind++) {
		const char *path = strstr(text, kind->line);
		if (path == NULL) {
			continue;
		}
		path += strlen(kind->line);
		snprintf(folder, sizeof folder, "%s%.*s/", kind->mount, (int)strcspn(path, "\n"), path);
		/* Each group above has its limit too. A container may have its own at the top, whatever the path. */
		for (char *end; (end = strrchr(folder + strlen(kind->mount), '/')) != NULL;) {
			*end = '\0';
			narrow_by_group(&amounts, kind, folder, swap, sockets);
		}
	}
	return amounts;
}

static struct amounts measure_addresses(void)
{
	struct amounts amounts = { UNLIMITED, UNLIMITED, UNLIMITED };
	char text[TEXT_SIZE];
	for (int is_data = 0; is_data <= 1; is_data++) {
		struct rlimit limit;
		if (getrlimit(is_data ? RLIMIT_DATA : RLIMIT_AS, &limit) == 0 && limit.rlim_cur < (uint64_t)UNLIMITED) {
			int64_t used = KIB * number_after(read_text("/proc/self", "status", text), is_data ? "\nVmData:" : "\nVmSize:", 0);
			int64_t size = (int64_t)limit.rlim_cur, reserve = RESERVE + size / RESERVE_FRACTION;
			amounts.size = quorate_least(amounts.size, size);
			amounts.left = quorate_least(amounts.left, size - used);
			amounts.room = quorate_least(amounts.room, size - used - reserve);
		}
	}
	return amounts;
}

uint64_t quorate_memory_size(void)
{
	return (uint64_t)quorate_measure_memory(0).size;
}

uint64_t quorate_address_size(void)
{
	return (uint64_t)measure_addresses().size;
}

void quorate_count_data(int64_t more)
{
	all_data += more;
}

void quorate_keep_addresses(uint64_t bytes)
{
	kept_addresses = (int64_t)bytes;
	room_for_data =
		RESERVE + quorate_least(kept_addresses, quorate_least(quorate_measure_memory(0).size, measure_addresses().size) / 4);
}

int64_t quorate_room_for_data(void)
{
	return room_for_data;
}

static int do_nothing(struct raft_io_async_work *work)
{
	(void)work;
	return 0;
}

static void ignore_end(struct raft_io_async_work *work, int status)
{
	(void)work, (void)status;
}

/* libuv starts its threads with its first work, and aborts if there is no room for their stacks by then. */
void quorate_start_pool(struct patches *patches)
{
	struct raft_io_async_work *work = &patches->limits.first_work;
	if (work->work == NULL) {
		work->work = do_nothing;
		if (measure_addresses().size < UNLIMITED &&
		    patches->node->raft_io.async_work(&patches->node->raft_io, work, ignore_end) != 0) {
			work->work = NULL;
		}
	}
}

/* The heap keeps the addresses of what it has freed, so a block may need no new ones. */
static bool fits_addresses(struct amounts addresses, int64_t bytes)
{
	if (bytes <= addresses.room) {
		return true;
	}
	int64_t before = measure_addresses().room;
	void *volatile block = malloc((size_t)bytes);
	bool fits = block != NULL && before - measure_addresses().room <= (addresses.room > 0 ? addresses.room : 0);
	free(block);
	return fits;
}

bool quorate_has_addresses(uint64_t bytes)
{
	return bytes <= LARGE_WORK || fits_addresses(measure_addresses(), (int64_t)bytes);
}

/* The heap needs most of the addresses that a limit leaves. */
bool quorate_may_map(uint64_t bytes)
{
	struct rlimit limit;
	return getrlimit(RLIMIT_AS, &limit) != 0 || limit.rlim_cur == RLIM_INFINITY ||
	       (bytes <= limit.rlim_cur / 8 && (int64_t)bytes <= measure_addresses().room);
}

/* What the heap has freed and still has the addresses of. Half of it is taken to be in pieces that are too small. */
static int64_t reusable(void)
{
#ifndef __GLIBC__
	return 0;
#elif __GLIBC_PREREQ(2, 33)
	return (int64_t)(mallinfo2().fordblks / 2);
#else
	return (unsigned)mallinfo().fordblks / 2;
#endif
}

int64_t quorate_addresses_left(int64_t wanted, int64_t block)
{
	struct amounts addresses = measure_addresses();
	addresses.room = addresses.left - LEAST_RESERVE;
	bool needs_heap = addresses.left < wanted + LARGE_WORK && block > 0;
	return addresses.left + (needs_heap && fits_addresses(addresses, block) ? reusable() : 0);
}

int64_t quorate_addresses_for_bulk(int64_t bytes)
{
	struct amounts addresses = measure_addresses();
	addresses.room -= quorate_least(kept_addresses + BESIDE_COMMIT, addresses.size / 4);
	return addresses.room < bytes && fits_addresses(addresses, bytes) ? bytes : addresses.room;
}

/* With less than a stack, the C library can only give that of a thread which has ended. */
bool quorate_has_room_for_stack(int64_t beside)
{
	int64_t left = measure_addresses().left;
	return left < STACK_SIZE || left >= STACK_SIZE + LEAST_RESERVE + beside;
}
