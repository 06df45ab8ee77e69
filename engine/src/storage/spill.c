/* Keeps the pages of a large transaction in a file until they are in the log. */
#include "disk/runs.h"
#include "limits/limits.h"
#include "requests/requests.h"
#include "storage/spill.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

/* The bytes for which the disk is asked at a time. */
#define ROOM_STEP (1 << 20)

struct spill *quorate_spill_new(struct patches *patches)
{
	struct spill *spill = calloc(1, sizeof *spill);
	if (spill != NULL) {
		spill->patches = patches;
	}
	return spill;
}

int quorate_spill_name(struct spill *spill, uint32_t index, uint32_t number)
{
	PRE(index <= spill->count);
	if (index == spill->capacity) {
		uint32_t capacity = index + index / 4 + 2 * MOST_UNSPILLED;
		struct spilled_frame *frames = capacity < index ? NULL : sqlite3_realloc64(spill->frames, capacity * sizeof *frames);
		if (frames == NULL) {
			return ENOMEM;
		}
		spill->frames = frames;
		spill->capacity = capacity;
	}
	if (index == spill->count) {
		spill->frames[spill->count++] = (struct spilled_frame){ 0 };
	}
	spill->frames[index].number = number;
	return 0;
}

int quorate_spill_write(struct spill *spill, uint32_t index, const void *page)
{
	PRE(index < spill->count);
	struct spilled_frame *frame = &spill->frames[index];
	if (memcmp(page, quorate_blank_page, PAGED_SIZE) == 0) {
		frame->is_stored = false;
		return 0;
	}
	bool needs_room = !frame->is_stored && (uint64_t)spill->stored_count * PAGED_SIZE >= spill->file.size;
	int code = needs_room ? quorate_nameless_grow_for_commit(spill->patches, &spill->file, ROOM_STEP) : 0;
	code = code != 0 ? code : quorate_nameless_transfer(&spill->file, true, (char *)page, PAGED_SIZE, (uint64_t)index * PAGED_SIZE);
	spill->stored_count += code == 0 && !frame->is_stored;
	frame->is_stored |= code == 0;
	return code;
}

int quorate_spill_read(struct spill *spill, uint32_t index, uint32_t count, char *pages)
{
	PRE(index + count <= spill->count);
	const struct spilled_frame *frames = spill->frames + index;
	int code = 0;
	for (uint32_t first = 0, end = 0; code == 0 && first < count; first = end) {
		while (end < count && frames[end].is_stored == frames[first].is_stored) {
			end++;
		}
		char *run = pages + (size_t)first * PAGED_SIZE;
		size_t size = (size_t)(end - first) * PAGED_SIZE;
		if (frames[first].is_stored) {
			code = quorate_nameless_transfer(&spill->file, false, run, size, (uint64_t)(index + first) * PAGED_SIZE);
		} else {
			memset(run, 0, size);
		}
	}
	return code;
}

int quorate_spill_sift(struct spill *spill)
{
	uint8_t *seen = calloc(spill->database_size / 8 + 1, 1);
	if (seen == NULL) {
		return ENOMEM;
	}
	for (struct spilled_frame *frame = spill->frames + spill->count; frame-- > spill->frames;) {
		if (frame->number > spill->database_size || (seen[frame->number / 8] >> frame->number % 8 & 1) != 0) {
			frame->number = 0;
		}
		seen[frame->number / 8] |= (uint8_t)(1 << frame->number % 8);
	}
	free(seen);
	return 0;
}

void quorate_spill_free(struct spill *spill)
{
	if (spill != NULL) {
		quorate_nameless_close(&spill->file);
		sqlite3_free(spill->frames);
		free(spill);
	}
}

int quorate_explain_spill(struct client *client, int error)
{
	if (error == 0) {
		return SQLITE_OK;
	}
	if (client != NULL && error == ENOMEM) {
		quorate_explain(client, OVER_LIMIT, OVER_LIMIT, "out of memory: " LACKS_MEMORY);
	} else if (client != NULL && IN(error, ENOSPC, EDQUOT)) {
		quorate_explain(client, OVER_LIMIT, OVER_LIMIT, LACKS_DISK);
	} else if (client != NULL) {
		quorate_explain(client, OVER_LIMIT, OVER_LIMIT, "the leader cannot keep this transaction in a file of its directory: %s",
				quorate_fault_of_file(error));
	}
	return OVER_LIMIT;
}
