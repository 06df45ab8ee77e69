/* The socket of a pipeline: the requests that it has peeked at, and the answers that it has yet to send. */
#ifndef QUORATE_OUTBOX_H
#define QUORATE_OUTBOX_H

#include "common.h"

/* Bytes. Longer requests and answers go through the loop. */
#define INPUT_SIZE (64 << 10)
#define OUTPUT_SIZE (64 << 10)

struct outbox {
	struct client *client;
	int socket;
	char *input, *output;
	/* Of the input, the socket still has what follows `taken`, and the next request begins at `next`. */
	size_t taken, next, end;
	size_t output_size;
	/* When the output was last sent, in milliseconds. */
	uint64_t settled;
	/* Why output is left: the socket is full, or the answers have seen commits that are not applied. */
	enum { FLOWS, IS_CONGESTED, IS_WITHHELD } flow;
};

/* Sends the answers so far, and takes their requests out of the socket. Never blocks. */
void quorate_settle(struct outbox *outbox);
/* Leaves the rest to the loop. `has_committed` says that a part of the first request is in the log. */
void quorate_keep_unsent(struct outbox *outbox, bool has_committed);
/* For the loop. The first takes back the answers that have waited for commits which are lost. They get the error of the request if nothing
 * of theirs has reached the log, and otherwise the connection ends. */
void quorate_withdraw_answers(struct client *client);
void quorate_send_unsent(struct client *client);

#endif
