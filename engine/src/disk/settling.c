/* Frees the entries and the pages that a closed segment has. */
#include "disk/disk.h"
#include "node.h"
#include "raft/raft.h"

#include <string.h>

#include "src/raft/log.h"
#include "src/raft/replication.h"
#include "src/raft/uv.h"

static raft_index least(raft_index one, raft_index other)
{
	return one < other ? one : other;
}

static raft_index most(raft_index one, raft_index other)
{
	return one > other ? one : other;
}

static raft_index last_closed(const struct raft *raft)
{
	return least(((const struct uv *)raft->io->impl)->last_closed, raft->last_stored);
}

static bool is_closing(const struct raft *raft)
{
	return ((const struct uv *)raft->io->impl)->finalize_work.data != NULL;
}

/* Returns the last entry that so many bytes follow, up to `last`; or 0. */
static raft_index entry_before(const struct raft *raft, raft_index last, size_t bytes)
{
	size_t sum = 0;
	for (const struct raft_entry *entry; (entry = logGet(raft->log, last)) != NULL; last--) {
		if ((sum += entry->buf.len) > bytes) {
			return last;
		}
	}
	return 0;
}

/* Reports whether it has freed anything. */
static bool cool_entries(struct patches *patches, size_t kept)
{
	struct raft *raft = &patches->node->raft;
	struct on_disk *disk = &patches->disk;
	const struct raft_entry *next = logGet(raft->log, raft->last_applied + 1);
	raft_index last = least(entry_before(raft, logLastIndex(raft->log), kept), last_closed(raft));
	/* Entries that arrive during a long replay would pile up. */
	last = raft->state == RAFT_FOLLOWER && next != NULL && quorate_is_cold(next) ? last : least(last, raft->last_applied);
	bool has_freed = false;
	disk->cooled = most(disk->cooled, raft->log->offset);
	for (raft_index index = disk->cooled + 1; index <= last; index++) {
		const struct raft_entry *entry = logGet(raft->log, index);
		bool is_done = entry->type == RAFT_CHANGE || entry->buf.base == NULL;
		if (!is_done && quorate_free_entry(raft->log, index)) {
			is_done = has_freed = true;
		}
		disk->cooled += is_done && index == disk->cooled + 1 && index <= raft->last_applied;
	}
	return has_freed;
}

/* Returns false if the node can keep no further file open. */
static bool note_moves(struct patches *patches, struct segment *segment)
{
	if (segment->sums == NULL) {
		return true;
	}
	quorate_most_descriptors((uint64_t)segment->descriptor + 4 * RESERVED_DESCRIPTORS);
	if (quorate_is_reserved(segment->descriptor)) {
		return false;
	}
	struct stored_file *file = quorate_adopt_file(patches, segment->descriptor, segment->name, segment->sums);
	segment->descriptor = -1;
	segment->sums = NULL;
	for (size_t first = 0, end = 0; file != NULL && first < segment->page_count; first = end) {
		while (end < segment->page_count && strcmp(segment->pages[end].database, segment->pages[first].database) == 0) {
			end++;
		}
		quorate_move_to_segment(&patches->node->vfs, segment->pages + first, end - first, file, segment->content.base);
		quorate_settle_parts(patches, segment->pages + first, end - first, file, segment->content.base);
	}
	quorate_release_file(file);
	return file != NULL;
}

/* Reports whether it has noted any moves. */
static bool settle_pages(struct patches *patches, size_t kept)
{
	struct raft *raft = &patches->node->raft;
	struct on_disk *disk = &patches->disk;
	/* A snapshot that is being written holds its pages anyway. */
	raft_index snapshot = raft->snapshot.pending.term != 0 ? raft->snapshot.pending.index : logSnapshotIndex(raft->log);
	raft_index due = least(entry_before(raft, raft->last_applied, kept), last_closed(raft));
	bool has_moves = false;
	struct page_totals pages;
	quorate_count_pages(&patches->node->vfs, &pages);
	/* If the data grows later, the next snapshot moves these pages. */
	if (kept > 0 && quorate_keeps_data(patches, pages.data_size)) {
		disk->settled = most(disk->settled, due);
		return false;
	}
	for (raft_index next; (next = most(disk->settled, snapshot) + 1) <= raft->last_applied;) {
		struct segment *segment =
			next <= due ? quorate_want_segment(patches, next, FOR_PAGES) : quorate_cached_segment(patches, next);
		if (segment == NULL || segment->last > raft->last_applied) {
			break;
		}
		if (!note_moves(patches, segment)) {
			disk->is_short = true;
			break;
		}
		disk->settled = segment->last;
		has_moves = true;
	}
	return has_moves;
}

bool quorate_settle_log(struct patches *patches, bool is_urgent)
{
	struct raft *raft = &patches->node->raft;
	struct on_disk *disk = &patches->disk;
	if (!IN(raft->state, RAFT_LEADER, RAFT_FOLLOWER) || replicationInstallSnapshotBusy(raft)) {
		return false;
	}
	bool has_freed = cool_entries(patches, is_urgent ? 0 : disk->kept_log);
	has_freed |= settle_pages(patches, is_urgent ? 0 : disk->kept_log);
	quorate_make_moves(&patches->node->vfs);
	patches->limits.relief.shortenings += has_freed;
	/* Other callers may be within a callback of raft's files, where no snapshot can begin. */
	if (is_urgent && disk->is_short) {
		quorate_take_early_snapshot(patches);
	}
	return has_freed || is_closing(raft) || (disk->loading[FOR_PAGES] != NULL && !disk->is_short) || raft->snapshot.put.data != NULL;
}

bool quorate_is_settling_late(struct patches *patches)
{
	const struct raft *raft = &patches->node->raft;
	const struct on_disk *disk = &patches->disk;
	return (is_closing(raft) || (disk->loading[FOR_PAGES] != NULL && !disk->is_short)) &&
	       entry_before(raft, logLastIndex(raft->log), 2 * KEPT_LOG) > most(disk->settled, logSnapshotIndex(raft->log));
}

/* A large entry would otherwise stay in memory until the next one. */
bool quorate_closes_segment(struct raft_io *io, size_t size)
{
	return io->raft != NULL && quorate_is_on_disk(io->raft->patches) && size > io->raft->patches->disk.kept_log / 2;
}

void quorate_note_closed(struct raft_io *io)
{
	if (io->raft != NULL && quorate_is_on_disk(io->raft->patches) && io->raft->patches->node->running) {
		quorate_settle_log(io->raft->patches, false);
	}
}

const struct raft_entry *quorate_entry_to_apply(struct raft *raft, raft_index index)
{
	struct patches *patches = raft->patches;
	const struct raft_entry *entry = logGet(raft->log, index);
	/* The only voter applies its whole log before its loop runs. */
	if (quorate_is_on_disk(patches) && !patches->node->running && quorate_is_cold(entry) &&
	    quorate_cached_segment(patches, index) == NULL) {
		quorate_settle_log(patches, false);
		quorate_drop_segments(patches, 0);
	}
	return quorate_whole_entry(raft, index, FOR_PAGES);
}

/* The entries are those of one segment, whose content is their batch. */
int quorate_cool_loaded(struct raft_io *io, struct raft_entry *entries, size_t count, uint64_t last)
{
	struct uv *files = io->impl;
	if (count == 0 || !(files->only_counts || (io->raft != NULL && quorate_is_on_disk(io->raft->patches)))) {
		return 0;
	}
	files->last_closed = last;
	void *content = entries[0].batch;
	int code = 0;
	for (struct raft_entry *entry = entries; entry < entries + count; entry++) {
		void *copy = entry->type == RAFT_CHANGE ? raft_malloc(entry->buf.len) : NULL;
		code = entry->type == RAFT_CHANGE && copy == NULL ? RAFT_NOMEM : code;
		entry->batch = entry->buf.base = copy == NULL ? NULL : memcpy(copy, entry->buf.base, entry->buf.len);
	}
	raft_free(content);
	return code;
}
