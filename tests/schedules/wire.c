/* A client's end of the protocol. */
#include "schedules.h"

#include <errno.h>
#include <poll.h>
#include <sys/socket.h>

#include "src/response.h"

/* Milliseconds. */
#define PATIENCE 60000

void put_word(struct line *line, uint64_t word)
{
	char *place = line->output + line->size;
	REQUIRE((line->size += sizeof word) <= sizeof line->output);
	uint64__encode(&word, &place);
}

void put_header(struct line *line, size_t words, uint8_t type, uint16_t extra)
{
	put_word(line, words | (uint64_t)type << 32 | (uint64_t)extra << 48);
}

void put_request(struct line *line, uint8_t type, uint16_t extra, uint64_t word, const char *text)
{
	note("request %u, %#x: %s", type, extra, text == NULL ? "" : text);
	size_t size = text == NULL ? 0 : text__sizeof(&text);
	put_header(line, 1 + size / 8, type, extra);
	put_word(line, word);
	char *place = line->output + line->size;
	REQUIRE((line->size += size) <= sizeof line->output);
	if (text != NULL) {
		text__encode(&text, &place);
	}
}

void put_open(struct line *line, uint16_t extra, uint64_t flags)
{
	note("opens, %#x, %#x", extra, (unsigned)flags);
	put_header(line, 3, DQLITE_REQUEST_OPEN, extra);
	put_word(line, 'd');
	put_word(line, flags);
	put_word(line, 0);
}

/* If the node has closed the connection, the next answer says so. */
void flush(struct line *line)
{
	ssize_t sent = send(line->socket, line->output, line->size, MSG_NOSIGNAL);
	REQUIRE(sent == (ssize_t)line->size || (sent < 0 && IN(errno, EPIPE, ECONNRESET)));
	line->size = 0;
}

static bool fill(struct line *line, size_t size)
{
	REQUIRE(size <= sizeof line->input);
	while (line->received < size) {
		if (poll(&(struct pollfd){ .fd = line->socket, .events = POLLIN }, 1, PATIENCE) != 1) {
			violated("a request gets no answer");
		}
		ssize_t count = recv(line->socket, line->input + line->received, sizeof line->input - line->received, 0);
		if (count <= 0) {
			return false;
		}
		line->received += (size_t)count;
	}
	return true;
}

static uint64_t take_word(struct cursor *body)
{
	uint64_t word = 0;
	REQUIRE(uint64__decode(body, &word) == 0);
	return word;
}

/* Reports whether another message follows. */
static bool decode(const struct message *header, struct cursor body, struct answer *answer)
{
	const char *text;
	answer->extra = header->extra;
	answer->parked = (header->extra & IS_PARKED) != 0 ? take_word(&body) : 0;
	for (int i = __builtin_popcount(header->extra & (HAS_ROW_ID | HAS_SHARED_COMMIT)); i > 0; i--) {
		take_word(&body);
	}
	answer->bytes = body.p;
	uint64_t first = take_word(&body);
	if (header->type == DQLITE_RESPONSE_FAILURE) {
		REQUIRE(first != 0 && text__decode(&body, &text) == 0);
		answer->code = (int)first;
		snprintf(answer->message, sizeof answer->message, "%s", text);
	}
	if (header->type != DQLITE_RESPONSE_ROWS) {
		answer->values[0] = first;
		return false;
	}
	for (uint32_t names = (uint32_t)first * ((first & HAS_DECLARED_TYPES) != 0 ? 2 : 1); names > 0; names--) {
		REQUIRE(text__decode(&body, &text) == 0);
	}
	struct cursor end = { body.p + body.cap - 8, 8 };
	if (body.cap > 8 && answer->values[0] == 0) {
		take_word(&body);
		answer->values[0] = take_word(&body);
		answer->values[1] = take_word(&body);
	}
	return take_word(&end) == DQLITE_RESPONSE_ROWS_PART;
}

struct answer receive(struct line *line)
{
	struct answer answer = { 0 };
	for (bool has_more = true; has_more;) {
		struct message header;
		if (!fill(line, sizeof header) || message__decode(&(struct cursor){ line->input, sizeof header }, &header) != 0 ||
		    !fill(line, sizeof header + (size_t)header.words * 8)) {
			answer = (struct answer){ .code = CLOSED, .message = "the connection has ended" };
			break;
		}
		size_t size = (size_t)header.words * 8;
		has_more = decode(&header, (struct cursor){ memcpy(line->copied, line->input + sizeof header, size), size }, &answer);
		line->received -= sizeof header + size;
		memmove(line->input, line->input + sizeof header + size, line->received);
	}
	note("answer %d, %#x: %u %u %s", answer.code, answer.extra, (unsigned)answer.values[0], (unsigned)answer.values[1], answer.message);
	count(ANSWERS, 1);
	count(SHARED_COMMITS, (answer.extra & HAS_SHARED_COMMIT) != 0);
	return answer;
}
