/* Shared memory for an EXEC that a client of this machine repeats. repeats.c has the rules. */
#ifndef QUORATE_REPEATS_H
#define QUORATE_REPEATS_H

#include "common.h"
#include "requests/polling.h"

struct repeats {
	/* NULL unless the client has offered it. */
	struct repeat *shared;
	struct polling polling;
};

/* Like a recv that does not block. It also accepts the memory that comes with the bytes. */
ssize_t quorate_repeats_receive(struct repeats *repeats, int socket, void *bytes, size_t size);
/* Waits a moment for a request, and copies it to `input`, which has REPEATS_SIZE bytes. Returns its size, or 0. */
size_t quorate_repeats_peek(struct repeats *repeats, char *input);
/* Takes that request, which must be run then. Returns false if the client has taken it back. */
bool quorate_repeats_claim(struct repeats *repeats);
/* Returns false if the answer has to take the socket. */
bool quorate_repeats_answer(struct repeats *repeats, const char *bytes, size_t size);
void quorate_repeats_end(struct repeats *repeats);

#endif
