/* Keeps a refused statement from leaving a gap in its transaction: those that were sent behind it are not run. See FOLLOWS in
 * extensions.h. A client that has read the refusal decides for itself how its transaction goes on. */
#include "requests/requests.h"

static bool is_own_fault(uint64_t code)
{
	return (code & 0xff) < 32 && (OWN_FAULTS >> (code & 0xff) & 1) != 0;
}

void quorate_note_failure(struct client *client, uint64_t code)
{
	if (!is_own_fault(code) && !client->request.is_undone && client->transaction.gap == 0) {
		/* A client repeats its transaction for the first code. */
		client->transaction.gap = (code & 0xff) == SQLITE_BUSY ? SQLITE_BUSY : TRANSACTION_ENDED;
	}
}

/* What is behind such a commit was meant for another transaction, or for none. */
void quorate_note_open_commit(struct client *client)
{
	client->transaction.gap = TRANSACTION_ENDED;
}

bool quorate_skips(struct client *client)
{
	if (!client->request.follows) {
		client->transaction.gap = 0;
	} else if (client->transaction.gap != 0) {
		quorate_fail(client, FAILURE, client->transaction.gap,
			     "an earlier statement of the batch was refused in its transaction, so this one was not run");
	}
	return client->transaction.gap != 0;
}
