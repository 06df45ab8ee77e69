/* Puts the frames of a large transaction into its spill, and reads them back for SQLite: PARTS.md. This is a part of dqlite's vfs.c.
 *
 * The first frames also stay in the WAL's list, where they are never read again. For them, dqlite keeps the write lock. A rollback to a
 * savepoint leaves frames behind SQLite's last one, which it writes again, so only the frame of the commit tells the end. */
#include "spill.h"

/* In the header of a frame. */
#define SIZE_OFFSET 4
#define CHECKSUM_OFFSET 16

static void cut_frames(struct vfsWal *wal, unsigned count)
{
	while (wal->n_tx > count) {
		vfsFrameDestroy(wal->tx[--wal->n_tx]);
	}
	if (count == 0) {
		sqlite3_free(wal->tx);
		wal->tx = NULL;
	}
}

static int spill_header(struct spill *spill, uint32_t index, const uint8_t *header)
{
	int error = quorate_spill_name(spill, index, ByteGetBe32(header));
	if (error == 0) {
		memcpy(spill->frames[index].checksum, header + CHECKSUM_OFFSET, sizeof spill->frames->checksum);
	}
	return error;
}

static int begin_spill(struct vfsMainFile *file, struct patches *node)
{
	const struct vfsWal *wal = &file->home->wal;
	struct spill *spill = quorate_spill_new(node);
	int error = spill == NULL ? ENOMEM : 0;
	for (unsigned i = 0; error == 0 && i < wal->n_tx; i++) {
		error = spill_header(spill, i, wal->tx[i]->header);
		error = error != 0 ? error : quorate_spill_write(spill, i, wal->tx[i]->page);
	}
	if (error == 0) {
		file->spill = spill;
	} else {
		quorate_spill_free(spill);
	}
	return error;
}

/* `index` counts from the first frame of the transaction. Reports whether it has dealt with the write. */
static bool write_spilled(struct vfsMainFile *file, unsigned index, const uint8_t *bytes, int size, int *code)
{
	extern _Thread_local struct client *quorate_running;
	struct vfsWal *wal = &file->home->wal;
	bool is_header = size == VFS__FRAME_HEADER_SIZE;
	uint32_t pages = is_header ? ByteGetBe32(bytes + SIZE_OFFSET) : 0;
	struct patches *node = file->spill == NULL && index >= MOST_UNSPILLED ? quorate_spilling_node() : NULL;
	if (file->spill == NULL && node == NULL) {
		/* SQLite writes the header of a commit a second time if it has changed a page in place (walRewriteChecksums). */
		if (pages != 0 && index < wal->n_tx && vfsFrameGetDatabaseSize(wal->tx[index]) == 0) {
			cut_frames(wal, index);
		}
		return false;
	}
	/* dqlite finalizes a write on the loop if nobody has asked for its rows. That commit would be discarded anyway. */
	if (quorate_running == NULL) {
		*code = SQLITE_IOERR_WRITE;
		return true;
	}
	if (is_header && !quorate_may_spill_page(ByteGetBe32(bytes))) {
		*code = SQLITE_FULL;
		return true;
	}
	int error = node == NULL ? 0 : begin_spill(file, node);
	struct spill *spill = file->spill;
	error = error != 0 ? error : is_header ? spill_header(spill, index, bytes) : quorate_spill_write(spill, index, bytes);
	*code = quorate_explain_spill(quorate_running, error);
	if (error == 0 && pages != 0 && spill->database_size == 0) {
		spill->count = index + 1;
		*code = quorate_end_spill(spill, pages);
	}
	return true;
}

/* SQLite reads a page, a whole frame, or the checksum in a header. It ignores the salt. Reports whether it has dealt with the read. */
static bool read_spilled(struct vfsMainFile *file, uint8_t *bytes, size_t size, sqlite3_int64 offset, int *code)
{
	extern _Thread_local struct client *quorate_running;
	struct spill *spill = file->spill;
	int64_t stride = vfsFrameSize(PAGED_SIZE);
	int64_t position = spill == NULL ? -1 : offset - VFS__WAL_HEADER_SIZE - count_sealed_frames(file->home) * stride;
	if (position < 0) {
		return false;
	}
	uint32_t index = (uint32_t)(position / stride);
	size_t start = (size_t)(position % stride), of_header = start < VFS__FRAME_HEADER_SIZE ? VFS__FRAME_HEADER_SIZE - start : 0;
	dqlite_assert(index < spill->count && IN(size - of_header, 0, PAGED_SIZE));
	uint8_t header[VFS__FRAME_HEADER_SIZE] = { 0 };
	BytePutBe32(spill->frames[index].number, header);
	BytePutBe32(index + 1 == spill->count ? spill->database_size : 0, header + SIZE_OFFSET);
	memcpy(header + CHECKSUM_OFFSET, spill->frames[index].checksum, sizeof spill->frames->checksum);
	memcpy(bytes, header + start, of_header);
	*code = quorate_explain_spill(quorate_running,
				      size == of_header ? 0 : quorate_spill_read(spill, index, 1, (char *)bytes + of_header));
	return true;
}

/* SQLite releases its write lock. Reports whether the transaction has committed into a spill. */
static bool keeps_spill(struct vfsMainFile *file)
{
	if (file->spill != NULL && file->spill->database_size == 0) {
		quorate_spill_free(file->spill);
		file->spill = NULL;
	}
	return file->spill != NULL;
}

struct spill *quorate_take_spill(sqlite3_file *base)
{
	struct vfsMainFile *file = (struct vfsMainFile *)base;
	struct spill *spill = file->spill;
	if (spill == NULL || spill->database_size == 0) {
		return NULL;
	}
	cut_frames(&file->home->wal, 0);
	file->spill = NULL;
	return spill;
}
