/* Shared memory for the calls of callbacks.c that follow each other quickly. mailbox.c has the rules. */
#ifndef QUORATE_MAILBOX_H
#define QUORATE_MAILBOX_H

#include "common.h"

struct mailbox;

/* Returns NULL if there can be none. Otherwise the caller passes `file` to the program, and closes it. */
struct mailbox *quorate_mailbox_create(int *file);
/* Returns false, and dismisses the program, if the call has to take the socket. */
bool quorate_mailbox_call(struct mailbox *mailbox, const void *call, size_t size);
/* Returns the MAILBOX_SIZE bytes that begin with the answer, or NULL if that has not come. The program could change them at any time. */
const char *quorate_mailbox_answer(struct mailbox *mailbox, int milliseconds);
/* Has the program return to its connection, for rows or for the end of the statement. */
void quorate_mailbox_dismiss(struct mailbox *mailbox);

/* For the program: src/embedded/node/mailbox.rs describes them. Both sides close their mailbox, which may be NULL. */
EXPORTED struct mailbox *quorate_engine_mailbox_open(int file, char **bytes);
EXPORTED void quorate_engine_mailbox_listen(struct mailbox *mailbox);
EXPORTED bool quorate_engine_mailbox_next(struct mailbox *mailbox);
EXPORTED void quorate_engine_mailbox_close(struct mailbox *mailbox);

#endif
