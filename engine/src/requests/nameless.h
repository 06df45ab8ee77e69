/* A file in the node's directory, where its data may be stored. It has no name, so not even a crash leaves it behind. */
#ifndef QUORATE_NAMELESS_H
#define QUORATE_NAMELESS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct client;
struct patches;

struct nameless {
	bool is_open;
	int descriptor;
	/* The bytes that it was granted, and the errno for which it was refused more, or 0. */
	uint64_t size;
	int error;
	/* The bytes that were written since the kernel last began to write it back. */
	uint64_t dirty;
	/* Whether the node has removed its spare files for it. */
	bool has_made_room;
};

#define LACKS_DISK                                                                                                                         \
	"database or disk is full: the leader needs free disk space for twice the pages of this transaction; split it, or give the "       \
	"nodes more disk"

/* These return 0 or an errno. The first three open the file if they must; the third is for bytes that go on into the log, and may wait
 * for the loop. The last reads zeros where nothing was written. */
int quorate_nameless_grow(struct client *client, struct nameless *file, uint64_t bytes);
int quorate_nameless_grow_for_readers(struct patches *patches, struct nameless *file, uint64_t bytes);
int quorate_nameless_grow_for_commit(struct patches *patches, struct nameless *file, uint64_t bytes);
int quorate_nameless_transfer(struct nameless *file, bool writes, char *bytes, size_t size, uint64_t offset);
/* Never waits for the disk. */
void quorate_nameless_close(struct nameless *file);

#endif
