/* A request: its states, its error, and all else that ends with it. README.md has the picture. */
#ifndef QUORATE_REQUEST_H
#define QUORATE_REQUEST_H

#include "common.h"

/* request.c has the owner of each state, and the transitions. */
enum request_state {
	IDLE,
	AWAITS_LEASE,
	/* dqlite has it: before and between its jobs, and while it replicates a commit that shares no entry. */
	DISPATCHED,
	AWAITS_LOCK,
	QUEUED,
	RUNNING,
	AWAITS_COMMIT,
	/* Its job has ended, and the loop has yet to learn of that. */
	FINISHED,
	ANSWERING,
};

/* An error gives way only to one of a later kind, and an explanation also to the next one. */
enum error_kind {
	NO_ERROR,
	/* It counts only if SQLite fails with `cause`. SQLite does without some of what it is denied. */
	EXPLANATION,
	/* These two count if the statement fails, whatever SQLite says. The second is not the fault of a statement. */
	FAILURE,
	STOP,
	/* The statement counts as a success until its changes are committed. */
	AFTER_COMMIT,
	/* Of the queue or of raft. The request fails, whatever its statement has returned. */
	VERDICT,
};

struct error {
	enum error_kind kind;
	int code, cause;
	char message[384];
	/* In its place for AFTER_COMMIT, since RAISE(FAIL) may have any text. */
	char *long_message;
};

/* At how many ticks of the clock something was seen running. What has merely not had a processor is not slow. */
struct ticks {
	uint64_t last;
	unsigned count;
};

static inline unsigned quorate_count_tick(struct ticks *ticks, uint64_t time)
{
	ticks->count += time != ticks->last;
	ticks->last = time;
	return ticks->count;
}

#define NO_LIMIT UINT64_MAX

/* Times are those of quorate_now. */
struct request {
	struct error error;
	/* What its header asks for. The first is in milliseconds, or NO_LIMIT. */
	uint64_t wait_limit;
	bool needs_transaction, follows, is_undone, commits_batch, is_timed;
	/* When the socket is next looked at for a hang-up. */
	uint64_t next_look;
	/* Those of a timed request, and those of the current statement since it was asked to stop. */
	struct ticks turn_ticks, stop_ticks;

	/* What the earlier statements of its text have done. */
	enum { NOTHING_RAN, SOME_RAN, SOME_COMMITTED } earlier;
	bool has_blank_tail;
	/* Whether SQLite has committed its last write, which says nothing of the log. */
	bool has_committed;
	/* Whether the statement has made way before it asks for the write lock, and whether it is to begin again for that. */
	bool has_made_way, restarts;

	/* The messages of rows that the current statement has made, and whether the last look has found a PARK for it. */
	unsigned parts;
	bool parks, cannot_park;
	/* Whether a value is missing from the message that is being made. */
	bool has_lost_row;
	/* The result that it resumes, the bytes that are still wanted of that, and until when. */
	struct parked *resumed;
	uint64_t window, window_end;

	/* For its answer: HAS_KEPT_CHANGES and HAS_ROW_ID, and the words of IS_PARKED and HAS_SHARED_COMMIT, or 0. */
	uint16_t news;
	uint64_t parked, shared;
};

/* One passage from DISPATCHED back to it: a preparation, a statement, or one message of its rows. A pipeline serves further requests
 * within one job. */
struct job {
	int (*run)(struct raft_io_async_work *);
	int result;
	/* While it is RUNNING. */
	pthread_t thread;
	/* When it leaves its place among the threads to others, or 0 once it has. The lock of the threads guards this. */
	uint64_t slow_from;
	/* Whether it has failed on the loop, because it would have had to wait. */
	bool needs_thread;

	/* With the second, it runs without the write lock if it is refused that. */
	enum { NEEDS_NO_LOCK, PREFERS_LOCK, NEEDS_LOCK } need;
	/* From when on it may be refused, and for how many milliseconds one owner must have kept the lock by then. */
	uint64_t expires_at, patience;
	/* What it has left, and the last commit that it may have seen. */
	enum { HAD_NO_LOCK, HAD_LOCK, MAY_SEAL, HAS_SEALED } write;
	uint64_t awaited;
	/* Whether its answer does not wait for that. */
	bool is_early;
	/* For a commit that shares no entry: its own, or else the pages for its parts. */
	struct raft_buffer entry;
	struct spill *spill;
	bool has_entry;

	/* That of a pipeline while it runs, and what it has left for the loop to send. */
	struct outbox *outbox;
	struct unsent *unsent;
};

#endif
