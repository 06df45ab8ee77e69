/* Both sides of a mailbox: the thread of a statement in the node, and the thread that waits for it in the program.
 *
 * The program listens for a moment after each call that it has got by the socket. The node puts a call here only by changing the state
 * from LISTENS, and the program leaves only by doing the same or with an answer. So each call takes exactly one of the two ways. */
#include "requests/mailbox.h"

#include "requests/polling.h"

#include <fcntl.h>
#include <linux/futex.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

/* Nanoseconds. Then the program looks at the deadline of its call, and at its signals. */
#define VISIT 2000000

/* The bytes are the program's while it is CALLED, and otherwise the node's. The side that waits adds SLEEPS. */
enum state { AWAY, LISTENS, CALLED, SLEEPS = 4 };

/* Programs of other releases rely on this, and refuse a file of another size. */
struct shared {
	_Atomic uint32_t state;
	uint32_t unused;
	char bytes[MAILBOX_SIZE];
};

struct mailbox {
	struct shared *shared;
	struct polling polling;
	/* The state whose end this side waits for. */
	uint32_t awaited;
	/* Only for the program. */
	bool owes_answer;
	uint64_t end_of_visit;
};

static uint32_t state_of(const struct mailbox *mailbox)
{
	return mailbox->shared->state & ~(uint32_t)SLEEPS;
}

/* Reports whether the state was `from`. */
static bool change(struct mailbox *mailbox, uint32_t from, uint32_t to)
{
	_Atomic uint32_t *state = &mailbox->shared->state;
	uint32_t found = from;
	if (atomic_compare_exchange_strong(state, &found, to)) {
		return true;
	}
	if (found != (from | SLEEPS) || !atomic_compare_exchange_strong(state, &found, to)) {
		return false;
	}
	syscall(SYS_futex, state, FUTEX_WAKE, 1, NULL, NULL, 0);
	return true;
}

static bool has_changed(void *context)
{
	struct mailbox *mailbox = context;
	return state_of(mailbox) != mailbox->awaited;
}

/* It may return early, as for a signal. The time is less than a second. */
static void wait_during(struct mailbox *mailbox, uint32_t state, long nanoseconds)
{
	uint32_t found = mailbox->awaited = state;
	if (!quorate_poll_briefly(&mailbox->polling, has_changed, mailbox) &&
	    (atomic_compare_exchange_strong(&mailbox->shared->state, &found, state | SLEEPS) || found == (state | SLEEPS))) {
		/* The kernel's timespec for this call, whatever the size of time_t. */
		long time[] = { 0, nanoseconds };
		syscall(SYS_futex, &mailbox->shared->state, FUTEX_WAIT, state | SLEEPS, time, NULL, 0);
	}
}

static struct mailbox *map(int file)
{
	struct mailbox *mailbox = malloc(sizeof *mailbox);
	void *shared = mailbox == NULL ? MAP_FAILED : mmap(NULL, sizeof(struct shared), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
	if (shared == MAP_FAILED) {
		free(mailbox);
		return NULL;
	}
	*mailbox = (struct mailbox){ .shared = shared };
	return mailbox;
}

void quorate_engine_mailbox_close(struct mailbox *mailbox)
{
	if (mailbox != NULL) {
		munmap(mailbox->shared, sizeof(struct shared));
		free(mailbox);
	}
}

/* A file that lacks memory, or that the program has shortened, could raise SIGBUS, and one beyond the limit SIGXFSZ. */
struct mailbox *quorate_mailbox_create(int *file)
{
	struct rlimit limit;
	if (getrlimit(RLIMIT_FSIZE, &limit) != 0 || limit.rlim_cur < sizeof(struct shared) ||
	    (*file = memfd_create("quorate-mailbox", MFD_CLOEXEC | MFD_ALLOW_SEALING)) < 0) {
		return NULL;
	}
	bool is_ready = fallocate(*file, 0, 0, sizeof(struct shared)) == 0 && fcntl(*file, F_ADD_SEALS, F_SEAL_SHRINK | F_SEAL_GROW) == 0;
	struct mailbox *mailbox = is_ready ? map(*file) : NULL;
	if (mailbox == NULL) {
		close(*file);
	}
	return mailbox;
}

bool quorate_mailbox_call(struct mailbox *mailbox, const void *call, size_t size)
{
	if (mailbox == NULL || state_of(mailbox) != LISTENS || size > MAILBOX_SIZE) {
		quorate_mailbox_dismiss(mailbox);
		return false;
	}
	memcpy(mailbox->shared->bytes, call, size);
	return change(mailbox, LISTENS, CALLED);
}

const char *quorate_mailbox_answer(struct mailbox *mailbox, int milliseconds)
{
	wait_during(mailbox, CALLED, milliseconds * 1000000L);
	return state_of(mailbox) == CALLED ? NULL : mailbox->shared->bytes;
}

void quorate_mailbox_dismiss(struct mailbox *mailbox)
{
	if (mailbox != NULL) {
		change(mailbox, LISTENS, AWAY);
	}
}

struct mailbox *quorate_engine_mailbox_open(int file, char **bytes)
{
	struct stat status;
	struct mailbox *mailbox = fstat(file, &status) == 0 && status.st_size == sizeof(struct shared) ? map(file) : NULL;
	*bytes = mailbox == NULL ? NULL : mailbox->shared->bytes;
	return mailbox;
}

void quorate_engine_mailbox_listen(struct mailbox *mailbox)
{
	if (mailbox->owes_answer) {
		mailbox->owes_answer = false;
		change(mailbox, CALLED, AWAY);
	} else {
		mailbox->end_of_visit = uv_hrtime() + VISIT;
		change(mailbox, AWAY, LISTENS);
	}
}

bool quorate_engine_mailbox_next(struct mailbox *mailbox)
{
	int64_t left = (int64_t)(mailbox->end_of_visit - uv_hrtime());
	if (mailbox->owes_answer) {
		change(mailbox, CALLED, left > 0 ? LISTENS : AWAY);
	}
	if (left > 0) {
		wait_during(mailbox, LISTENS, (long)left);
	}
	if (state_of(mailbox) == LISTENS) {
		change(mailbox, LISTENS, AWAY);
	}
	return mailbox->owes_answer = state_of(mailbox) == CALLED;
}
