/* Reads a snapshot from its file in pieces. dqlite would have all of it in memory for each follower that gets it. */
#include "chores.h"

#include <fcntl.h>
#include <lz4frame.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define PIECE (256 * 1024)

struct snapshot_file {
	struct chore chore;
	/* For a piece that a thread reads: whether it does, whether this was closed meanwhile, and who goes on. */
	bool is_reading, is_closed;
	uv_write_t *write;
	uv_write_cb resume;
	/* What it has read. */
	bool has_piece;
	long size;
	char *piece;
	int descriptor;
	/* Opening reads nothing, since the loop does it. */
	bool has_header;
	/* NULL unless the file is compressed. */
	LZ4F_dctx *decoder;
	/* The bytes of the snapshot that are still to come, and the part of `input` that is not used yet. */
	uint64_t left;
	size_t from, to;
	char input[PIECE], output[PIECE];
};

void quorate_snapshot_close(struct snapshot_file *file)
{
	if (file != NULL && file->is_reading) {
		file->is_closed = true;
	} else if (file != NULL) {
		LZ4F_freeDecompressionContext(file->decoder);
		close(file->descriptor);
		free(file);
	}
}

static bool has_input(struct snapshot_file *file)
{
	if (file->from == file->to) {
		ssize_t count = read(file->descriptor, file->input, PIECE);
		file->from = 0;
		file->to = count < 0 ? 0 : (size_t)count;
	}
	return file->from < file->to;
}

static bool read_header(struct snapshot_file *file)
{
	struct stat status;
	if (fstat(file->descriptor, &status) != 0 || !has_input(file)) {
		return false;
	}
	file->left = (uint64_t)status.st_size;
	if (memcmp(file->input, "\x04\x22\x4d\x18", 4) != 0) {
		return true;
	}
	LZ4F_frameInfo_t frame = { 0 };
	file->from = file->to;
	if (LZ4F_isError(LZ4F_createDecompressionContext(&file->decoder, LZ4F_VERSION)) ||
	    LZ4F_isError(LZ4F_getFrameInfo(file->decoder, &frame, file->input, &file->from))) {
		return false;
	}
	file->left = frame.contentSize;
	return file->left > 0;
}

struct snapshot_file *quorate_snapshot_open(const char *path)
{
	struct snapshot_file *file = calloc(1, sizeof *file);
	if (file == NULL || (file->descriptor = open(path, O_RDONLY | O_CLOEXEC)) < 0) {
		free(file);
		return NULL;
	}
	return file;
}

/* The last piece is held back until the checksum of the whole is known to be right. */
static long decode(struct snapshot_file *file)
{
	size_t size = 0, wanted = 1;
	while (wanted != 0 && (size < PIECE || size == file->left)) {
		bool has_more = has_input(file);
		size_t used = file->to - file->from, made = PIECE - size;
		wanted = LZ4F_decompress(file->decoder, file->output + size, &made, file->input + file->from, &used, NULL);
		if (LZ4F_isError(wanted) || (made == 0 && (!has_more || used == 0))) {
			return -1;
		}
		file->from += used;
		size += made;
	}
	return (long)size;
}

long quorate_snapshot_read(struct snapshot_file *file, char **piece)
{
	if (file->has_piece) {
		file->has_piece = false;
		*piece = file->piece;
		return file->size;
	}
	if (!file->has_header && !(file->has_header = read_header(file))) {
		return -1;
	}
	if (file->left == 0) {
		return 0;
	}
	long size = -1;
	if (file->decoder != NULL) {
		*piece = file->output;
		size = decode(file);
	} else if (has_input(file)) {
		*piece = file->input;
		size = (long)(file->from = file->to);
	}
	if (size <= 0 || (uint64_t)size > file->left) {
		return -1;
	}
	file->left -= (uint64_t)size;
	return size;
}

static void read_piece(struct chore *chore)
{
	struct snapshot_file *file = (struct snapshot_file *)chore;
	file->size = quorate_snapshot_read(file, &file->piece);
}

static void on_read(struct chore *chore)
{
	struct snapshot_file *file = (struct snapshot_file *)chore;
	file->is_reading = false;
	file->has_piece = true;
	if (file->is_closed) {
		quorate_snapshot_close(file);
	} else {
		file->resume(file->write, 0);
	}
}

bool quorate_snapshot_reads_ahead(struct snapshot_file *file, struct raft_io *io, uv_write_t *write, uv_write_cb resume)
{
	if (file->has_piece || io->raft == NULL || !quorate_is_on_disk(io->raft->patches)) {
		return false;
	}
	file->chore = (struct chore){ .run = read_piece, .done = on_read };
	file->is_reading = true;
	file->write = write;
	file->resume = resume;
	quorate_begin_chore(io->raft->patches, &file->chore);
	return true;
}

int quorate_snapshot_find(const char *directory, const char *name, struct raft_buffer *found, bool *is_compressed)
{
	size_t size = strlen(directory) + strlen(name) + 2;
	char *path = raft_malloc(size);
	if (path == NULL) {
		return RAFT_NOMEM;
	}
	snprintf(path, size, "%s/%s", directory, name);
	struct snapshot_file *file = quorate_snapshot_open(path);
	if (file == NULL || !read_header(file)) {
		quorate_snapshot_close(file);
		raft_free(path);
		return RAFT_IOERR;
	}
	*found = (struct raft_buffer){ path, (size_t)file->left };
	*is_compressed = file->decoder != NULL;
	quorate_snapshot_close(file);
	return 0;
}
