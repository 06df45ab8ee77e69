/* Proposes the pages of a spill as parts, for one transaction at a time: PARTS.md. A thread reads each part, and all else is for the
 * loop. */
#include "node.h"
#include "requests/requests.h"
#include "storage/parts.h"

#include <errno.h>
#include <stdlib.h>
#include <time.h>

#include "src/command.h"
#include "src/db.h"
#include "src/protocol.h"
#include "src/raft/log.h"

/* With their numbers, these stay below LARGE_WORK, and two fit a segment. */
#define PAGES_OF_PART 1000
/* A part of zeros has only numbers. */
#define BLANKS_OF_PART 65536
/* Beside its entry, the leader has raft's copy of a part, and its pages. */
#define COPIES_OF_PART 3
/* Milliseconds without memory for a part: between two tries, and for all of them. */
#define RETRY 10
#define PATIENCE 30000

static bool is_due(const struct spilled_frame *frame, bool is_stored)
{
	return frame->number != 0 && frame->is_stored == is_stored;
}

/* Returns the frame that is due behind `count` such frames from `next` on, or the end; and sets how many there are. */
static uint32_t find_end(const struct spill *spill, uint32_t next, bool is_stored, uint32_t *count)
{
	uint32_t found = 0;
	for (; next < spill->count && (found < *count || !is_due(&spill->frames[next], is_stored)); next++) {
		found += is_due(&spill->frames[next], is_stored);
	}
	*count = found;
	return next;
}

static int make_part(struct sender *sender)
{
	struct spill *spill = sender->spill;
	if (sender->number == 0) {
		int error = quorate_spill_sift(spill);
		if (error != 0) {
			return error;
		}
		sender->next_stored = find_end(spill, 0, true, &(uint32_t){ 0 });
		sender->next_blank = find_end(spill, 0, false, &(uint32_t){ 0 });
	}
	bool is_stored = sender->next_blank == spill->count;
	uint32_t *next = is_stored ? &sender->next_stored : &sender->next_blank;
	uint32_t count = is_stored ? PAGES_OF_PART : BLANKS_OF_PART, first = *next;
	*next = find_end(spill, first, is_stored, &count);
	struct command_frames head = {
		.filename = sender->request->leader->db->filename,
		.truncate = sender->number++,
		.__unused1__ = sender->next_stored == spill->count && sender->next_blank == spill->count ? LAST_PART : MORE_PARTS,
		.frames = { .n_pages = count, .page_size = is_stored ? PAGED_SIZE : 0 },
	};
	uint64_t *numbers = quorate_begin_entry(&head, &sender->part);
	if (numbers == NULL) {
		return ENOMEM;
	}
	char *pages = (char *)(numbers + count);
	int error = 0;
	for (uint32_t end = first; error == 0 && first < *next; first = ++end) {
		for (; end < *next && is_due(&spill->frames[end], is_stored); end++) {
			*numbers++ = ByteFlipLe64(spill->frames[end].number);
		}
		error = is_stored ? quorate_spill_read(spill, first, end - first, pages) : 0;
		pages += (size_t)(end - first) * head.frames.page_size;
	}
	return quorate_add_ids(&sender->part, &spill->id, spill->has_id && head.__unused1__ == LAST_PART) ? error : ENOMEM;
}

static void read_part(struct chore *chore)
{
	struct sender *sender = (struct sender *)chore;
	if (sender->slot != NULL) {
		sender->error = make_part(sender);
	} else {
		nanosleep(&(struct timespec){ .tv_nsec = RETRY * 1000000L }, NULL);
	}
}

static void refuse(struct sender *sender, struct client *client)
{
	if (sender->error != 0) {
		quorate_fail(client, VERDICT, OVER_LIMIT, sender->error == ENOMEM ? "out of memory: " LACKS_MEMORY : UNREADABLE_SPILL);
	} else {
		quorate_fail_lost_commit(client, sender->status, sender->last != NULL);
	}
	/* SQLite believes in the commit, and may remember its schema. */
	conn__on_leadership_lost(CONTAINER_OF(client->gateway, struct conn, gateway));
}

/* For the first one. */
static void finish(struct patches *patches, struct sender *sender)
{
	struct exec *request = sender->request;
	raft_apply_cb done = sender->done;
	bool has_failed = sender->status != RAFT_OK || sender->error != 0;
	if (has_failed) {
		refuse(sender, request->leader->client);
	} else {
		request->apply = sender->last->entry;
	}
	patches->parts.senders = sender->next;
	quorate_spill_free(sender->spill);
	free(sender);
	done(&request->apply, has_failed ? RAFT_ERROR : RAFT_OK);
}

/* Reports whether the next part may be proposed. Nobody waits for the commit of a connection that is being closed. */
static bool goes_on(struct sender *sender)
{
	const struct leader *connection = sender->request->leader;
	const struct raft *raft = connection->raft;
	if (sender->status == RAFT_OK && sender->last == NULL &&
	    (raft->state != RAFT_LEADER || raft->current_term != sender->term || connection->close_cb != NULL)) {
		sender->status = RAFT_NOTLEADER;
	}
	return sender->status == RAFT_OK && sender->error == 0 && sender->last == NULL;
}

static void on_read(struct chore *chore);

static void begin_part(struct sender *sender, struct slot *slot)
{
	struct patches *patches = sender->spill->patches;
	/* Parts that outran their own settling would fill the memory, and under a ulimit leave the heap in pieces. */
	bool is_early = quorate_is_settling_late(patches);
	/* Unlike LARGE_COMMIT, this demand counts addresses. */
	bool fits = !is_early && quorate_claim(&slot->claim, MORE_DATA, COPIES_OF_PART * LARGE_WORK);
	sender->waits_since = fits ? 0 : is_early || sender->waits_since != 0 ? sender->waits_since : quorate_now();
	sender->slot = fits ? slot : NULL;
	sender->is_reading = true;
	sender->chore = (struct chore){ .run = read_part, .done = on_read };
	quorate_begin_chore_on_files(patches, &sender->chore);
}

/* This calls nothing of raft, which may be amid a change of its state. */
static void advance(struct patches *patches)
{
	for (struct sender *sender; (sender = patches->parts.senders) != NULL && !sender->is_reading; finish(patches, sender)) {
		struct slot *unused = NULL;
		unsigned under_way = 0;
		for (struct slot *slot = sender->slots; slot < sender->slots + MOST_UNDER_WAY; slot++) {
			unused = slot->is_used ? unused : slot;
			under_way += slot->is_used;
		}
		if (goes_on(sender) && unused != NULL) {
			return begin_part(sender, unused);
		}
		if (under_way > 0) {
			return;
		}
	}
}

static void on_applied(struct raft_apply *entry, int status)
{
	struct slot *slot = CONTAINER_OF(entry, struct slot, entry);
	struct sender *sender = slot->sender;
	slot->is_used = false;
	quorate_end_claim(&slot->claim);
	sender->status = sender->status == RAFT_OK ? status : sender->status;
	advance(sender->spill->patches);
}

static int propose(struct patches *patches, struct raft_apply *request, struct raft_buffer *part, raft_apply_cb applied)
{
	struct raft *raft = &patches->node->raft;
	raft_index before = patches->parts.last;
	patches->parts.last = logLastIndex(raft->log) + 1;
	int code = part->base == NULL ? RAFT_NOMEM : raft_apply(raft, request, part, 1, applied);
	if (code != RAFT_OK) {
		patches->parts.last = before;
		raft_free(part->base);
	}
	part->base = NULL;
	return code;
}

static void on_read(struct chore *chore)
{
	struct sender *sender = (struct sender *)chore;
	struct patches *patches = sender->spill->patches;
	struct slot *slot = sender->slot;
	if (slot == NULL && sender->waits_since != 0 && goes_on(sender)) {
		quorate_relieve(patches, URGENT);
		sender->error = quorate_now() - sender->waits_since > PATIENCE ? ENOMEM : 0;
	} else if (slot != NULL && goes_on(sender)) {
		bool is_last = sender->next_stored == sender->spill->count && sender->next_blank == sender->spill->count;
		*slot = (struct slot){ .sender = sender, .claim = slot->claim };
		int code = propose(patches, &slot->entry, &sender->part, on_applied);
		slot->is_used = code == RAFT_OK;
		sender->last = code == RAFT_OK && is_last ? slot : NULL;
		sender->status = code;
	}
	if (slot != NULL && !slot->is_used) {
		raft_free(sender->part.base);
		sender->part.base = NULL;
		quorate_end_claim(&slot->claim);
	}
	sender->is_reading = false;
	advance(patches);
}

int quorate_send_parts(struct exec *request, struct spill *spill, raft_apply_cb done)
{
	struct patches *patches = spill->patches;
	struct sender *sender = calloc(1, sizeof *sender);
	if (sender == NULL) {
		quorate_spill_free(spill);
		return RAFT_NOMEM;
	}
	*sender = (struct sender){ .request = request, .done = done, .spill = spill, .term = patches->node->raft.current_term };
	quorate_counted_pages(request->leader->client->file, &sender->before);
	struct sender **end = &patches->parts.senders;
	while (*end != NULL) {
		end = &(*end)->next;
	}
	*end = sender;
	/* The caller is not ready for `done` yet, which `advance` might call. */
	if (patches->parts.senders == sender) {
		begin_part(sender, sender->slots);
	}
	return RAFT_OK;
}

static void on_dropped(struct raft_apply *entry, int status)
{
	(void)status;
	CONTAINER_OF(entry, struct parts, drop)->is_dropping = false;
}

/* An unfinished transaction keeps its pages, and all snapshots from being taken. If the log has its last part, that comes first. */
void quorate_sender_tick(struct patches *patches)
{
	struct parts *parts = &patches->parts;
	const struct raft *raft = &patches->node->raft;
	if (parts->unfinished != NULL && patches->parts.senders == NULL && !parts->is_dropping && raft->state == RAFT_LEADER) {
		struct raft_buffer part;
		quorate_begin_entry(&(struct command_frames){ .filename = "", .__unused1__ = NO_MORE_PARTS }, &part);
		parts->is_dropping = propose(patches, &parts->drop, &part, on_dropped) == RAFT_OK;
	}
}
