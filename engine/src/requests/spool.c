/* Keeps the messages of a result that had to be made before its client reads them. */
#include "requests/requests.h"

#include <errno.h>
#include <stddef.h>
#include <string.h>

/* The bytes that gather in memory before they move to the file. */
#define STEP (1 << 20)
/* Where there is no file to be had, a connection holds so many bytes, and so many times the size of its database. */
#define MOST_HELD (INT64_C(128) << 20)
#define HELD_COPIES 4
#define MOST_FILES 64

struct part {
	struct part *next;
	/* These two are written together. */
	size_t size;
	char bytes[];
};

static void free_first(struct client *client, struct spool *spool)
{
	struct part *part = spool->first;
	spool->first = part->next;
	spool->held -= part->size;
	client->parking.spools.held -= part->size;
	sqlite3_free(part);
}

/* Returns 0 or an errno. */
static int move_to_file(struct client *client, struct spool *spool)
{
	bool was_open = spool->file.is_open;
	int error =
		!was_open && client->parking.spools.files == MOST_FILES ? EMFILE : quorate_nameless_grow(client, &spool->file, spool->held);
	client->parking.spools.files += spool->file.is_open && !was_open;
	while (error == 0 && spool->first != NULL) {
		size_t size = sizeof spool->first->size + spool->first->size;
		error = quorate_nameless_transfer(&spool->file, true, (char *)spool->first + offsetof(struct part, size), size,
						  spool->written);
		if (error == 0) {
			spool->written += size;
			free_first(client, spool);
		}
	}
	return error;
}

bool quorate_spool_put(struct client *client, struct spool *spool, const struct buffer *message)
{
	struct part *part = sqlite3_malloc64(sizeof *part + message->offset);
	if (part == NULL) {
		return false;
	}
	*part = (struct part){ .size = message->offset };
	memcpy(part->bytes, message->data, part->size);
	*(spool->first == NULL ? &spool->first : &spool->last->next) = part;
	spool->last = part;
	spool->held += part->size;
	client->parking.spools.held += part->size;
	if (spool->held >= STEP && spool->error == 0) {
		spool->error = move_to_file(client, spool);
	}
	return true;
}

bool quorate_spool_is_full(const struct client *client, const struct spool *spool)
{
	return spool->error != 0 && client->parking.spools.held >= (size_t)(MOST_HELD + HELD_COPIES * client->memory.database_size);
}

bool quorate_spool_is_empty(const struct spool *spool)
{
	return spool->read == spool->written && spool->first == NULL;
}

int quorate_spool_take(struct client *client, struct spool *spool, struct buffer *buffer)
{
	bool is_in_file = spool->read < spool->written;
	size_t size = is_in_file ? 0 : spool->first->size;
	int error = is_in_file ? quorate_nameless_transfer(&spool->file, false, (char *)&size, sizeof size, spool->read) : 0;
	if (error != 0 || (is_in_file && size > spool->written - spool->read - sizeof size)) {
		return error != 0 ? error : EIO;
	}
	char *place = buffer__advance(buffer, size);
	if (place == NULL) {
		return ENOMEM;
	}
	if (is_in_file) {
		spool->read += sizeof size + size;
		return quorate_nameless_transfer(&spool->file, false, place, size, spool->read - size);
	}
	memcpy(place, spool->first->bytes, size);
	free_first(client, spool);
	return 0;
}

void quorate_spool_clear(struct client *client, struct spool *spool)
{
	while (spool->first != NULL) {
		free_first(client, spool);
	}
	client->parking.spools.files -= spool->file.is_open;
	quorate_nameless_close(&spool->file);
	*spool = (struct spool){ 0 };
}
