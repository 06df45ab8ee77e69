/* Sends the answers of a pipeline, none before all that it may have seen is applied. */
#include "requests/outbox.h"
#include "requests/requests.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "src/protocol.h"
#include "src/response.h"

/* Answers that a pipeline has not sent. If they are withheld, it has sent none. */
struct unsent {
	uv_write_t write;
	enum { ARE_FINAL, ARE_WITHHELD, ARE_WITHHELD_BEHIND_COMMIT } answers;
	size_t size;
	_Alignas(uint64_t) char bytes[];
};

void quorate_settle(struct outbox *outbox)
{
	struct repeats *repeats = &outbox->client->repeats;
	outbox->settled = quorate_now();
	bool flows = outbox->output_size == 0 || quorate_may_answer_early(outbox->client) || quorate_may_answer(outbox->client);
	outbox->flow = flows ? FLOWS : IS_WITHHELD;
	if (outbox->output_size > 0 && outbox->flow == FLOWS) {
		ssize_t sent = quorate_repeats_answer(repeats, outbox->output, outbox->output_size)
				       ? (ssize_t)outbox->output_size
				       : send(outbox->socket, outbox->output, outbox->output_size, MSG_NOSIGNAL | MSG_DONTWAIT);
		if (sent < 0 && errno != EAGAIN && errno != EINTR) {
			quorate_hang_up(outbox->client);
		}
		sent = sent < 0 ? 0 : sent;
		outbox->output_size -= (size_t)sent;
		memmove(outbox->output, outbox->output + sent, outbox->output_size);
		outbox->flow = outbox->output_size > 0 ? IS_CONGESTED : FLOWS;
	}
	while (outbox->taken < outbox->next && !outbox->client->is_gone) {
		ssize_t count =
			quorate_repeats_receive(repeats, outbox->socket, outbox->input + outbox->taken, outbox->next - outbox->taken);
		if (count > 0) {
			outbox->taken += (size_t)count;
		} else if (count == 0 || errno != EINTR) {
			quorate_hang_up(outbox->client);
		}
	}
}

void quorate_keep_unsent(struct outbox *outbox, bool has_committed)
{
	struct unsent *unsent = outbox->client->job.unsent = malloc(sizeof *unsent + outbox->output_size);
	if (unsent == NULL) {
		return quorate_hang_up(outbox->client);
	}
	unsent->answers = outbox->flow != IS_WITHHELD ? ARE_FINAL : has_committed ? ARE_WITHHELD_BEHIND_COMMIT : ARE_WITHHELD;
	unsent->size = outbox->output_size;
	memcpy(unsent->bytes, outbox->output, outbox->output_size);
}

/* Returns the number of requests that have all of their answer in `unsent`. */
static size_t count_answered(const struct unsent *unsent)
{
	size_t count = 0;
	struct message header;
	for (struct cursor rest = { unsent->bytes, unsent->size }; message__decode(&rest, &header) == 0;) {
		size_t before_last = ((size_t)header.words - 1) * 8;
		uint64_t last = 0;
		rest = (struct cursor){ rest.p + before_last, rest.cap - before_last };
		uint64__decode(&rest, &last);
		count += header.type != DQLITE_RESPONSE_ROWS || last != DQLITE_RESPONSE_ROWS_PART;
	}
	return count;
}

void quorate_withdraw_answers(struct client *client)
{
	struct unsent *withheld = client->job.unsent;
	if (withheld == NULL || withheld->answers == ARE_FINAL) {
		return;
	}
	const struct error *error = &client->request.error;
	bool is_not_applied = withheld->answers == ARE_WITHHELD && IN(error->code, SQLITE_IOERR_NOT_LEADER, CONNECT_AGAIN);
	struct response_failure failure = { .code = (uint64_t)error->code, .message = error->message };
	size_t body_size = response_failure__sizeof(&failure), count = count_answered(withheld);
	struct message header = { .words = (uint32_t)(body_size / 8), .type = DQLITE_RESPONSE_FAILURE };
	size_t size = count * (sizeof header + body_size);
	free(withheld);
	client->job.unsent = is_not_applied ? calloc(1, sizeof *withheld + size) : NULL;
	if (client->job.unsent == NULL) {
		return quorate_hang_up(client);
	}
	client->job.unsent->size = size;
	for (char *place = client->job.unsent->bytes; count > 0; count--) {
		message__encode(&header, &place);
		response_failure__encode(&failure, &place);
	}
}

/* The next read or write of the connection meets an error too. */
static void on_sent(uv_write_t *write, int status)
{
	(void)status;
	free(write);
}

void quorate_send_unsent(struct client *client)
{
	struct unsent *unsent = client->job.unsent;
	if (unsent == NULL) {
		return;
	}
	client->job.unsent = NULL;
	uv_buf_t bytes = uv_buf_init(unsent->bytes, (unsigned)unsent->size);
	if (uv_write(&unsent->write, CONTAINER_OF(client->gateway, struct conn, gateway)->transport.stream, &bytes, 1, on_sent) != 0) {
		free(unsent);
		quorate_hang_up(client);
	}
}
