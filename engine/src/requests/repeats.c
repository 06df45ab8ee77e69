/* The node's side of the memory through which a client repeats a statement; the other is src/dqlite/channel/repeats.rs.
 *
 * A short statement takes less time than waking two threads. So both sides poll for a moment, and after that use the socket: neither
 * sleeps here. The client posts a request only when all that it has sent is answered. Both change a word only by an exchange, so the
 * request and its answer each take exactly one of the two ways. */
#include "requests/repeats.h"

#include <fcntl.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "src/message.h"
#include "src/protocol.h"

struct repeat {
	_Atomic uint32_t answer_size, is_accepted;
	char answer[REPEATS_ANSWER_SIZE];
	_Atomic uint32_t state, unused;
	char request[REPEATS_SIZE - REPEATS_ANSWER_SIZE - 4 * sizeof(uint32_t)];
};

static bool change(_Atomic uint32_t *word, uint32_t from, uint32_t to)
{
	return atomic_compare_exchange_strong(word, &from, to);
}

void quorate_repeats_end(struct repeats *repeats)
{
	if (repeats->shared != NULL) {
		munmap(repeats->shared, sizeof *repeats->shared);
	}
	repeats->shared = NULL;
}

/* A file that the client could shorten would raise SIGBUS. */
static void accept_file(struct repeats *repeats, int file)
{
	struct stat status;
	int seals = fcntl(file, F_GET_SEALS);
	if (seals < 0 || (seals & F_SEAL_SHRINK) == 0 || fstat(file, &status) != 0 || status.st_size != sizeof *repeats->shared) {
		return;
	}
	void *shared = mmap(NULL, sizeof *repeats->shared, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
	if (shared != MAP_FAILED) {
		quorate_repeats_end(repeats);
		repeats->shared = shared;
		repeats->shared->is_accepted = true;
	}
}

ssize_t quorate_repeats_receive(struct repeats *repeats, int socket, void *bytes, size_t size)
{
	int file;
	_Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof file)];
	/* With room for one descriptor, the kernel closes any other. */
	struct msghdr message = {
		.msg_iov = &(struct iovec){ bytes, size }, .msg_iovlen = 1, .msg_control = control, .msg_controllen = CMSG_LEN(sizeof file)
	};
	ssize_t count = recvmsg(socket, &message, MSG_DONTWAIT | MSG_CMSG_CLOEXEC);
	struct cmsghdr *rights = count > 0 ? CMSG_FIRSTHDR(&message) : NULL;
	if (rights != NULL && rights->cmsg_level == SOL_SOCKET && rights->cmsg_type == SCM_RIGHTS) {
		memcpy(&file, CMSG_DATA(rights), sizeof file);
		accept_file(repeats, file);
		close(file);
	}
	return count;
}

static bool is_decided(void *shared)
{
	return ((struct repeat *)shared)->state != REPEAT_EXPECTED;
}

size_t quorate_repeats_peek(struct repeats *repeats, char *input)
{
	struct repeat *shared = repeats->shared;
	if (shared == NULL || shared->state == REPEAT_NONE) {
		return 0;
	}
	if (!quorate_poll_briefly(&repeats->polling, is_decided, shared)) {
		change(&shared->state, REPEAT_EXPECTED, REPEAT_NONE);
	}
	if (shared->state != REPEAT_POSTED) {
		return 0;
	}
	/* The client could change the bytes at any time, so only the copy is read. */
	struct message header;
	struct cursor copy = { memcpy(input, shared->request, sizeof header), sizeof header };
	atomic_signal_fence(memory_order_seq_cst);
	if (message__decode(&copy, &header) != 0 || header.type != DQLITE_REQUEST_EXEC || header.words >= sizeof shared->request / 8) {
		return 0;
	}
	memcpy(input + sizeof header, shared->request + sizeof header, (size_t)header.words * 8);
	return sizeof header + (size_t)header.words * 8;
}

bool quorate_repeats_claim(struct repeats *repeats)
{
	return change(&repeats->shared->state, REPEAT_POSTED, REPEAT_EXPECTED);
}

bool quorate_repeats_answer(struct repeats *repeats, const char *bytes, size_t size)
{
	struct repeat *shared = repeats->shared;
	if (shared == NULL || shared->answer_size != REPEAT_AWAITED || size > sizeof shared->answer) {
		return false;
	}
	memcpy(shared->answer, bytes, size);
	return change(&shared->answer_size, REPEAT_AWAITED, (uint32_t)size);
}
