/* Keeps the log in proportion to the data. Raft counts entries, whatever their size: a small number would copy a large database after
 * every few small writes, and a large one would keep gigabytes of large commits. */
#include "node.h"
#include "raft/raft.h"
#include "readers/readers.h"
#include "storage/storage.h"

#include <limits.h>

#include "src/raft/log.h"

/* The bytes of log between two snapshots of a node without data. As many stay in memory behind a snapshot, for slow followers. */
#define LEAST_BYTES (16 * MIB)
/* The data adds this fraction of its size. */
#define FRACTION 3
/* An entry without pages still takes a block of the disk for a while, and memory. */
#define LEAST_ENTRY 4096
/* A follower that takes no parts gets its backlog as one message, which has room for 262,000 entries. If it lacks more than this, the
 * leader takes a snapshot for it, and keeps no more than the second number behind that. */
#define LONGEST_MESSAGE 200000
#define MOST_ENTRIES 65536
/* The bytes that are spared for a client of feed.c, beside the largest entry. A log of small entries keeps as much. */
#define SPARED_SIZE (16 << 20)

EXPORTED void quorate_engine_follow_data(struct patches *patches);

/* For a node that is not started, in place of a threshold and a trailing. */
void quorate_engine_follow_data(struct patches *patches)
{
	OWNS(patches);
	patches->log_size.follows_data = true;
}

bool quorate_follows_data(const struct raft *raft)
{
	return raft->patches != NULL && raft->patches->log_size.follows_data;
}

int64_t quorate_log_size(const struct raft *raft, raft_index after, raft_index last)
{
	int64_t bytes = 0;
	for (const struct raft_entry *entry; last > after && (entry = logGet(raft->log, last)) != NULL; last--) {
		bytes += quorate_is_cold(entry) ? 0 : (int64_t)entry->buf.len;
	}
	return bytes;
}

static int64_t size_of(const struct raft_entry *entry)
{
	return entry == NULL || entry->buf.len < LEAST_ENTRY ? LEAST_ENTRY : (int64_t)entry->buf.len;
}

static int64_t allowed_bytes(struct patches *patches)
{
	struct page_totals pages;
	quorate_count_pages(&patches->node->vfs, &pages);
	return LEAST_BYTES + (int64_t)pages.data_size / FRACTION;
}

void quorate_note_backlog(struct raft *raft, unsigned entries)
{
	if (quorate_follows_data(raft) && entries > LONGEST_MESSAGE) {
		raft->patches->log_size.is_too_long = true;
	}
}

void quorate_log_size_tick(struct patches *patches)
{
	if (patches->log_size.is_too_long) {
		patches->log_size.is_too_long = false;
		quorate_ask_for_snapshot(&patches->node->raft);
	}
}

bool quorate_is_log_long(struct raft *raft)
{
	struct log_size *log = &raft->patches->log_size;
	raft_index snapshot = logSnapshotIndex(raft->log);
	if (log->snapshot != snapshot) {
		*log = (struct log_size){ .follows_data = true, .snapshot = snapshot, .counted = snapshot };
	}
	while (log->counted < raft->last_applied) {
		log->bytes += size_of(logGet(raft->log, ++log->counted));
	}
	/* Counting the data takes time for each database, so it is not done for each small commit. */
	if (log->bytes < LEAST_BYTES || log->bytes < log->next_look) {
		return false;
	}
	bool is_long = log->bytes >= allowed_bytes(raft->patches);
	log->next_look = is_long ? 0 : log->bytes + MIB;
	return is_long;
}

/* Returns how many entries stay behind a new snapshot for slow followers, or else those that are `given`. */
static unsigned own_trailing(struct raft *raft, raft_index snapshot, unsigned given)
{
	if (!quorate_follows_data(raft)) {
		return given;
	}
	unsigned count = 0;
	const struct raft_entry *entry;
	for (int64_t left = allowed_bytes(raft->patches);
	     count < MOST_ENTRIES && (entry = logGet(raft->log, snapshot - count)) != NULL && (left -= size_of(entry)) >= 0;) {
		count++;
	}
	/* A follower that is one entry behind must not need a snapshot. */
	return count < 2 ? 2 : count;
}

static unsigned trailing_for(const struct feed_reader *reader, const struct raft *raft, raft_index snapshot, unsigned trailing)
{
	uint64_t size = 0, largest = 0;
	/* On disk, the entries are in files, and the parts of one transaction may rewrite all the data. */
	struct page_totals pages = { 0 };
	if (raft->patches->disk.is_used) {
		quorate_count_pages(&raft->patches->node->vfs, &pages);
	}
	uint64_t spared = SPARED_SIZE + 2 * pages.data_size;
	const struct raft_entry *entry;
	/* With the entry that it has asked after, the client can also go on over a new connection. */
	for (raft_index index = snapshot; index >= reader->asked && (entry = logGet(raft->log, index)) != NULL; index--) {
		size += entry->buf.len;
		largest = entry->buf.len > largest ? entry->buf.len : largest;
		if (index <= reader->read + 1 && snapshot - index >= trailing && size - largest <= spared + largest / 3) {
			trailing = (unsigned)(snapshot - index + 1);
		}
	}
	return trailing;
}

/* After a large commit the log keeps only two entries, and the next small ones would push it out while a client reads it. */
unsigned quorate_trailing(struct raft *raft, uint64_t snapshot, unsigned trailing)
{
	trailing = own_trailing(raft, snapshot, trailing);
	for (unsigned i = 0; raft->patches != NULL && i < MOST_FEED_READERS; i++) {
		const struct feed_reader *reader = &raft->patches->feed.readers[i];
		if (uv_now(&raft->patches->node->loop) < reader->until) {
			trailing = trailing_for(reader, raft, snapshot, trailing);
		}
	}
	return trailing;
}

/* Raft keeps the snapshot before a new one, which replaces a damaged one only together with all entries between the two. */
unsigned quorate_trailing_in_files(struct raft *raft, uint64_t snapshot)
{
	unsigned trailing = quorate_trailing(raft, snapshot, raft->snapshot.trailing);
	uint64_t between = raft->patches == NULL ? 0 : snapshot - logSnapshotIndex(raft->log) + 1;
	return between <= trailing ? trailing : between < UINT_MAX ? (unsigned)between : UINT_MAX;
}
