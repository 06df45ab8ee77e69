/* Reads a closed segment back on a thread, and keeps it for a moment. */
#include "chores.h"
#include "disk/disk.h"
#include "node.h"
#include "raft/raft.h"
#include "requests/requests.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include "src/command.h"
#include "src/raft/log.h"
#include "src/raft/uv.h"

/* The milliseconds for which a segment stays without a use. */
#define IDLE_TIME 3000

/* dqlite's uv_segment.c */
int uvLoadEntriesBatch(const struct raft_buffer *content, struct raft_entry **entries, unsigned *count, size_t *offset, bool *is_last,
		       char message[RAFT_ERRMSG_BUF_SIZE]);

struct loading {
	struct chore chore;
	struct patches *patches;
	enum reader_of_log reader;
	raft_index index;
	/* Whether raft was replacing or removing files when it began. */
	bool was_changing;
	struct segment *segment;
	/* As for paged.c. */
	int code;
};

static void free_segment(struct segment *segment)
{
	quorate_close_slowly(segment->descriptor);
	quorate_free(segment->content.base);
	free(segment->entries);
	free(segment->pages);
	free(segment->sums);
	free(segment);
}

static int open_segment(const char *directory, raft_index index, struct segment *segment)
{
	struct uvSnapshotInfo *snapshots;
	struct uvSegmentInfo *all;
	size_t snapshot_count, count;
	char path[UV__PATH_SZ];
	if (UvList(directory, &snapshots, &snapshot_count, &all, &count, (char[RAFT_ERRMSG_BUF_SIZE]){ 0 }) != 0) {
		return EAGAIN;
	}
	for (const struct uvSegmentInfo *one = all; one < all + count; one++) {
		if (!one->is_open && one->first_index <= index && index <= one->end_index) {
			segment->first = one->first_index;
			segment->last = one->end_index;
			snprintf(segment->name, sizeof segment->name, "%s", one->filename);
		}
	}
	raft_free(snapshots);
	raft_free(all);
	snprintf(path, sizeof path, "%s/%s", directory, segment->name);
	return segment->first == 0 ? ENOENT : (segment->descriptor = open(path, O_RDONLY | O_CLOEXEC)) < 0 ? errno : 0;
}

static int read_content(struct segment *segment, enum demand demand)
{
	struct stat status;
	if (fstat(segment->descriptor, &status) != 0) {
		return errno;
	}
	size_t size = (size_t)status.st_size;
	int64_t claim = 0;
	int code = quorate_claim(&claim, demand, status.st_size) && (segment->content.base = malloc(size + 1)) != NULL ? 0 : ENOMEM;
	while (code == 0 && segment->content.len < size) {
		size_t done = segment->content.len;
		ssize_t count = pread(segment->descriptor, (char *)segment->content.base + done, size - done, (off_t)done);
		code = count > 0 || (count < 0 && errno == EINTR) ? 0 : count == 0 ? EBADMSG : errno;
		segment->content.len += count < 0 ? 0 : (size_t)count;
	}
	quorate_end_claim(&claim);
	return code;
}

static int list_entries(struct segment *segment)
{
	size_t count = 0, expected = segment->last - segment->first + 1, offset = sizeof(uint64_t);
	if ((segment->entries = malloc(expected * sizeof *segment->entries)) == NULL) {
		return ENOMEM;
	}
	for (bool is_last = false; !is_last;) {
		struct raft_entry *batch;
		unsigned size;
		int code = uvLoadEntriesBatch(&segment->content, &batch, &size, &offset, &is_last, (char[RAFT_ERRMSG_BUF_SIZE]){ 0 });
		if (code != 0) {
			return code == RAFT_NOMEM ? ENOMEM : EBADMSG;
		}
		if ((count += size) <= expected) {
			memcpy(segment->entries + count - size, batch, size * sizeof *batch);
		}
		raft_free(batch);
	}
	return count == expected ? 0 : EBADMSG;
}

/* The newest version of a page comes first. */
static int compare_pages(const void *first, const void *second)
{
	const struct logged_page *one = first, *other = second;
	int order = one->database == other->database ? 0 : strcmp(one->database, other->database);
	return order != 0		      ? order
	       : one->number != other->number ? (one->number > other->number) * 2 - 1
					      : (one->bytes < other->bytes) * 2 - 1;
}

/* An entry that cannot be decoded has no pages to move. Applying it tells why. */
static int list_pages(struct segment *segment)
{
	size_t most = segment->content.len / SLOT_SIZE + 1;
	if ((segment->pages = malloc(most * sizeof *segment->pages)) == NULL ||
	    (segment->sums = calloc(most, sizeof *segment->sums)) == NULL) {
		return ENOMEM;
	}
	for (const struct raft_entry *entry = segment->entries; entry <= segment->entries + (segment->last - segment->first); entry++) {
		int type;
		void *decoded = NULL;
		if (entry->type != RAFT_COMMAND || command__decode(&entry->buf, &type, &decoded) != 0 || type != COMMAND_FRAMES) {
			raft_free(decoded);
			continue;
		}
		const struct command_frames *commit = decoded;
		for (uint32_t i = 0; commit->frames.page_size == SLOT_SIZE && i < commit->frames.n_pages; i++) {
			const char *bytes = commit->frames.pages[i];
			segment->pages[segment->page_count++] =
				(struct logged_page){ commit->filename, bytes, (uint32_t)commit->frames.page_numbers[i] };
			segment->sums[(size_t)(bytes - (char *)segment->content.base) / SLOT_SIZE] = XXH32(bytes, SLOT_SIZE, 0);
		}
		sqlite3_free(commit->frames.page_numbers);
		sqlite3_free(commit->frames.pages);
		raft_free(decoded);
	}
	qsort(segment->pages, segment->page_count, sizeof *segment->pages, compare_pages);
	return 0;
}

static void load(struct chore *chore)
{
	struct loading *loading = (struct loading *)chore;
	struct segment *segment = loading->segment;
	int code = open_segment(((const struct uv *)loading->patches->node->raft_io.impl)->dir, loading->index, segment);
	code = code != 0 ? code : read_content(segment, loading->reader == FOR_PAGES ? LAST_RESORT : LIGHT_WORK);
	code = code != 0 ? code : list_entries(segment);
	loading->code = code != 0 ? code : list_pages(segment);
}

static bool is_changing(const struct raft *raft)
{
	return ((const struct uv *)raft->io->impl)->barrier != NULL || raft->snapshot.put.data != NULL;
}

/* Reports whether the log has changed for it. Whoever needs the entry asks again at the next tick. */
static bool take_failure(const struct loading *loading)
{
	struct raft *raft = &loading->patches->node->raft;
	const struct raft_entry *entry = logGet(raft->log, loading->index);
	raft_index snapshot = logSnapshotIndex(raft->log);
	if (entry == NULL || !quorate_is_cold(entry)) {
		return false;
	}
	if (loading->code == ENOENT && loading->index <= snapshot) {
		/* Each of those that follow may be missing too, so the log goes on with the first that a segment has. */
		logSnapshot(raft->log, snapshot, (unsigned)(snapshot - loading->index));
		return true;
	}
	char cause[RAFT_ERRMSG_BUF_SIZE];
	snprintf(cause, sizeof cause, "the segment with entry %" PRIu64 " cannot be read: %s", (uint64_t)loading->index,
		 quorate_fault_of_file(loading->code));
	if (IN(loading->code, ENOMEM, EMFILE, ENFILE, EAGAIN)) {
		snprintf(raft->io->errmsg, sizeof raft->io->errmsg, "%s", cause);
		quorate_warn(raft->io, "use its log for now", 0);
	} else if (loading->patches->node->running && (loading->code != ENOENT || !(loading->was_changing || is_changing(raft)))) {
		quorate_give_up(raft->io, cause);
	}
	return false;
}

/* Frees `loading`, and reports whether anybody can go on. */
static bool take_result(struct loading *loading)
{
	struct on_disk *disk = &loading->patches->disk;
	struct segment *segment = loading->segment;
	disk->loading[loading->reader] = NULL;
	disk->is_short = loading->reader == FOR_PAGES ? loading->code != 0 : disk->is_short;
	bool has_news = loading->code == 0 || take_failure(loading);
	if (loading->code == 0) {
		segment->last_use = quorate_now();
		segment->next = disk->segments;
		disk->segments = segment;
	} else {
		free_segment(segment);
	}
	free(loading);
	return has_news;
}

static void on_loaded(struct chore *chore)
{
	struct loading *loading = (struct loading *)chore;
	struct patches *patches = loading->patches;
	/* The log of a node that stops is gone. */
	if (!patches->node->running) {
		loading->code = 0;
	}
	if (take_result(loading) && patches->node->running) {
		quorate_resume_readers_of_log(patches);
	}
}

struct segment *quorate_cached_segment(struct patches *patches, raft_index index)
{
	const struct raft_entry *entry = logGet(patches->node->raft.log, index);
	for (struct segment **place = &patches->disk.segments, *segment; entry != NULL && (segment = *place) != NULL;
	     place = &segment->next) {
		/* The leader may have replaced the entry since. */
		if (segment->first <= index && index <= segment->last && segment->entries[index - segment->first].term == entry->term) {
			*place = segment->next;
			segment->next = patches->disk.segments;
			segment->last_use = quorate_now();
			return patches->disk.segments = segment;
		}
	}
	return NULL;
}

struct segment *quorate_want_segment(struct patches *patches, raft_index index, enum reader_of_log reader)
{
	struct segment *segment = quorate_cached_segment(patches, index);
	if (segment != NULL || patches->disk.loading[reader] != NULL) {
		return segment;
	}
	struct loading *loading = malloc(sizeof *loading);
	if (loading == NULL || (segment = calloc(1, sizeof *segment)) == NULL) {
		free(loading);
		return NULL;
	}
	segment->descriptor = -1;
	*loading = (struct loading){ { .run = load, .done = on_loaded }, patches, reader, index,
				     is_changing(&patches->node->raft),	 segment, 0 };
	if (patches->node->running) {
		patches->disk.loading[reader] = loading;
		quorate_begin_chore_on_files(patches, &loading->chore);
		return NULL;
	}
	load(&loading->chore);
	take_result(loading);
	return quorate_cached_segment(patches, index);
}

const struct raft_entry *quorate_whole_entry(struct raft *raft, raft_index index, enum reader_of_log reader)
{
	const struct raft_entry *entry = logGet(raft->log, index);
	if (!quorate_is_on_disk(raft->patches) || !quorate_is_cold(entry)) {
		return entry;
	}
	struct segment *segment = quorate_want_segment(raft->patches, index, reader);
	if (segment == NULL) {
		return NULL;
	}
	segment->is_wanted |= reader != FOR_PAGES;
	return &segment->entries[index - segment->first];
}

static bool has(const struct segment *segment, raft_index index)
{
	return segment->first <= index && index <= segment->last;
}

void quorate_drop_segments(struct patches *patches, unsigned others)
{
	struct on_disk *disk = &patches->disk;
	raft_index applied = patches->node->raft.last_applied;
	for (struct segment **place = &disk->segments, *segment; (segment = *place) != NULL;) {
		bool is_recent = quorate_now() - segment->last_use < IDLE_TIME;
		/* commits.c copies a large entry over many turns of the loop. */
		bool stays = (has(segment, applied + 1) && (is_recent || patches->staging != NULL)) || segment->is_wanted;
		/* Nobody is likely to ask for one whose pages have moved. */
		if (!stays && is_recent && others > 0 && segment->sums != NULL && segment->content.len <= 2 * KEPT_LOG) {
			stays = true;
			others--;
		}
		segment->is_wanted = false;
		if (stays) {
			place = &segment->next;
		} else {
			*place = segment->next;
			free_segment(segment);
		}
	}
}

void quorate_segments_end(struct patches *patches)
{
	for (struct segment *segment; (segment = patches->disk.segments) != NULL; free_segment(segment)) {
		patches->disk.segments = segment->next;
	}
}
