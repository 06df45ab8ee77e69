/* What a node does when it runs out of descriptors, or cannot keep the files of its log in order. */
#include "node.h"
#include "raft/raft.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "src/raft/configuration.h"
#include "src/raft/convert.h"
#include "src/raft/uv.h"

/* The milliseconds for which a leader may have no descriptor, and those between two warnings. */
#define PATIENCE 5000
#define WARNING_PAUSE 60000

EXPORTED void quorate_engine_on_warning(void (*tell)(const char *));

void quorate_give_up(struct raft_io *io, const char *cause)
{
	struct raft *raft = io->raft;
	if (raft != NULL && raft->state != RAFT_UNAVAILABLE) {
		snprintf(raft->errmsg, sizeof raft->errmsg, "%s", cause);
		convertToUnavailable(raft);
	}
}

static void (*_Atomic on_warning)(const char *);

/* `tell` is called on the loop of any node. */
void quorate_engine_on_warning(void (*tell)(const char *))
{
	on_warning = tell;
}

void quorate_tell(const char *format, ...)
{
	char text[2048];
	va_list values;
	va_start(values, format);
	vsnprintf(text, sizeof text, format, values);
	va_end(values);
	/* A part of the text may be a peer's. */
	for (char *next = text; *next != '\0'; next++) {
		*next = (unsigned char)*next < ' ' ? '?' : *next;
	}
	if (on_warning != NULL) {
		on_warning(text);
	}
}

void quorate_warn(struct raft_io *io, const char *what, int code)
{
	quorate_warn_of(io, what, io->errmsg[0] != '\0' ? io->errmsg : raft_strerror(code));
}

void quorate_warn_of(struct raft_io *io, const char *what, const char *cause)
{
	struct uv *files = io->impl;
	if (on_warning != NULL && uv_now(files->loop) >= files->next_warning) {
		files->next_warning = uv_now(files->loop) + WARNING_PAUSE;
		char text[sizeof files->dir + 2 * RAFT_ERRMSG_BUF_SIZE];
		snprintf(text, sizeof text, "the node in %s cannot %s: %s", files->dir, what, cause);
		on_warning(text);
	}
}

/* A leader that can accept no connection makes way if the others can elect one without it. */
void quorate_check_resources(struct raft_io *io)
{
	struct raft *raft = io->raft;
	struct uv *files = io->impl;
	if (files->is_broken) {
		return quorate_give_up(io, io->errmsg);
	}
	bool lacks = false;
	if (raft != NULL && raft->state == RAFT_LEADER && configurationVoterCount(&raft->configuration) > 2) {
		int probe = fcntl(uv_backend_fd(files->loop), F_DUPFD_CLOEXEC, 0);
		lacks = probe < 0 && errno == EMFILE;
		if (probe >= 0) {
			close(probe);
		}
	}
	if (!lacks || files->lacks_descriptors_since == 0) {
		files->lacks_descriptors_since = lacks ? uv_now(files->loop) : 0;
	} else if (uv_now(files->loop) - files->lacks_descriptors_since > PATIENCE) {
		quorate_give_up(io, uv_strerror(UV_EMFILE));
	}
}

static void free_barrier(struct raft_barrier *barrier, int status)
{
	(void)status;
	free(barrier);
}

bool quorate_ask_for_snapshot(struct raft *raft)
{
	if (raft->state != RAFT_LEADER || raft->is_snapshot_due || raft->snapshot.pending.term != 0) {
		return false;
	}
	/* Raft takes a snapshot only after it has applied an entry. */
	struct raft_barrier *barrier = malloc(sizeof *barrier);
	raft->is_snapshot_due = barrier != NULL && raft_barrier(raft, barrier, free_barrier) == 0;
	if (!raft->is_snapshot_due) {
		free(barrier);
	}
	return raft->is_snapshot_due;
}

void quorate_replace_snapshot(struct raft_io *io)
{
	if (io->raft != NULL && quorate_ask_for_snapshot(io->raft)) {
		snprintf(io->errmsg, sizeof io->errmsg, "the file may be damaged, and is written anew");
		quorate_warn(io, "send its snapshot", 0);
	}
}

struct failed_append {
	struct raft_io_async_work work;
	struct raft_io *io;
	/* NULL if it is in dqlite's queue, and is cancelled when the node stops. */
	struct raft_io_append *request;
	int code;
};

static int do_nothing(struct raft_io_async_work *work)
{
	(void)work;
	return 0;
}

static void report_append(struct raft_io_async_work *work, int status)
{
	(void)status;
	struct failed_append *failed = CONTAINER_OF(work, struct failed_append, work);
	bool has_cause = failed->code != RAFT_NOMEM && failed->io->errmsg[0] != '\0';
	quorate_give_up(failed->io, has_cause ? failed->io->errmsg : raft_strerror(failed->code));
	if (failed->request != NULL) {
		failed->request->cb(failed->request, failed->code);
	}
	free(failed);
}

/* Linux goes on writing to an open file that was deleted. The lock stands for all files of the directory. */
static int check_files(struct raft_io *io)
{
	struct stat lock;
	if (io->raft == NULL || io->raft->patches == NULL || fstat(io->raft->patches->node->lock_fd, &lock) != 0 || lock.st_nlink > 0) {
		return 0;
	}
	snprintf(io->errmsg, sizeof io->errmsg, "its file dqlite-lock was deleted");
	return RAFT_IOERR;
}

/* A leader aborts if an append fails at once, for want of a descriptor or of memory. Here it fails later, and stops the node. */
int quorate_append(struct raft_io *io, struct raft_io_append *request, const struct raft_entry *entries, unsigned count,
		   raft_io_append_cb done)
{
	struct uv *files = io->impl;
	raft_index next = files->append_next_index;
	int code = check_files(io);
	code = code != 0 ? code : UvAppend(io, request, entries, count, done);
	struct failed_append *failed = code == 0 ? NULL : malloc(sizeof *failed);
	if (failed == NULL) {
		return code;
	}
	files->is_broken = true;
	request->cb = done;
	*failed = (struct failed_append){ { .work = do_nothing }, io, files->append_next_index == next ? request : NULL, code };
	if (UvAsyncWork(io, &failed->work, report_append) != 0) {
		free(failed);
		return code;
	}
	return 0;
}

/* Not before it is needed, since a program that runs the node in its own process may rely on select(2). */
uint64_t quorate_most_descriptors(uint64_t needed)
{
	struct rlimit limit;
	if (getrlimit(RLIMIT_NOFILE, &limit) != 0) {
		return UINT64_MAX;
	}
	if (limit.rlim_cur <= needed && limit.rlim_cur < limit.rlim_max &&
	    setrlimit(RLIMIT_NOFILE, &(struct rlimit){ limit.rlim_max, limit.rlim_max }) == 0) {
		quorate_tell("the node has raised its process's limit of open files from %" PRIu64 " to %" PRIu64, (uint64_t)limit.rlim_cur,
			     (uint64_t)limit.rlim_max);
		return limit.rlim_max;
	}
	return limit.rlim_cur;
}

uint64_t quorate_reserve_of(uint64_t limit)
{
	return limit / RESERVED_FRACTION < RESERVED_DESCRIPTORS ? limit / RESERVED_FRACTION : RESERVED_DESCRIPTORS;
}

bool quorate_is_reserved(int descriptor)
{
	struct rlimit limit;
	return getrlimit(RLIMIT_NOFILE, &limit) == 0 && (uint64_t)descriptor + quorate_reserve_of(limit.rlim_cur) >= limit.rlim_cur;
}
