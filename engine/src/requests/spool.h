/* A queue of messages, of which the older ones are in a file without a name. */
#ifndef QUORATE_SPOOL_H
#define QUORATE_SPOOL_H

#include "requests/nameless.h"

struct spool {
	/* The file has the messages from `read` to `written`, each behind its size. */
	struct nameless file;
	uint64_t read, written;
	/* The later ones are in memory. */
	struct part *first, *last;
	size_t held;
	/* The errno for which they could not be moved to the file, or 0. */
	int error;
};

/* What all spools of a connection take. */
struct spools {
	size_t held;
	unsigned files;
};

/* Appends a message. Returns false if there is no memory. */
bool quorate_spool_put(struct client *client, struct spool *spool, const struct buffer *message);
/* Reports whether neither the disk nor the memory may have more. */
bool quorate_spool_is_full(const struct client *client, const struct spool *spool);
bool quorate_spool_is_empty(const struct spool *spool);
/* Moves the first message to the end of the buffer. Returns 0 or an errno. */
int quorate_spool_take(struct client *client, struct spool *spool, struct buffer *buffer);
/* Never waits for the disk. */
void quorate_spool_clear(struct client *client, struct spool *spool);

#endif
