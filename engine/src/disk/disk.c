/* Turns the storage on disk on, and ends it. */
#include "disk/disk.h"
#include "node.h"
#include "requests/requests.h"

#include <stdlib.h>

#include "src/raft/log.h"
#include "src/raft/replication.h"
#include "src/raft/uv.h"

/* A page from a file costs a system call and a checksum. So data stays in memory up to so many times KEPT_LOG, and this fraction of the
 * memory. */
#define KEPT_DATA 4
#define KEPT_FRACTION 16
/* The segments that stay in memory for whoever reads the log in small steps. */
#define SPARE_SEGMENTS 2
/* Readers give way while this is still free beside two snapshots. */
#define SPARE_ROOM (96 * MIB)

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

void quorate_resume_readers_of_log(struct patches *patches)
{
	struct raft *raft = &patches->node->raft;
	quorate_settle_log(patches, false);
	if (IN(raft->state, RAFT_LEADER, RAFT_FOLLOWER) && !replicationInstallSnapshotBusy(raft) &&
	    raft->last_applied < raft->commit_index) {
		/* If this fails, so does the next try, whose caller deals with it: a leader's tick, or a follower's next message. */
		replicationApply(raft);
		quorate_announce_applied(patches);
		quorate_settle_log(patches, false);
	}
	quorate_resume_feed(patches);
	quorate_resume_backlogs(raft);
	quorate_drop_segments(patches, SPARE_SEGMENTS);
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
	struct page_totals pages;
	quorate_count_pages(&patches->node->vfs, &pages);
	if (patches->node->running && disk->free < 2 * pages.data_size + SPARE_ROOM && quorate_keeps_removed_files(patches)) {
		/* Only a snapshot shortens the log. So after one has failed for lack of room, busy readers would fill the disk. */
		bool is_stuck = quorate_now() < disk->next_snapshot && disk->free < pages.data_size + ROOM_FOR_SEGMENTS;
		quorate_end_readers_of_files(patches, disk->snapshot_at, is_stuck);
	}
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
