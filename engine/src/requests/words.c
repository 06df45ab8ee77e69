/* Makes the answer to a request COPY, which consists of words, and sends it. */
#include "requests/requests.h"

#include <string.h>

int quorate_put(struct buffer *answer, const void *bytes, size_t size)
{
	size_t padded = (size + 7) / 8 * 8;
	char *place = buffer__advance(answer, padded);
	if (place == NULL) {
		return SQLITE_NOMEM;
	}
	size_t copied = bytes == NULL ? 0 : size;
	memcpy(place, bytes == NULL ? "" : bytes, copied);
	memset(place + copied, 0, padded - copied);
	return SQLITE_OK;
}

int quorate_put_word(struct buffer *answer, uint64_t word)
{
	word = ByteFlipLe64(word);
	return quorate_put(answer, &word, sizeof word);
}

int quorate_put_words(struct buffer *answer, const uint64_t *words, size_t count)
{
	int code = SQLITE_OK;
	for (size_t i = 0; code == SQLITE_OK && i < count; i++) {
		code = quorate_put_word(answer, words[i]);
	}
	return code;
}

static const char *message_of(const struct gateway *gateway, int code)
{
	switch (code) {
	case SQLITE_IOERR_NOT_LEADER:
		return "not leader";
	case CONNECT_AGAIN:
		return "no database opened";
	case OVER_LIMIT:
		return quorate_client_of(gateway)->request.error.message;
	case SQLITE_ABORT:
		return "the node has dropped the copy";
	default:
		return sqlite3_errstr(code);
	}
}

void quorate_answer_copy(const struct request_call *call, int code)
{
	if (code == SQLITE_OK) {
		return call->answer(call->request, code, REQUEST_COPY, 0);
	}
	call->buffer->offset = sizeof(struct message);
	quorate_answer_failure(call, code, message_of(call->gateway, code));
}
