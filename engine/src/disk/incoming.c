/* Takes the leader's snapshot from the socket to a file, through a window. The socket is not read while a thread writes that. */
#include "chores.h"
#include "disk/disk.h"
#include "node.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "src/raft/uv.h"

#define WINDOW (PAGES_AT_ONCE * SLOT_SIZE)

struct incoming {
	struct chore chore;
	struct patches *patches;
	/* NULL until the first window is written. */
	struct paged_writer *writer;
	uint64_t size;
	int code;
	/* While the chore runs, and whether it is to free this then. */
	bool is_writing, is_dropped;
	size_t filled;
	char window[WINDOW];
};

static void write_window(struct chore *chore)
{
	struct incoming *incoming = (struct incoming *)chore;
	struct raft_io *io = &incoming->patches->node->raft_io;
	if (incoming->writer == NULL) {
		const char *directory = ((const struct uv *)io->impl)->dir;
		incoming->code =
			quorate_make_room(io, incoming->size) ? quorate_paged_begin(directory, incoming->size, &incoming->writer) : ENOSPC;
	}
	incoming->code = incoming->code != 0 ? incoming->code : quorate_paged_write(incoming->writer, incoming->window, incoming->filled);
	incoming->filled = 0;
}

static void on_written(struct chore *chore)
{
	struct incoming *incoming = (struct incoming *)chore;
	incoming->is_writing = false;
	if (incoming->is_dropped) {
		quorate_drop_incoming(incoming);
	} else {
		quorate_resume_payloads(&incoming->patches->node->raft_io);
	}
}

enum admission quorate_admit_snapshot(struct patches *patches, size_t size, struct arrival *arrival)
{
	struct incoming *incoming = arrival->incoming;
	if (incoming == NULL && (incoming = arrival->incoming = calloc(1, sizeof *incoming)) != NULL) {
		incoming->patches = patches;
		incoming->size = size;
	}
	if (incoming != NULL && incoming->is_writing) {
		return WAITS;
	}
	arrival->waits_since = 0;
	int code = incoming == NULL ? ENOMEM : incoming->code;
	if (code != 0) {
		/* The leader sends it again. */
		snprintf(patches->node->raft_io.errmsg, RAFT_ERRMSG_BUF_SIZE, "%s", quorate_fault_of_file(code));
		quorate_warn(&patches->node->raft_io, "store the snapshot of its leader", 0);
	}
	return code == 0 ? ADMITTED : NOT_ADMITTED;
}

void quorate_show_window(const struct arrival *arrival, uv_buf_t *place)
{
	struct incoming *incoming = arrival->incoming;
	if (incoming != NULL) {
		size_t room = WINDOW - incoming->filled;
		*place = (uv_buf_t){ incoming->window + incoming->filled, room < place->len ? room : place->len };
	}
}

bool quorate_fills_window(struct arrival *arrival, size_t size, size_t left)
{
	struct incoming *incoming = arrival->incoming;
	if (incoming == NULL) {
		return false;
	}
	incoming->filled += size;
	incoming->patches->disk.delivered = left == 0 ? incoming : NULL;
	if (incoming->filled < WINDOW || left == 0) {
		return false;
	}
	arrival->waits_since = 1;
	incoming->is_writing = true;
	incoming->chore = (struct chore){ .run = write_window, .done = on_written };
	quorate_begin_chore_on_files(incoming->patches, &incoming->chore);
	return true;
}

void quorate_begin_install(struct raft *raft)
{
	if (quorate_is_on_disk(raft->patches)) {
		struct on_disk *disk = &raft->patches->disk;
		PRE(disk->delivered != NULL && disk->installing == NULL);
		disk->installing = disk->delivered;
	}
}

void quorate_end_arrival(struct arrival *arrival)
{
	struct incoming *incoming = arrival->incoming;
	arrival->incoming = NULL;
	if (incoming != NULL) {
		incoming->patches->disk.delivered = NULL;
		quorate_drop_incoming(incoming == incoming->patches->disk.installing ? NULL : incoming);
	}
}

int quorate_finish_incoming(struct incoming *incoming, const char *name)
{
	write_window(&incoming->chore);
	return incoming->code != 0 ? incoming->code : quorate_paged_finish(incoming->writer, name);
}

void quorate_drop_incoming(struct incoming *incoming)
{
	if (incoming != NULL && incoming->is_writing) {
		incoming->is_dropped = true;
	} else if (incoming != NULL) {
		quorate_paged_end(incoming->writer);
		free(incoming);
	}
}
