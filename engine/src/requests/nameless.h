/* A file in the node's directory, where its data may be stored. It has no name, so not even a crash leaves it behind. */
#ifndef QUORATE_NAMELESS_H
#define QUORATE_NAMELESS_H

#include "common.h"

struct nameless {
	bool is_open;
	int descriptor;
	/* The bytes that it was granted, and the errno for which it was refused more, or 0. */
	uint64_t size;
	int error;
};

/* These two return 0 or an errno. The first opens the file if it must. The second reads zeros where nothing was written. */
int quorate_nameless_grow(struct client *client, struct nameless *file, uint64_t bytes);
int quorate_nameless_transfer(struct nameless *file, bool writes, char *bytes, size_t size, uint64_t offset);
/* Never waits for the disk. */
void quorate_nameless_close(struct nameless *file);

#endif
