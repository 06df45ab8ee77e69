/* Moves the pages that only old readers still need from memory to a file without a name. */
#include "chores.h"
#include "disk/disk.h"
#include "node.h"
#include "readers/shared.h"
#include "requests/nameless.h"
#include "requests/requests.h"

#include <errno.h>
#include <stdlib.h>
#include <xxhash.h>

/* Milliseconds between two looks, so most readers end before their pages move; and after a failure, such as a full disk. */
#define LOOK_PAUSE 1000
#define FAILURE_PAUSE 10000

struct storing {
	struct chore chore;
	struct patches *patches;
	struct nameless file;
	uint32_t *sums;
	int error;
	struct old_pages old;
};

static void write_pages(struct chore *chore)
{
	struct storing *storing = (struct storing *)chore;
	size_t count = storing->old.count;
	storing->sums = malloc(count * sizeof *storing->sums);
	storing->error =
		storing->sums == NULL ? ENOMEM : quorate_nameless_grow_for_readers(storing->patches, &storing->file, count * SLOT_SIZE);
	for (size_t i = 0; storing->error == 0 && i < count; i++) {
		char *page = storing->old.list[i].page;
		storing->sums[i] = XXH32(page, SLOT_SIZE, 0);
		storing->error = quorate_nameless_transfer(&storing->file, true, page, SLOT_SIZE, i * SLOT_SIZE);
	}
}

static void finish(struct chore *chore)
{
	struct storing *storing = (struct storing *)chore;
	struct patches *patches = storing->patches;
	struct stored_file *file = NULL;
	if (storing->error == 0 && patches->node->running) {
		file = quorate_adopt_file(patches, storing->file.descriptor, "a temporary file", storing->sums);
		storing->file.is_open = false;
	} else {
		free(storing->sums);
	}
	quorate_end_old_pages(&storing->old, file);
	quorate_release_file(file);
	quorate_nameless_close(&storing->file);
	free(storing);
	patches->disk.is_storing = false;
	patches->disk.next_storing = file == NULL ? quorate_now() + FAILURE_PAUSE : 0;
	patches->disk.has_failed_to_store = file == NULL;
}

bool quorate_store_old_pages(struct patches *patches, bool is_urgent)
{
	struct on_disk *disk = &patches->disk;
	bool is_due = quorate_now() >= disk->next_storing || (is_urgent && !disk->has_failed_to_store);
	if (disk->is_storing || !is_due || !patches->node->running || !quorate_has_old_versions(&patches->node->vfs)) {
		return disk->is_storing;
	}
	disk->next_storing = quorate_now() + LOOK_PAUSE;
	struct storing *storing = calloc(1, sizeof *storing);
	if (storing == NULL || !quorate_list_old_pages(&patches->node->vfs, is_urgent, &storing->old)) {
		disk->has_failed_to_store = false;
		free(storing);
		return false;
	}
	storing->chore = (struct chore){ .run = write_pages, .done = finish };
	storing->patches = patches;
	disk->is_storing = true;
	quorate_begin_chore(patches, &storing->chore);
	return true;
}
