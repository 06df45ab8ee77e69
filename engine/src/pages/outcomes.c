/* Keeps the id of a commit in its entry, so that any later leader can tell a client whether the commit was applied. */
#include "node.h"
#include "pages/pages.h"

#include <stdlib.h>
#include <string.h>

#include "src/lib/byte.h"

/* They take 1 MiB, and last for 13 s at 5,000 commits a second. A client asks as soon as there is a leader. */
#define KNOWN_COMMITS 65536
#define WORD sizeof(uint64_t)

struct known_commit {
	uint64_t id, entry;
};

static uint64_t word_at(const struct raft_buffer *entry, size_t offset)
{
	uint64_t word;
	memcpy(&word, (const char *)entry->base + offset, WORD);
	return ByteFlipLe64(word);
}

bool quorate_add_ids(struct raft_buffer *entry, const uint64_t *ids, size_t count)
{
	if (count == 0 || entry->base == NULL) {
		return entry->base != NULL;
	}
	char *bytes = raft_realloc(entry->base, entry->len + (count + 1) * WORD);
	if (bytes == NULL) {
		raft_free(entry->base);
	}
	entry->base = bytes;
	for (size_t i = 0; bytes != NULL && i <= count; i++, entry->len += WORD) {
		memcpy(bytes + entry->len, &(uint64_t){ ByteFlipLe64(i == 0 ? HAS_COMMIT_IDS : ids[i - 1]) }, WORD);
	}
	return bytes != NULL;
}

/* Two words follow the time, of which the second has the number and the size of the pages (src/dqlite/copies/ARCHIVE.md). */
size_t quorate_size_without_ids(const struct raft_buffer *entry)
{
	const char *time = quorate_time_in(entry);
	size_t numbers = time == NULL ? SIZE_MAX : (size_t)(time - (const char *)entry->base) + 3 * WORD;
	if (numbers > entry->len) {
		return entry->len;
	}
	uint64_t sizes = word_at(entry, numbers - WORD), end = numbers + (sizes & UINT32_MAX) * (WORD + (sizes >> 32 & UINT16_MAX));
	return end + WORD <= entry->len && word_at(entry, (size_t)end) == HAS_COMMIT_IDS ? (size_t)end : entry->len;
}

void quorate_note_ids(struct patches *patches, const struct raft_buffer *entry)
{
	struct views *views = &patches->views;
	for (size_t offset = quorate_size_without_ids(entry) + WORD; offset + WORD <= entry->len; offset += WORD) {
		if (views->commits == NULL && (views->commits = calloc(KNOWN_COMMITS, sizeof *views->commits)) == NULL) {
			views->known_after = patches->applying;
			return;
		}
		struct known_commit *oldest = &views->commits[views->commit_count++ % KNOWN_COMMITS];
		views->known_after = oldest->entry > views->known_after ? oldest->entry : views->known_after;
		*oldest = (struct known_commit){ word_at(entry, offset), patches->applying };
	}
}

uint64_t quorate_find_outcome(const struct patches *patches, uint64_t id, uint64_t after)
{
	const struct views *views = &patches->views;
	for (uint64_t age = 1; age <= views->commit_count && age <= KNOWN_COMMITS; age++) {
		const struct known_commit *commit = &views->commits[(views->commit_count - age) % KNOWN_COMMITS];
		if (commit->entry <= after) {
			break;
		}
		if (commit->id == id) {
			return commit->entry;
		}
	}
	return views->known_after <= after ? OUTCOME_ABSENT : OUTCOME_FORGOTTEN;
}
