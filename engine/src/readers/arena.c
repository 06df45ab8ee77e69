/* The memory in which a node keeps its pages: the slots of the file in shared.h.
 *
 * If the file cannot be had or cannot grow, pages come from the heap, and reads of them go through the node. */
#include "chores.h"
#include "node.h"
#include "readers/readers.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>

/* Memory is taken from the system in blocks of so many slots. */
#define BLOCK_SLOTS 64
#define BLOCK_SIZE ((size_t)BLOCK_SLOTS * SLOT_SIZE)
/* The free slots that keep their memory: a WAL needs them again after each checkpoint. With twice as many, the others lose it. */
#define SPARE_SLOTS 2048
/* The file is mapped in chunks, each with twice the blocks of the one before. */
#define FIRST_CHUNK 16u
#define MOST_CHUNKS (sizeof(void *) == 8 ? 20 : 8)
/* Linux 5.14. */
#define POPULATE_WRITE 23

struct block {
	/* A bit for each slot. */
	uint64_t used, has_memory;
};

struct arena {
	/* -1 and NULL after the node has ended. */
	int file;
	struct patches *patches;
	/* The node, and each of its databases. */
	unsigned users;
	char *chunks[MOST_CHUNKS];
	unsigned chunk_count;
	struct block *blocks;
	/* No block before `first_free` has a free slot. */
	uint32_t block_count, first_free;
	/* The free slots that have memory. No block from `spare_end` on has one. */
	uint32_t spare_count, spare_end;
	/* Whether they are losing it, and how many keep it then. */
	bool is_trimming;
	uint32_t kept_spare;
	uint64_t used_count;
	/* Whether it gets no further chunk. */
	bool is_complete;
};

static uint32_t first_block_of(unsigned chunk)
{
	return (FIRST_CHUNK << chunk) - FIRST_CHUNK;
}

static size_t size_of_chunk(unsigned chunk)
{
	return (FIRST_CHUNK << chunk) * BLOCK_SIZE;
}

void *quorate_arena_at(struct arena *arena, uint32_t slot)
{
	unsigned chunk = 31 - (unsigned)__builtin_clz(slot / BLOCK_SLOTS / FIRST_CHUNK + 1);
	return arena->chunks[chunk] + (size_t)(slot - first_block_of(chunk) * BLOCK_SLOTS) * SLOT_SIZE;
}

uint32_t quorate_arena_slot_of(struct arena *arena, const void *page)
{
	for (unsigned chunk = arena->chunk_count; chunk-- > 0;) {
		uintptr_t offset = (uintptr_t)page - (uintptr_t)arena->chunks[chunk];
		if (offset < size_of_chunk(chunk)) {
			return first_block_of(chunk) * BLOCK_SLOTS + (uint32_t)(offset / SLOT_SIZE);
		}
	}
	return 0;
}

static bool add_chunk(struct arena *arena)
{
	unsigned chunk = arena->chunk_count;
	uint32_t count = first_block_of(chunk + 1);
	arena->is_complete = arena->is_complete || chunk == MOST_CHUNKS || (chunk > 0 && !quorate_may_map(size_of_chunk(chunk)));
	struct block *blocks = arena->is_complete ? NULL : realloc(arena->blocks, count * sizeof *blocks);
	if (blocks == NULL) {
		return false;
	}
	arena->blocks = blocks;
	char *start = mmap(NULL, size_of_chunk(chunk), PROT_READ | PROT_WRITE, MAP_SHARED, arena->file,
			   (off_t)arena->block_count * (off_t)BLOCK_SIZE);
	if (start == MAP_FAILED) {
		return false;
	}
	/* A child of the program has no business with the pages of its parent's node. */
	madvise(start, size_of_chunk(chunk), MADV_DONTFORK);
	while (arena->block_count < count) {
		blocks[arena->block_count++] = (struct block){ 0 };
	}
	arena->chunks[arena->chunk_count++] = start;
	return true;
}

static void add_spare(struct arena *arena, uint32_t block, uint32_t count)
{
	arena->spare_count += count;
	arena->spare_end = block < arena->spare_end ? arena->spare_end : block + 1;
}

/* A write to a part of the file that has no memory could raise SIGBUS, and a file beyond the limit SIGXFSZ. */
static bool give_memory(struct arena *arena, uint32_t block)
{
	off_t offset = (off_t)block * (off_t)BLOCK_SIZE;
	struct rlimit limit;
	if (getrlimit(RLIMIT_FSIZE, &limit) != 0 || limit.rlim_cur < (rlim_t)offset + BLOCK_SIZE) {
		return false;
	}
	while (fallocate(arena->file, 0, offset, BLOCK_SIZE) != 0) {
		if (errno != EINTR) {
			return false;
		}
	}
	/* This only saves a fault for each page. */
	madvise(quorate_arena_at(arena, block * BLOCK_SLOTS), BLOCK_SIZE, POPULATE_WRITE);
	add_spare(arena, block, (uint32_t)__builtin_popcountll(~arena->blocks[block].has_memory));
	arena->blocks[block].has_memory = UINT64_MAX;
	return true;
}

/* If this fails, the slots only keep their memory. */
static void take_memory(struct arena *arena, uint64_t first, uint64_t count)
{
	fallocate(arena->file, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, (off_t)(first * SLOT_SIZE), (off_t)(count * SLOT_SIZE));
}

/* Gives the memory of the last free slots to the system, and reports whether more is left to give. */
static bool trim(void *context, uint64_t until)
{
	struct arena *arena = context;
	while (arena->spare_count > arena->kept_spare) {
		if (uv_hrtime() >= until) {
			return arena->is_trimming = arena->patches->node->running;
		}
		struct block *block = &arena->blocks[--arena->spare_end];
		uint64_t spare = block->has_memory & ~block->used;
		arena->spare_count -= (uint32_t)__builtin_popcountll(spare);
		block->has_memory = block->used;
		for (unsigned first = 0, end; first < BLOCK_SLOTS; first = end + 1) {
			for (end = first; end < BLOCK_SLOTS && (spare >> end & 1) != 0; end++) {
			}
			if (end > first) {
				take_memory(arena, (uint64_t)arena->spare_end * BLOCK_SLOTS + first, end - first);
			}
		}
	}
	return arena->is_trimming = false;
}

void *quorate_arena_take(struct arena *arena)
{
	while (arena->first_free < arena->block_count && arena->blocks[arena->first_free].used == UINT64_MAX) {
		arena->first_free++;
	}
	uint32_t index = arena->first_free;
	if (index == arena->block_count && !add_chunk(arena)) {
		return NULL;
	}
	struct block *block = &arena->blocks[index];
	unsigned bit = (unsigned)__builtin_ctzll(~block->used);
	if ((block->has_memory >> bit & 1) == 0 && !give_memory(arena, index)) {
		return NULL;
	}
	arena->spare_count--;
	arena->used_count++;
	block->used |= UINT64_C(1) << bit;
	return quorate_arena_at(arena, index * BLOCK_SLOTS + bit);
}

static void begin_trimming(struct arena *arena, uint32_t kept)
{
	arena->kept_spare = arena->is_trimming && arena->kept_spare < kept ? arena->kept_spare : kept;
	if (!arena->is_trimming && arena->patches != NULL && !(arena->is_trimming = quorate_begin_slices(arena->patches, trim, arena))) {
		trim(arena, UINT64_MAX);
	}
}

void quorate_arena_trim(struct arena *arena)
{
	if (arena != NULL && arena->spare_count > BLOCK_SLOTS) {
		begin_trimming(arena, BLOCK_SLOTS);
	}
}

uint64_t quorate_arena_size(const struct arena *arena)
{
	return arena == NULL ? 0 : (arena->used_count + arena->spare_count) * SLOT_SIZE;
}

void quorate_arena_give_back(struct arena *arena, uint32_t slot)
{
	uint32_t index = slot / BLOCK_SLOTS;
	struct block *block = &arena->blocks[index];
	block->used &= ~(UINT64_C(1) << slot % BLOCK_SLOTS);
	arena->first_free = index < arena->first_free ? index : arena->first_free;
	add_spare(arena, index, 1);
	arena->used_count--;
	if (arena->spare_count > 2 * SPARE_SLOTS) {
		begin_trimming(arena, SPARE_SLOTS);
	}
}

void quorate_describe_process(struct shared_node *node)
{
	struct stat clock;
	snprintf(node->build, sizeof node->build, SHARED_FORMAT " %s", sqlite3_sourceid());
	node->clock = stat("/proc/self/ns/time", &clock) == 0 ? clock.st_ino : 0;
}

struct arena *quorate_arena_open(struct patches *patches)
{
	struct arena *arena = calloc(1, sizeof *arena);
	if (arena == NULL) {
		return NULL;
	}
	arena->users = 1;
	arena->patches = patches;
	arena->file = memfd_create("quorate-pages", MFD_CLOEXEC);
	struct shared_node *node = arena->file < 0 ? NULL : quorate_arena_take(arena);
	if (node == NULL) {
		quorate_arena_close(arena);
		return NULL;
	}
	quorate_describe_process(node);
	node->pages_format = PAGES_FORMAT;
	return arena;
}

/* A reader of any release uses only the pages of its own build. */
void quorate_arena_refuse_readers(struct arena *arena)
{
	struct shared_node *node = quorate_arena_at(arena, 0);
	snprintf(node->build, sizeof node->build, "with loadable extensions");
}

/* The C library's list is for robust mutexes, of which the loop has none. */
void quorate_arena_own(struct arena *arena)
{
	struct shared_node *node = quorate_arena_at(arena, 0);
	struct futex_list *list = &node->robust;
	if (list->first == NULL) {
		*list = (struct futex_list){ .first = &list->entry,
					     .futex_offset = (char *)&node->owner - (char *)&list->entry,
					     .entry = list };
		if (syscall(SYS_set_robust_list, list, offsetof(struct futex_list, entry)) == 0) {
			node->owner = (uint32_t)syscall(SYS_gettid);
		}
	}
}

int quorate_arena_file(const struct arena *arena)
{
	return arena->file;
}

struct arena *quorate_arena_use(struct arena *arena)
{
	arena->users++;
	return arena;
}

void quorate_arena_release(struct arena *arena)
{
	if (--arena->users == 0) {
		for (unsigned chunk = 0; chunk < arena->chunk_count; chunk++) {
			munmap(arena->chunks[chunk], size_of_chunk(chunk));
		}
		free(arena->blocks);
		free(arena);
	}
}

/* The databases of a node that has ended are never read again. */
void quorate_arena_close(struct arena *arena)
{
	if (arena->file >= 0) {
		take_memory(arena, 0, (uint64_t)arena->block_count * BLOCK_SLOTS);
		close(arena->file);
		arena->file = -1;
	}
	arena->patches = NULL;
	quorate_arena_release(arena);
}
