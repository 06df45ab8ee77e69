/* Writes a snapshot in the form whose pages can be read one by one, and finds them in it.
 *
 * That is a frame of LZ4 (its doc/lz4_Frame_format.md) whose blocks are not compressed, and have checksums. Its content is dqlite's
 * (fsm.c): a format and a count, and for each database a name, two sizes, the pages, and a WAL. There is one block for the first two words,
 * one for each name with its sizes, and one for each SLOT_SIZE bytes of the rest. */
#include "chores.h"
#include "disk/disk.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include "src/raft/uv_fs.h"
#include "src/raft/uv_os.h"

/* The magic number; independent blocks with checksums, and a size of the content; blocks of at most 64 KiB. */
static const uint8_t signature[] = { 0x04, 0x22, 0x4d, 0x18, 0x78, 0x40 };
#define WORD sizeof(uint64_t)
#define HEADER_SIZE (sizeof signature + WORD + 1)
/* Of the size before a block, of the checksum behind it, and of the end mark. */
#define MARK sizeof(uint32_t)
#define IS_PLAIN UINT32_C(0x80000000)
#define SNAPSHOT_FORMAT 1

#define BUFFER_SIZE (PAGES_AT_ONCE * PAGED_STRIDE)
/* No more than twice this is dirty in the kernel, where a small cgroup could not take it back, and a sync of the log might wait for it. */
#define WRITTEN_BACK (4 << 20)

struct paged_writer {
	int descriptor;
	const char *directory;
	/* Empty once the file has its name. */
	char path[UV__PATH_SZ];
	enum { HEAD, NAME, SIZES, PAGES, WAL, END } part;
	/* What is still to come: bytes of the content, databases, and bytes of the current one. */
	uint64_t left, databases, pages_left, wal_left;
	/* The bytes in the file, and those that are on their way to the disk. */
	uint64_t written, flushed;
	/* The buffer has whole blocks up to `used`. The next has so many bytes, and is looked at when it has `wanted`. */
	size_t used, block, wanted;
	char buffer[BUFFER_SIZE + PAGED_STRIDE + MARK];
};

static uint64_t word_at(const char *bytes)
{
	uint64_t word;
	memcpy(&word, bytes, WORD);
	return le64toh(word);
}

static uint32_t mark_at(const char *bytes)
{
	uint32_t mark;
	memcpy(&mark, bytes, MARK);
	return le32toh(mark);
}

static void put_mark(char *place, uint32_t mark)
{
	memcpy(place, &(uint32_t){ htole32(mark) }, MARK);
}

static char sum_of_header(const char *header)
{
	return (char)(XXH32(header + MARK, HEADER_SIZE - MARK - 1, 0) >> 8);
}

int quorate_paged_begin(const char *directory, uint64_t size, struct paged_writer **made)
{
	struct paged_writer *writer = *made = calloc(1, sizeof *writer);
	if (writer == NULL) {
		return ENOMEM;
	}
	writer->directory = directory;
	writer->left = size;
	writer->wanted = 2 * WORD;
	memcpy(writer->buffer, signature, sizeof signature);
	memcpy(writer->buffer + sizeof signature, &(uint64_t){ htole64(size) }, WORD);
	writer->buffer[HEADER_SIZE - 1] = sum_of_header(writer->buffer);
	writer->used = HEADER_SIZE;
	/* dqlite removes such a file at its start. */
	snprintf(writer->path, sizeof writer->path, "%s/" TMP_FILE_PREFIX "XXXXXX", directory);
	if ((writer->descriptor = mkostemp(writer->path, O_CLOEXEC)) < 0) {
		writer->path[0] = '\0';
		return errno;
	}
	return 0;
}

static int flush(struct paged_writer *writer)
{
	for (size_t done = 0; done < writer->used;) {
		ssize_t size = write(writer->descriptor, writer->buffer + done, writer->used - done);
		if (size <= 0 && (size == 0 || errno != EINTR)) {
			return size == 0 ? EIO : errno;
		}
		done += size < 0 ? 0 : (size_t)size;
	}
	writer->written += writer->used;
	writer->used = 0;
	if (writer->written - writer->flushed < WRITTEN_BACK || quorate_is_throwaway(writer->directory)) {
		return 0;
	}
	/* An error that this reports would be missing at the sync. */
	int code = sync_file_range(writer->descriptor, (off_t)(writer->flushed < 2 * WRITTEN_BACK ? 0 : writer->flushed - 2 * WRITTEN_BACK),
				   0, SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE);
	writer->flushed = writer->written;
	return code == 0 || errno == ENOSYS ? 0 : errno;
}

/* The block has the bytes that were wanted. Ends it, or wants more. */
static int advance(struct paged_writer *writer)
{
	char *block = writer->buffer + writer->used + MARK;
	size_t size = writer->block;
	switch (writer->part) {
	case HEAD:
		if (word_at(block) != SNAPSHOT_FORMAT) {
			return EBADMSG;
		}
		writer->databases = word_at(block + WORD);
		break;
	case NAME:
		writer->part = memchr(block + size - WORD, '\0', WORD) == NULL ? NAME : SIZES;
		writer->wanted += writer->part == NAME ? WORD : 2 * WORD;
		return writer->wanted > SLOT_SIZE ? EBADMSG : 0;
	case SIZES:
		writer->databases--;
		writer->pages_left = word_at(block + size - 2 * WORD);
		writer->wal_left = word_at(block + size - WORD);
		if (writer->pages_left % SLOT_SIZE != 0) {
			return EBADMSG;
		}
		break;
	default:
		*(writer->part == PAGES ? &writer->pages_left : &writer->wal_left) -= size;
	}
	put_mark(block - MARK, (uint32_t)size | IS_PLAIN);
	put_mark(block + size, XXH32(block, size, 0));
	writer->used += size + 2 * MARK;
	writer->block = 0;
	writer->part = writer->pages_left > 0 ? PAGES : writer->wal_left > 0 ? WAL : writer->databases > 0 ? NAME : END;
	writer->wanted = writer->part == NAME ? WORD : writer->part == WAL && writer->wal_left < SLOT_SIZE ? writer->wal_left : SLOT_SIZE;
	return writer->used < BUFFER_SIZE ? 0 : flush(writer);
}

int quorate_paged_write(struct paged_writer *writer, const char *bytes, size_t size)
{
	int code = size > writer->left ? EBADMSG : 0;
	for (size_t part; code == 0 && size > 0; bytes += part, size -= part) {
		part = writer->wanted - writer->block < size ? writer->wanted - writer->block : size;
		memcpy(writer->buffer + writer->used + MARK + writer->block, bytes, part);
		writer->left -= part;
		writer->block += part;
		code = writer->part == END ? EBADMSG : writer->block == writer->wanted ? advance(writer) : 0;
	}
	return code;
}

static int sync_directory(const char *directory)
{
	int descriptor = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int code = descriptor < 0 || fsync(descriptor) != 0 ? errno : 0;
	if (descriptor >= 0) {
		close(descriptor);
	}
	return code;
}

int quorate_paged_finish(struct paged_writer *writer, const char *name)
{
	if (writer->part != END || writer->left > 0) {
		return EBADMSG;
	}
	put_mark(writer->buffer + writer->used, 0);
	writer->used += MARK;
	char path[UV__PATH_SZ];
	snprintf(path, sizeof path, "%s/%s", writer->directory, name);
	bool syncs = !quorate_is_throwaway(writer->directory);
	int code = flush(writer);
	if (code != 0 || (syncs && fsync(writer->descriptor) != 0) || rename(writer->path, path) != 0) {
		return code != 0 ? code : errno;
	}
	writer->path[0] = '\0';
	return syncs ? sync_directory(writer->directory) : 0;
}

void quorate_paged_end(struct paged_writer *writer)
{
	if (writer == NULL) {
		return;
	}
	if (writer->path[0] != '\0') {
		unlink(writer->path);
	}
	quorate_close_slowly(writer->descriptor);
	free(writer);
}

/* Reads the block at `*offset`, and moves that behind it. */
static int read_block(int descriptor, uint64_t *offset, char block[SLOT_SIZE], size_t *size)
{
	char bytes[PAGED_STRIDE];
	ssize_t count = pread(descriptor, bytes, sizeof bytes, (off_t)*offset);
	if (count < (ssize_t)(2 * MARK)) {
		return count < 0 ? errno : EBADMSG;
	}
	*size = mark_at(bytes) ^ IS_PLAIN;
	if (*size > (size_t)count - 2 * MARK || XXH32(bytes + MARK, *size, 0) != mark_at(bytes + MARK + *size)) {
		return EBADMSG;
	}
	memcpy(block, bytes + MARK, *size);
	*offset += *size + 2 * MARK;
	return 0;
}

/* Reads the blocks that have so many bytes into a new allocation. */
static int read_blocks(int descriptor, uint64_t offset, uint64_t size, char **bytes)
{
	int code = (*bytes = malloc(size + SLOT_SIZE)) == NULL ? ENOMEM : 0;
	size_t part = 0;
	for (uint64_t done = 0; code == 0 && done < size; done += part) {
		code = read_block(descriptor, &offset, *bytes + done, &part);
		code = code == 0 && part != (size - done < SLOT_SIZE ? size - done : SLOT_SIZE) ? EBADMSG : code;
	}
	return code;
}

static int read_database(int descriptor, uint64_t *offset, uint64_t end, bool wants_bytes, struct paged_database *database)
{
	char block[SLOT_SIZE];
	size_t size = 0;
	int code = read_block(descriptor, offset, block, &size);
	if (code != 0 || size < 3 * WORD) {
		return code != 0 ? code : EBADMSG;
	}
	uint64_t first = *offset, pages = word_at(block + size - 2 * WORD), wal_size = word_at(block + size - WORD);
	if (pages > end || wal_size > end) {
		return EBADMSG;
	}
	*database = (struct paged_database){ strndup(block, size - 2 * WORD), first + MARK, pages / SLOT_SIZE, .wal_size = wal_size };
	uint64_t wal = first + database->page_count * PAGED_STRIDE;
	*offset = wal + wal_size + (wal_size + SLOT_SIZE - 1) / SLOT_SIZE * 2 * MARK;
	if (database->name == NULL || !wants_bytes) {
		return database->name == NULL ? ENOMEM : 0;
	}
	code = pages == 0 ? 0 : read_blocks(descriptor, first, SLOT_SIZE, &database->first_page);
	return code != 0 || wal_size == 0 ? code : read_blocks(descriptor, wal, wal_size, &database->wal);
}

/* Reads the number of databases, and the size of the file. */
static int read_head(int descriptor, uint64_t *offset, uint64_t *count, uint64_t *end)
{
	char block[SLOT_SIZE] = { 0 };
	struct stat status;
	if (fstat(descriptor, &status) != 0 || pread(descriptor, block, HEADER_SIZE, 0) < 0) {
		return errno;
	}
	if (memcmp(block, signature, sizeof signature) != 0) {
		return EPROTO;
	}
	size_t size = 0;
	int code = block[HEADER_SIZE - 1] != sum_of_header(block) ? EBADMSG : read_block(descriptor, offset, block, &size);
	*count = word_at(block + WORD);
	*end = (uint64_t)status.st_size;
	return code == 0 && (size != 2 * WORD || word_at(block) != SNAPSHOT_FORMAT || *count > *end / WORD) ? EBADMSG : code;
}

int quorate_read_layout(const char *directory, const char *name, bool wants_bytes, struct layout **found)
{
	char path[UV__PATH_SZ];
	snprintf(path, sizeof path, "%s/%s", directory, name);
	int descriptor = open(path, O_RDONLY | O_CLOEXEC);
	if (descriptor < 0) {
		return errno;
	}
	uint64_t offset = HEADER_SIZE, count = 0, end = 0;
	int code = read_head(descriptor, &offset, &count, &end);
	struct layout *layout = code != 0 ? NULL : calloc(1, sizeof *layout + count * sizeof *layout->databases);
	if (layout == NULL) {
		close(descriptor);
		return code != 0 ? code : ENOMEM;
	}
	layout->descriptor = descriptor;
	snprintf(layout->name, sizeof layout->name, "%s", name);
	while (code == 0 && layout->count < count) {
		code = read_database(descriptor, &offset, end, wants_bytes, &layout->databases[layout->count++]);
	}
	code = code == 0 && offset + MARK != end ? EBADMSG : code;
	if (code != 0) {
		quorate_free_layout(layout);
	} else {
		*found = layout;
	}
	return code;
}

void quorate_free_layout(struct layout *layout)
{
	if (layout == NULL) {
		return;
	}
	for (size_t i = 0; i < layout->count; i++) {
		free(layout->databases[i].name);
		free(layout->databases[i].first_page);
		free(layout->databases[i].wal);
	}
	quorate_close_slowly(layout->descriptor);
	free(layout);
}
