/* Turns the storage on disk on, and ends it. */
#include "disk/disk.h"
#include "node.h"

#include <stdlib.h>

#include "src/raft/log.h"
#include "src/raft/uv.h"

/* A page from a file costs a system call and a checksum. So data stays in memory up to so many times KEPT_LOG, and this fraction of the
 * memory. */
#define KEPT_DATA 4
#define KEPT_FRACTION 16

EXPORTED bool quorate_engine_use_disk(struct patches *patches, uint64_t committed, uint64_t term);
EXPORTED void quorate_engine_set_kept_log(struct patches *patches, size_t bytes);

/* For a node that is not started, before its quota is set. It has learned in that term that the log is committed up to that entry.
 * Returns false if it cannot. */
bool quorate_engine_use_disk(struct patches *patches, uint64_t committed, uint64_t term)
{
	OWNS(patches);
	patches->disk.committed = committed;
	patches->disk.committed_in = term;
	queue_init(&patches->disk.files);
	quorate_engine_set_kept_log(patches, KEPT_LOG);
	/* Raft has a path through a descriptor. */
	patches->disk.path = realpath(((const struct uv *)patches->node->raft_io.impl)->dir, NULL);
	return patches->disk.is_used = sizeof(void *) == sizeof(uint64_t) && patches->arena != NULL;
}

/* Tests call this after the above. */
void quorate_engine_set_kept_log(struct patches *patches, size_t bytes)
{
	OWNS(patches);
	int64_t memory = quorate_least((int64_t)quorate_memory_size(), (int64_t)quorate_address_size());
	patches->disk.kept_log = bytes;
	patches->disk.kept_data = (uint64_t)quorate_least(KEPT_DATA * (int64_t)bytes, memory / KEPT_FRACTION);
}

bool quorate_keeps_data(const struct patches *patches, uint64_t size)
{
	return size <= patches->disk.kept_data && patches->parts.unfinished == NULL && !quorate_is_short_of_memory();
}

bool quorate_is_on_disk(const struct patches *patches)
{
	return patches != NULL && patches->disk.is_used;
}

void quorate_disk_tick(struct patches *patches)
{
	struct raft *raft = &patches->node->raft;
	struct on_disk *disk = &patches->disk;
	if (!disk->is_used) {
		return;
	}
	/* A leader sends only what it has applied in parts, and the rest of its log may not fit in memory. An entry of an earlier
	 * term may be one that was replaced, in segments that somebody has put back. */
	if (patches->node->running && raft->commit_index < disk->committed && disk->committed <= raft->last_stored &&
	    logTermOf(raft->log, disk->committed) == disk->committed_in) {
		raft->commit_index = disk->committed;
	}
	quorate_check_files(patches);
	quorate_resume_readers_of_log(patches);
	quorate_store_old_pages(patches, false);
	quorate_take_early_snapshot(patches);
	quorate_watch_room(patches);
}

void quorate_disk_end(struct patches *patches)
{
	if (patches->disk.is_used) {
		quorate_segments_end(patches);
		quorate_free_layout(patches->disk.layout);
		quorate_drop_incoming(patches->disk.installing);
		quorate_forget_files(patches);
	}
	free(patches->disk.path);
}
