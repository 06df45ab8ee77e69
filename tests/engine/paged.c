/* Properties of engine/src/disk/paged.c, for generated snapshots: paged FOLDER SEED ROUNDS. LZ4's own decoder judges the files. */
#include "chores.h"
#include "disk/disk.h"

#include <errno.h>
#include <fcntl.h>
#include <lz4frame.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define MOST_DATABASES 4
#define MOST_BYTES (8 << 20)
#define REQUIRE(condition) ((condition) ? (void)0 : (fprintf(stderr, "round %u, line %d: %s\n", this_round, __LINE__, #condition), abort()))

static unsigned this_round;
static const char *folder;
static char content[MOST_BYTES], stored[2 * MOST_BYTES], decoded[MOST_BYTES];

/* What was generated. The pointers are into `content`. */
static struct {
	size_t size, count;
	struct {
		const char *name, *pages, *wal;
		uint64_t page_count, wal_size;
	} databases[MOST_DATABASES];
} given;

bool quorate_is_throwaway(const char *directory)
{
	return directory != NULL;
}

void quorate_close_slowly(int descriptor)
{
	close(descriptor);
}

static size_t below(size_t end)
{
	return (size_t)random() % end;
}

static char *append(size_t size)
{
	for (size_t i = 0; i < size; i++) {
		content[given.size + i] = (char)random();
	}
	return content + (given.size += size) - size;
}

static void append_word(uint64_t word)
{
	word = ByteFlipLe64(word);
	memcpy(append(sizeof word), &word, sizeof word);
}

/* The content is that of dqlite's fsm.c. */
static void generate(void)
{
	given.size = 0;
	append_word(1);
	append_word(given.count = below(MOST_DATABASES + 1));
	for (size_t i = 0; i < given.count; i++) {
		size_t length = below(below(2) ? 20 : 500), padded = (length / 8 + 1) * 8;
		given.databases[i].name = memset(memset(append(padded), 0, padded), 'a' + (int)i, length);
		append_word((given.databases[i].page_count = below(below(8) ? 4 : 2 * PAGES_AT_ONCE - 100)) * PAGED_SIZE);
		append_word(given.databases[i].wal_size = below(3) ? 0 : below(3) * PAGED_SIZE + below(2) * below(PAGED_SIZE));
		given.databases[i].pages = append(given.databases[i].page_count * PAGED_SIZE);
		given.databases[i].wal = append(given.databases[i].wal_size);
	}
}

/* Writes `size` bytes of the content, in pieces of any size. */
static int store(size_t size)
{
	struct paged_writer *writer;
	int code = quorate_paged_begin(folder, size, &writer);
	for (size_t done = 0, piece; code == 0 && done < size; done += piece) {
		piece = 1 + below(below(4) ? 3 * PAGED_SIZE : 9);
		piece = piece < size - done ? piece : size - done;
		code = quorate_paged_write(writer, content + done, piece);
	}
	code = code != 0 ? code : quorate_paged_finish(writer, "snapshot");
	quorate_paged_end(writer);
	return code;
}

/* Reports whether all can be read. Whatever is read must be right. */
static bool is_readable(void)
{
	struct layout *layout;
	if (quorate_read_layout(folder, "snapshot", true, &layout) != 0) {
		return false;
	}
	REQUIRE(layout->count == given.count);
	bool is_whole = true;
	for (size_t i = 0; i < layout->count; i++) {
		const struct paged_database *found = &layout->databases[i];
		REQUIRE(strcmp(found->name, given.databases[i].name) == 0 && found->page_count == given.databases[i].page_count);
		REQUIRE(found->wal_size == given.databases[i].wal_size);
		REQUIRE(found->wal_size == 0 || memcmp(found->wal, given.databases[i].wal, found->wal_size) == 0);
		REQUIRE(found->page_count == 0 || memcmp(found->first_page, given.databases[i].pages, PAGED_SIZE) == 0);
		for (size_t page = 0, run; page < found->page_count; page += run) {
			run = 1 + below(found->page_count - page < MOST_IN_RUN ? found->page_count - page : MOST_IN_RUN);
			int code = quorate_read_run(layout->descriptor, found->offset + page * PAGED_STRIDE, run, NULL, true, decoded);
			REQUIRE(code != 0 || memcmp(decoded, given.databases[i].pages + page * PAGED_SIZE, run * PAGED_SIZE) == 0);
			is_whole &= code == 0;
		}
	}
	quorate_free_layout(layout);
	return is_whole;
}

static void require_frame_of_lz4(size_t size)
{
	LZ4F_dctx *decoder;
	size_t taken = size, made = sizeof decoded;
	REQUIRE(!LZ4F_isError(LZ4F_createDecompressionContext(&decoder, LZ4F_VERSION)));
	REQUIRE(LZ4F_decompress(decoder, decoded, &made, stored, &taken, NULL) == 0);
	REQUIRE(taken == size && made == given.size && memcmp(decoded, content, made) == 0);
	LZ4F_freeDecompressionContext(decoder);
}

static void check_round(void)
{
	generate();
	REQUIRE(store(below(given.size)) == EBADMSG && store(given.size + 1 + below(2 * PAGED_SIZE)) == EBADMSG);
	REQUIRE(store(given.size) == 0 && is_readable());
	int file = open("snapshot", O_RDWR);
	ssize_t size = file < 0 ? -1 : read(file, stored, sizeof stored);
	REQUIRE(size > 0);
	require_frame_of_lz4((size_t)size);
	for (int i = 0; i < 20; i++) {
		off_t place = (off_t)below(below(2) || size < 200 ? (size_t)size : 200);
		REQUIRE(pwrite(file, &(char){ (char)(stored[place] ^ 1 << below(8)) }, 1, place) == 1);
		/* The size before a page is not read, so it may be wrong. */
		is_readable();
		REQUIRE(pwrite(file, stored + place, 1, place) == 1);
	}
	REQUIRE(ftruncate(file, (off_t)below((size_t)size)) == 0 && !is_readable());
	close(file);
}

int main(int count, char **arguments)
{
	REQUIRE(count == 4 && chdir(folder = arguments[1]) == 0);
	srandom((unsigned)atoi(arguments[2]));
	for (; this_round < (unsigned)atoi(arguments[3]); this_round++) {
		check_round();
	}
	return 0;
}
