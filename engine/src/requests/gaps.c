/* Keeps a failed statement from leaving a gap in its transaction: those that were sent behind it are not run. See FOLLOWS in
 * extensions.h. A client that has read the failure decides for itself how its transaction goes on. */
#include "requests/requests.h"

void quorate_note_failure(struct client *client, uint64_t code)
{
	if (!client->request.is_undone && client->transaction.gap == 0) {
		/* A client repeats its transaction for the first code. */
		client->transaction.gap = (code & 0xff) == SQLITE_BUSY ? SQLITE_BUSY : TRANSACTION_ENDED;
	}
}

bool quorate_skips(struct client *client)
{
	if (!client->request.follows) {
		client->transaction.gap = 0;
	} else if (client->transaction.gap != 0) {
		quorate_fail(client, FAILURE, client->transaction.gap,
			     "an earlier statement of the batch has failed in its transaction, so this one was not run");
	}
	return client->transaction.gap != 0;
}
