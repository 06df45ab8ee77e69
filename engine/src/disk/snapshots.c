/* What raft does with a snapshot on disk: it loads one at its start, takes one, or installs the leader's. Raft has a stand-in for the
 * content, and the layout waits in `struct on_disk` for the step that needs it. */
#include "disk/disk.h"
#include "node.h"
#include "raft/raft.h"
#include "requests/requests.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "src/lib/byte.h"
#include "src/raft/log.h"
#include "src/raft/replication.h"
#include "src/raft/uv.h"

/* The milliseconds after a snapshot has failed. Raft would try again with each entry. */
#define PAUSE 10000
/* SQLite's WAL: the sizes of its header and of that of a frame, which has the page's number and the size of the database. */
#define WAL_HEADER 32
#define FRAME_HEADER 24

bool quorate_keeps_data(const struct patches *patches, uint64_t size)
{
	return size <= patches->disk.kept_data && patches->parts.unfinished == NULL && !quorate_is_short_of_memory();
}

static struct patches *patches_of(const struct raft_io *io)
{
	return io->raft != NULL && quorate_is_on_disk(io->raft->patches) ? io->raft->patches : NULL;
}

static void forget_layout(struct on_disk *disk)
{
	quorate_free_layout(disk->layout);
	disk->layout = NULL;
}

static int explain(int code, const char *what, char *message)
{
	if (code != 0) {
		snprintf(message, RAFT_ERRMSG_BUF_SIZE, "%.160s: %.80s", what, quorate_fault_of_file(code));
	}
	return code == 0 ? 0 : code == ENOMEM ? RAFT_NOMEM : RAFT_IOERR;
}

/* The new file has the same content, and takes the place of the old one in one step. */
static int convert(struct raft_io *io, const char *name)
{
	const struct uv *files = io->impl;
	struct raft_buffer found;
	if (quorate_snapshot_find(files->dir, name, &found, &(bool){ false }) != 0) {
		return EBADMSG;
	}
	struct paged_writer *writer = NULL;
	struct snapshot_file *old = quorate_snapshot_open(found.base);
	int code = old == NULL ? EIO : !quorate_make_room(io, found.len) ? ENOSPC : quorate_paged_begin(files->dir, found.len, &writer);
	char *piece;
	for (long size; code == 0 && (size = quorate_snapshot_read(old, &piece)) != 0;) {
		code = size < 0 ? EBADMSG : quorate_paged_write(writer, piece, (size_t)size);
	}
	code = code != 0 ? code : quorate_paged_finish(writer, name);
	quorate_paged_end(writer);
	quorate_snapshot_close(old);
	raft_free(found.base);
	return code;
}

static bool add_stand_in(struct raft_snapshot *snapshot)
{
	snapshot->n_bufs = 1;
	return (snapshot->bufs = raft_calloc(1, sizeof *snapshot->bufs)) != NULL;
}

bool quorate_load_paged(struct raft_io *io, const char *name, struct raft_snapshot *snapshot, char *message, int *result)
{
	struct patches *patches = patches_of(io);
	const struct uv *files = io->impl;
	if (files->only_counts) {
		*result = add_stand_in(snapshot) ? 0 : RAFT_NOMEM;
		return true;
	}
	if (patches == NULL) {
		return false;
	}
	forget_layout(&patches->disk);
	int code = quorate_read_layout(files->dir, name, true, &patches->disk.layout);
	bool converts = code == EPROTO;
	if (converts && (code = convert(io, name)) == 0) {
		code = quorate_read_layout(files->dir, name, true, &patches->disk.layout);
	}
	code = code == 0 && !add_stand_in(snapshot) ? ENOMEM : code;
	char what[2 * NAME_SIZE];
	snprintf(what, sizeof what,
		 converts ? "cannot convert %s for storage=disk, which needs room for a copy of the data" : "cannot read %s", name);
	*result = explain(code, what, message);
	return true;
}

/* Raft's buffers are dqlite's headers, and one for each page. */
static int write_held(struct paged_writer *writer, const struct raft_buffer *buffers, size_t count)
{
	char *bytes = malloc(PAGES_AT_ONCE * SLOT_SIZE);
	int code = bytes == NULL ? ENOMEM : 0;
	for (size_t i = 0, run; code == 0 && i < count; i += run) {
		void *places[PAGES_AT_ONCE];
		for (run = 0; run < PAGES_AT_ONCE && i + run < count && quorate_is_place(buffers[i + run].base); run++) {
			places[run] = buffers[i + run].base;
		}
		if (run == 0) {
			code = quorate_paged_write(writer, buffers[i].base, buffers[i].len);
			run = 1;
		} else {
			code = quorate_read_places(places, run, bytes) ? quorate_paged_write(writer, bytes, run * SLOT_SIZE) : EBADMSG;
		}
	}
	free(bytes);
	return code;
}

static int take(struct raft_io *io, const char *name, const struct raft_snapshot *snapshot)
{
	uint64_t size = 0;
	for (unsigned i = 0; i < snapshot->n_bufs; i++) {
		size += snapshot->bufs[i].len;
	}
	struct paged_writer *writer = NULL;
	int code = quorate_make_room(io, size) ? quorate_paged_begin(((const struct uv *)io->impl)->dir, size, &writer) : ENOSPC;
	code = code != 0 ? code : write_held(writer, snapshot->bufs, snapshot->n_bufs);
	code = code != 0 ? code : quorate_paged_finish(writer, name);
	quorate_paged_end(writer);
	return code;
}

bool quorate_put_paged(struct raft_io *io, const char *name, const struct raft_snapshot *snapshot, char *message, int *result)
{
	struct patches *patches = patches_of(io);
	if (patches == NULL) {
		return false;
	}
	struct on_disk *disk = &patches->disk;
	bool installs = disk->installing != NULL;
	int code = installs ? quorate_finish_incoming(disk->installing, name) : take(io, name, snapshot);
	code = code != 0 ? code : quorate_read_layout(((const struct uv *)io->impl)->dir, name, installs, &disk->layout);
	*result = explain(code, "storage=disk", message);
	return true;
}

static struct stored_file *adopt(struct patches *patches)
{
	struct layout *layout = patches->disk.layout;
	struct stored_file *file = quorate_adopt_file(patches, layout->descriptor, layout->name, NULL);
	layout->descriptor = -1;
	return file;
}

static uint64_t size_of(const struct layout *layout)
{
	uint64_t size = 0;
	for (size_t i = 0; i < layout->count; i++) {
		size += layout->databases[i].page_count * SLOT_SIZE;
	}
	return size;
}

static void note_snapshot(struct on_disk *disk)
{
	disk->snapshot_at = quorate_now();
	disk->next_measure = disk->next_measure == UINT64_MAX ? UINT64_MAX : 0;
	if (disk->layout != NULL) {
		disk->older_size = disk->newer_size;
		disk->newer_size = size_of(disk->layout);
	}
}

void quorate_take_early_snapshot(struct patches *patches)
{
	struct raft *raft = &patches->node->raft;
	struct on_disk *disk = &patches->disk;
	struct page_totals pages;
	quorate_count_pages(&patches->node->vfs, &pages);
	uint64_t too_large = 2 * pages.data_size + KEPT_LOG;
	/* A snapshot needs neither the memory for a segment nor a descriptor for each. */
	bool is_wanted = disk->is_short || disk->newer_size > too_large || disk->older_size > too_large;
	if (is_wanted && patches->node->running && IN(raft->state, RAFT_LEADER, RAFT_FOLLOWER) && raft->snapshot.pending.term == 0 &&
	    !replicationInstallSnapshotBusy(raft) && raft->snapshot.put.data == NULL && raft->last_applied > logSnapshotIndex(raft->log)) {
		disk->is_short = false;
		quorate_take_snapshot(raft);
	}
}

bool quorate_may_take_snapshot(struct patches *patches)
{
	if (patches == NULL) {
		return true;
	}
	if (patches->parts.unfinished != NULL || !patches->disk.is_used) {
		return patches->parts.unfinished == NULL;
	}
	patches->disk.settled_before = patches->disk.settled;
	return quorate_now() >= patches->disk.next_snapshot && !patches->disk.is_clearing;
}

void quorate_snapshot_has(struct patches *patches, size_t database, sqlite3_file *held, const struct vfsSnapshot *pages)
{
	struct on_disk *disk = quorate_is_on_disk(patches) ? &patches->disk : NULL;
	if (disk == NULL || disk->layout == NULL) {
		return;
	}
	if (database == 0) {
		disk->newest = adopt(patches);
		disk->keeps_pages = quorate_keeps_data(patches, size_of(disk->layout));
	}
	if (disk->newest != NULL) {
		PRE(database < disk->layout->count && disk->layout->databases[database].page_count == pages->page_count);
		quorate_move_to_snapshot(held, pages, disk->newest, disk->layout->databases[database].offset, disk->keeps_pages);
	}
}

void quorate_end_snapshot(struct patches *patches)
{
	if (!quorate_is_on_disk(patches)) {
		return;
	}
	struct on_disk *disk = &patches->disk;
	if (disk->layout == NULL) {
		struct page_totals pages;
		quorate_count_pages(&patches->node->vfs, &pages);
		disk->settled = disk->settled_before;
		disk->next_snapshot = quorate_now() + PAUSE;
		disk->failed_size = pages.data_size;
	} else {
		disk->early_tries = 0;
	}
	note_snapshot(disk);
	quorate_release_file(disk->newest);
	disk->newest = NULL;
	forget_layout(disk);
	quorate_make_moves(&patches->node->vfs);
}

/* Lists the pages of a database with its WAL applied. The places among them are the caller's. */
static int list_pages(const struct paged_database *database, struct stored_file *file, struct vfsSnapshot *list)
{
	size_t frame_size = FRAME_HEADER + SLOT_SIZE;
	size_t frames = database->wal_size > WAL_HEADER ? (database->wal_size - WAL_HEADER) / frame_size : 0;
	size_t count =
		frames == 0 ? database->page_count : ByteGetBe32((uint8_t *)database->wal + WAL_HEADER + (frames - 1) * frame_size + 4);
	/* SQLite never writes the page at LOCK_BYTE. */
	if (count == 0 || count > database->page_count + frames + 1) {
		return RAFT_CORRUPT;
	}
	if ((list->pages = calloc(count, sizeof *list->pages)) == NULL) {
		return RAFT_NOMEM;
	}
	list->page_count = count;
	list->pages[0] = database->first_page;
	for (size_t i = 0; i < frames; i++) {
		char *frame = database->wal + WAL_HEADER + i * frame_size;
		uint32_t index = ByteGetBe32((uint8_t *)frame) - 1;
		if (index < count) {
			list->pages[index] = frame + FRAME_HEADER;
		}
	}
	static uint64_t zeros[SLOT_SIZE / sizeof(uint64_t)];
	for (size_t i = 0; i < count; i++) {
		if (list->pages[i] == NULL && i >= database->page_count && i * SLOT_SIZE != LOCK_BYTE) {
			return RAFT_CORRUPT;
		}
		if (list->pages[i] == NULL) {
			list->pages[i] = i < database->page_count ? quorate_new_place(file, database->offset + i * PAGED_STRIDE) : zeros;
		}
	}
	return 0;
}

/* Replaces the places in a list by bytes, and returns the block that has those. Without memory they stay, and a damaged one
 * stops the node at its next tick. */
static char *read_pages(struct vfsSnapshot *list)
{
	char *bytes = malloc(list->page_count * SLOT_SIZE);
	if (bytes != NULL) {
		quorate_expect_filling(bytes, list->page_count * SLOT_SIZE);
	}
	bool is_read = bytes != NULL && quorate_read_places(list->pages, list->page_count, bytes);
	for (size_t i = 0; is_read && i < list->page_count; i++) {
		if (quorate_is_place(list->pages[i])) {
			quorate_free_place(list->pages[i]);
			list->pages[i] = bytes + i * SLOT_SIZE;
		}
	}
	return bytes;
}

int quorate_restore_paged(struct registry *registry, struct raft_buffer *stand_in,
			  int (*restore)(struct registry *, const char *, const struct vfsSnapshot *))
{
	struct patches *patches = registry->config->vfs.patches;
	struct on_disk *disk = &patches->disk;
	struct stored_file *file = adopt(patches);
	int code = file == NULL ? RAFT_NOMEM : 0;
	bool keeps_pages = quorate_keeps_data(patches, size_of(disk->layout));
	quorate_restore_begin(registry);
	for (size_t i = 0; code == 0 && i < disk->layout->count; i++) {
		const struct paged_database *database = &disk->layout->databases[i];
		struct vfsSnapshot list = { .page_size = SLOT_SIZE };
		char *bytes = (code = list_pages(database, file, &list)) == 0 && keeps_pages ? read_pages(&list) : NULL;
		if (code == 0 && (code = restore(registry, database->name, &list)) == 0) {
			quorate_restore_keep(registry, database->name);
		}
		for (size_t page = 0; page < list.page_count; page++) {
			if (quorate_is_place(list.pages[page])) {
				quorate_free_place(list.pages[page]);
			}
		}
		free(list.pages);
		free(bytes);
	}
	quorate_release_file(file);
	note_snapshot(disk);
	forget_layout(disk);
	quorate_drop_incoming(disk->installing);
	disk->installing = NULL;
	if (code == 0 && (code = quorate_restore_end(registry)) == 0) {
		raft_free(stand_in->base);
	}
	return code;
}
