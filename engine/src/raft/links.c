/* The connections that a node makes to its peers. Each is dialled on a thread of its own, and is made anew, with a new lookup of its
 * address, for as long as it leads to the wrong peer or to none. peers.c is the other side. */
#include "chores.h"
#include "node.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>

#include "src/lib/serialize.h"
#include "src/raft/configuration.h"
#include "src/raft/uv.h"

/* The least milliseconds for which a peer may owe an answer, and the least number of requests. */
#define PATIENCE 5000
#define UNANSWERED 3
/* With more bytes in the socket, a large message is on its way. The kernel ends a connection on which those do not move. */
#define UNDER_WAY (128 << 10)

/* The words of a verdict. */
enum { MARK, VERDICT, START, ID, ADDRESS };
/* The faults of a link beside the verdicts. */
enum { IS_NO_NODE = 256, IS_SILENT };

_Static_assert(sizeof((struct link *)0)->verdict == VERDICT_SIZE, "hooks.h has another size");

struct dial {
	struct chore chore;
	pthread_t loop;
	uv_work_t *work;
	uv_work_cb run;
	uv_after_work_cb done;
};

static void run_dial(struct chore *chore)
{
	struct dial *dial = (struct dial *)chore;
	if (!pthread_equal(pthread_self(), dial->loop)) {
		dial->run(dial->work);
	}
}

static void end_dial(struct chore *chore)
{
	struct dial *dial = (struct dial *)chore;
	/* Near a ulimit there may be no room for a stack. The threads of the log then dial, as in dqlite. */
	if (chore->has_thread || uv_queue_work(chore->wake.loop, dial->work, dial->run, dial->done) != 0) {
		dial->done(dial->work, 0);
	}
	free(dial);
}

int quorate_queue_dial(uv_loop_t *loop, uv_work_t *work, uv_work_cb run, uv_after_work_cb done)
{
	if (loop->data == NULL) {
		return uv_queue_work(loop, work, run, done);
	}
	struct dial *dial = malloc(sizeof *dial);
	if (dial == NULL) {
		return UV_ENOMEM;
	}
	*dial = (struct dial){ { .run = run_dial, .done = end_dial }, pthread_self(), work, run, done };
	quorate_begin_chore(loop->data, &dial->chore);
	return 0;
}

bool quorate_verifies_peers(const struct raft_io *io)
{
	return io->raft != NULL && io->raft->patches != NULL;
}

static uint64_t now(const struct link *link)
{
	return uv_now(((struct uv *)link->io->impl)->loop);
}

/* A connection is made anew no more often than a dial that fails. */
static bool is_young(const struct link *link)
{
	return now(link) - link->opened < ((struct uv *)link->io->impl)->connect_retry_delay;
}

static bool is_long_ago(const struct link *link, uint64_t time)
{
	return now(link) - time > PATIENCE && now(link) - time > link->io->raft->election_timeout;
}

/* Tells the operator, unless nothing has changed since the last time. `found` is the node that has answered, or 0. */
static void report(struct link *link, uint64_t fault, raft_id found, const char *found_address)
{
	if (link->is_quiet || (link->told_fault == fault && link->told_id == found)) {
		return;
	}
	link->told_fault = fault;
	link->told_id = found;
	const struct raft *raft = link->io->raft;
	const char *cure = "It tries again; if this lasts, correct where the address leads";
	char cause[2 * VERDICT_SIZE];
	if (fault == IS_NO_NODE) {
		snprintf(cause, sizeof cause, "leads to a server that is no dqlite node, or that expects TLS");
	} else if (fault == IS_SILENT) {
		snprintf(cause, sizeof cause, "leads to a host where that node does not answer");
		cure = "It tries again; check that the node runs, that the address leads to it, and that it can reach this one";
	} else if (fault == PEER_IS_FOREIGN) {
		snprintf(cause, sizeof cause, "leads to the node at %s, which has the same id in another cluster", found_address);
	} else if (found == raft->id) {
		snprintf(cause, sizeof cause, "leads to %s, which has this node's own id", found_address);
	} else if (fault == PEER_IS_SUCCESSOR) {
		snprintf(cause, sizeof cause, "now belongs to node %" PRIu64, (uint64_t)found);
		cure = "If that one is its replacement, remove the former node from the cluster";
	} else {
		snprintf(cause, sizeof cause, "leads to node %" PRIu64 " at %s", (uint64_t)found, found_address);
	}
	quorate_tell("the node at %s cannot reach node %" PRIu64 ": the address %s %s. %s", raft->address, link->id, link->address, cause,
		     cure);
}

static void give_room(uv_handle_t *stream, size_t suggested, uv_buf_t *room)
{
	(void)suggested;
	struct link *link = stream->data;
	/* Nothing follows a verdict, so any further byte is a fault. */
	size_t used = link->received % VERDICT_SIZE;
	*room = uv_buf_init((char *)link->verdict + used, (unsigned)(VERDICT_SIZE - used));
}

/* Reports whether the connection is of use, as far as the bytes that have arrived show. */
static bool take_verdict(struct link *link)
{
	if (link->received > VERDICT_SIZE || (link->received >= sizeof(uint64_t) && ByteFlipLe64(link->verdict[MARK]) != NAMES_PEER)) {
		report(link, IS_NO_NODE, 0, "");
		return false;
	}
	if (link->received < VERDICT_SIZE) {
		return true;
	}
	uint64_t verdict = ByteFlipLe64(link->verdict[VERDICT]);
	if (verdict == PEER_IS_MEANT) {
		link->told_fault = link->told_id = 0;
		return true;
	}
	((char *)link->verdict)[VERDICT_SIZE - 1] = '\0';
	report(link, verdict, ByteFlipLe64(link->verdict[ID]), (const char *)&link->verdict[ADDRESS]);
	return verdict == PEER_IS_SUCCESSOR;
}

static void on_read(uv_stream_t *stream, ssize_t count, const uv_buf_t *room)
{
	(void)room;
	struct link *link = stream->data;
	link->received += count > 0 ? (size_t)count : 0;
	if (count < 0 || (count > 0 && !take_verdict(link))) {
		link->must_pause = is_young(link);
		link->disconnect(link);
	}
}

void quorate_link_open(struct link *link, uv_stream_t *stream)
{
	link->must_pause = false;
	link->received = link->unanswered = 0;
	link->heard_start = 0;
	link->opened = now(link);
	if (quorate_verifies_peers(link->io)) {
		/* This fails only for a stream that cannot be read, and then no verdict arrives. */
		uv_read_start(stream, give_room, on_read);
	}
}

static bool is_under_way(uv_stream_t *stream)
{
	int socket, unsent;
	return uv_stream_get_write_queue_size(stream) > 0 ||
	       (uv_fileno((uv_handle_t *)stream, &socket) == 0 && ioctl(socket, TIOCOUTQ, &unsent) == 0 && unsent > UNDER_WAY);
}

bool quorate_link_is_dead(struct link *link, const struct raft_message *message, uv_stream_t *stream, bool sends_snapshot)
{
	link->used = now(link);
	if (stream == NULL || !quorate_verifies_peers(link->io)) {
		return false;
	}
	bool is_request = IN(message->type, RAFT_IO_APPEND_ENTRIES, RAFT_IO_REQUEST_VOTE, RAFT_IO_INSTALL_SNAPSHOT);
	if (is_request && link->unanswered++ == 0) {
		link->asked = link->used;
	}
	bool has_verdict = link->received == VERDICT_SIZE;
	/* The peer has started again, perhaps elsewhere, and the machine that had it has not said so. */
	if (has_verdict && link->heard_start != 0 && link->heard_start != ByteFlipLe64(link->verdict[START]) && !is_young(link)) {
		return true;
	}
	bool owes_answer = link->unanswered > UNANSWERED && is_long_ago(link, link->asked);
	bool owes_verdict = !has_verdict && link->heard_start != 0 && is_long_ago(link, link->opened);
	if (!owes_answer && !owes_verdict) {
		return false;
	}
	if (sends_snapshot || is_under_way(stream)) {
		link->asked = link->used;
		return false;
	}
	if (!has_verdict) {
		report(link, IS_SILENT, 0, "");
	}
	return true;
}

bool quorate_link_is_needless(const struct link *link)
{
	/* A spare is called all the same: that is how one with an empty disk finds its cluster (src/embedded/app/first.rs). */
	return quorate_verifies_peers(link->io) && is_long_ago(link, link->used) &&
	       configurationGet(&link->io->raft->configuration, link->id) == NULL;
}
