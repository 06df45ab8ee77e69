/* What surrounds the node's raft: its disk, a voter that agrees to everything after a while, a silent one, and faults. */
#include "schedules.h"

#include <errno.h>
#include <stdarg.h>
#include <sys/syscall.h>

#include "src/raft/configuration.h"
#include "src/raft/log.h"

enum { SELF = 1, PEER, SILENT };
static const char *const addresses[] = { [SELF] = "self", [PEER] = "peer", [SILENT] = "silent" };

struct patches *quorate_engine_attach(dqlite_node *node, const char *version, bool has_exact_values);
WRAPPED(raft_uv_init);
WRAPPED(raft_apply);
WRAPPED(quorate_lose_leadership);
WRAPPED(syscall);

dqlite_node *node;
struct faults faults;

static raft_io_tick_cb on_tick;
static raft_io_recv_cb on_message;
/* The longest delays of this run, and when the last write ends and the last message arrives. */
static uint64_t disk_time, link_time, disk_free_at, link_free_at;
static unsigned appends;
static bool fails_append, fails_proposal, is_deposing;

/* What the loop is to do, in the order of the times. */
static struct event {
	uint64_t time;
	void (*run)(void *), *argument;
	struct event *next;
} *events;
static uv_async_t bell;

static void *copy_of(const void *bytes, size_t size)
{
	void *copy = malloc(size);
	REQUIRE(copy != NULL);
	return memcpy(copy, bytes, size);
}

static void at(uint64_t time, void (*run)(void *), void *argument)
{
	struct event **place = &events;
	while (*place != NULL && (*place)->time <= time) {
		place = &(*place)->next;
	}
	*place = copy_of(&(struct event){ time, run, argument, *place }, sizeof **place);
	announce(&events);
}

static void run_events(uv_async_t *handle)
{
	(void)handle;
	for (uint64_t end = now; events != NULL && events->time <= end;) {
		struct event event = *events;
		free(events);
		events = event.next;
		event.run(event.argument);
	}
	announce(&events);
}

static void *ring(void *nothing)
{
	for (;;) {
		bool is_due = events != NULL && events->time <= now;
		if (is_due) {
			uv_async_send(&bell);
		}
		await(&events, is_due || events == NULL ? NEVER : events->time);
	}
	return nothing;
}

/* Neither the disk nor the link changes an order. */
static uint64_t behind(uint64_t *last, uint64_t most)
{
	uint64_t time = now + between(0, most);
	return *last = time > *last ? time : *last;
}

static void deliver(void *argument)
{
	struct raft_message *message = argument;
	message->server_id = PEER;
	message->server_address = addresses[PEER];
	on_message(&node->raft_io, message);
}

static void end_send(void *request)
{
	((struct raft_io_send *)request)->cb(request, 0);
}

static int send_message(struct raft_io *io, struct raft_io_send *request, const struct raft_message *message, raft_io_send_cb done)
{
	(void)io;
	request->cb = done;
	at(now, end_send, request);
	struct raft_message answer = { 0 };
	if (message->type == RAFT_IO_REQUEST_VOTE) {
		answer.type = RAFT_IO_REQUEST_VOTE_RESULT;
		answer.request_vote_result =
			(struct raft_request_vote_result){ 2, message->request_vote.term, true, message->request_vote.pre_vote };
	} else if (message->type == RAFT_IO_APPEND_ENTRIES) {
		const struct raft_append_entries *sent = &message->append_entries;
		answer.type = RAFT_IO_APPEND_ENTRIES_RESULT;
		answer.append_entries_result = (struct raft_append_entries_result){
			.version = 1,
			.term = sent->term,
			.rejected = sent->prev_log_index >= NO_ENTRY ? sent->prev_log_index : 0,
			.last_log_index = sent->prev_log_index + sent->n_entries,
		};
	}
	if (answer.type != 0 && message->server_id == PEER) {
		at(behind(&link_free_at, link_time), deliver, copy_of(&answer, sizeof answer));
	}
	return 0;
}

static bool always(const struct sm *machine, int before)
{
	(void)machine, (void)before;
	return true;
}

static void begin_disk_request(struct sm *machine)
{
	static const struct sm_conf states[] = { { .flags = SM_INITIAL | SM_FINAL, .name = "queued" } };
	sm_init(machine, always, NULL, states, "disk", 0);
}

static void end_append(void *request)
{
	is_deposing = --appends == 0 && fails_append && leads();
	if (is_deposing) {
		note("the disk is full");
		fails_append = false;
		faults.of_log++;
	}
	((struct raft_io_append *)request)->cb(request, is_deposing ? RAFT_NOSPACE : 0);
	is_deposing = false;
}

static int append(struct raft_io *io, struct raft_io_append *request, const struct raft_entry entries[], unsigned count,
		  raft_io_append_cb done)
{
	(void)io, (void)entries, (void)count;
	begin_disk_request(&request->sm);
	request->cb = done;
	appends++;
	at(behind(&disk_free_at, disk_time), end_append, request);
	return 0;
}

static int truncate_log(struct raft_io *io, struct raft_io_truncate *request, raft_index index)
{
	(void)io, (void)index;
	begin_disk_request(&request->sm);
	return 0;
}

static int load(struct raft_io *io, raft_term *term, raft_id *vote, struct raft_snapshot **snapshot, raft_index *first,
		struct raft_entry *entries[], size_t *count)
{
	(void)io;
	struct raft_configuration members = { 0 };
	for (raft_id id = SELF; id <= SILENT; id++) {
		REQUIRE(configurationAdd(&members, id, addresses[id], RAFT_VOTER) == 0);
	}
	*term = *first = *count = 1;
	*vote = 0;
	*snapshot = NULL;
	*entries = copy_of(&(struct raft_entry){ .term = 1, .type = RAFT_CHANGE }, sizeof **entries);
	return configurationEncode(&members, &(*entries)->buf);
}

static int store(struct raft_io *io, raft_term term_or_vote)
{
	(void)io, (void)term_or_vote;
	return 0;
}

static int init(struct raft_io *io, raft_id id, const char *address)
{
	(void)io, (void)id, (void)address;
	return 0;
}

static void tick(void *nothing)
{
	at(now + node->raft.heartbeat_timeout * MILLISECOND, tick, nothing);
	on_tick(&node->raft_io);
}

static int start(struct raft_io *io, unsigned interval, raft_io_tick_cb ticked, raft_io_recv_cb received)
{
	(void)io;
	on_tick = ticked;
	on_message = received;
	at(now + interval * MILLISECOND, tick, NULL);
	return 0;
}

static int random_between(struct raft_io *io, int least, int end)
{
	(void)io;
	return (int)between((uint64_t)least, (uint64_t)end - 1);
}

int __wrap_raft_uv_init(struct raft_io *io, struct uv_loop_s *loop, const char *directory, struct raft_uv_transport *transport)
{
	int code = __real_raft_uv_init(io, loop, directory, transport);
	io->init = init;
	io->load = load;
	io->start = start;
	io->set_term = io->set_vote = store;
	io->send = send_message;
	io->append = append;
	io->truncate = truncate_log;
	io->random = random_between;
	return code;
}

/* With io_uring, the kernel's threads would have a say in the order of events. No call has more than six arguments. */
long __wrap_syscall(long number, ...)
{
	if (number == SYS_io_uring_setup) {
		errno = ENOSYS;
		return -1;
	}
	long words[6];
	va_list arguments;
	va_start(arguments, number);
	for (size_t i = 0; i < COUNT(words); i++) {
		words[i] = va_arg(arguments, long);
	}
	va_end(arguments);
	return __real_syscall(number, words[0], words[1], words[2], words[3], words[4], words[5]);
}

int __wrap_raft_apply(struct raft *raft, struct raft_apply *request, const struct raft_buffer entries[], const unsigned count,
		      raft_apply_cb done)
{
	if (!fails_proposal) {
		return __real_raft_apply(raft, request, entries, count, done);
	}
	note("raft has no memory for an entry");
	fails_proposal = false;
	faults.of_log++;
	return RAFT_NOMEM;
}

void __wrap_quorate_lose_leadership(struct raft *raft)
{
	if (!is_deposing) {
		violated("the node has lost its leadership without a cause");
	}
	faults.of_leader++;
	__real_quorate_lose_leadership(raft);
}

bool leads(void)
{
	return node->raft.state == RAFT_LEADER && node->raft.transfer == NULL;
}

static void return_leadership(void *nothing)
{
	(void)nothing;
	struct raft *raft = &node->raft;
	deliver(&(struct raft_message){
		.type = RAFT_IO_TIMEOUT_NOW,
		.timeout_now = { .term = raft->current_term,
				 .last_log_index = logLastIndex(raft->log),
				 .last_log_term = logLastTerm(raft->log) },
	});
}

/* The peer leads for a moment. It has any part of what is not committed. */
static void depose(void *nothing)
{
	struct raft *raft = &node->raft;
	raft_index kept = between(raft->commit_index, logLastIndex(raft->log));
	note("another leader keeps %u of %u entries", (unsigned)kept, (unsigned)logLastIndex(raft->log));
	void *zeros = copy_of(&(uint64_t){ 0 }, sizeof(uint64_t));
	struct raft_entry barrier = {
		.term = raft->current_term + 1, .type = RAFT_BARRIER, .buf = { zeros, sizeof(uint64_t) }, .batch = zeros
	};
	struct raft_message message = { .type = RAFT_IO_APPEND_ENTRIES };
	message.append_entries = (struct raft_append_entries){
		.term = barrier.term,
		.prev_log_index = kept,
		.prev_log_term = logTermOf(raft->log, kept),
		.leader_commit = between(raft->commit_index, kept + 1),
		.entries = copy_of(&barrier, sizeof barrier),
		.n_entries = 1,
	};
	/* raft fails its open entries before it reports the loss. */
	faults.of_leader += raft->state == RAFT_LEADER;
	is_deposing = true;
	deliver(&message);
	is_deposing = false;
	at(disk_free_at + some_time(20 * MILLISECOND), return_leadership, nothing);
}

static void offer_leadership(void *nothing)
{
	(void)nothing;
	static struct raft_transfer transfer;
	if (leads()) {
		note("a transfer begins, which will fail");
		faults.of_leader++;
		REQUIRE(raft_transfer(&node->raft, &transfer, SILENT, NULL) == 0);
	}
}

void inject_fault(void)
{
	switch (between(0, 6)) {
	case 0:
		fails_append = true;
		break;
	case 1:
		fails_proposal = true;
		break;
	case 2:
		at(now, offer_leadership, NULL);
		break;
	case 3:
		/* That may outlast the lease, but is no cause of an error. */
		behind(&link_free_at, 500 * MILLISECOND);
		break;
	default:
		at(now, depose, NULL);
	}
}

static void free_connection(struct conn *connection)
{
	queue_remove(&connection->queue);
	free(connection);
}

static void accept_connection(void *socket)
{
	uv_pipe_t *stream = raft_malloc(sizeof *stream);
	struct conn *connection = malloc(sizeof *connection);
	REQUIRE(stream != NULL && connection != NULL);
	REQUIRE(uv_pipe_init(&node->loop, stream, 0) == 0 && uv_pipe_open(stream, (int)(intptr_t)socket) == 0);
	REQUIRE(conn__start(connection, &node->config, &node->loop, &node->registry, &node->raft, (uv_stream_t *)stream,
			    &node->raft_transport, free_connection) == 0);
	queue_insert_tail(&node->conns, &connection->queue);
}

int dial(void)
{
	int pair[2];
	make_sockets(pair);
	at(now, accept_connection, (void *)(intptr_t)pair[1]);
	return pair[0];
}

void start_node(void)
{
	disk_time = some_time(20 * MILLISECOND);
	link_time = some_time(60 * MILLISECOND);
	REQUIRE(dqlite_node_create(SELF, addresses[SELF], "/nonexistent", &node) == 0 && quorate_engine_attach(node, "", true) != NULL);
	node->config.pool_thread_count = (unsigned)between(1, 4);
	node->config.vfs.checkpoint_threshold = one_in(2) ? 1000 : (unsigned)between(2, 30);
	node->raft.data = node;
	REQUIRE(uv_async_init(&node->loop, &bell, run_events) == 0 && raft_start(&node->raft) == 0);
	node->running = true;
	at(now, depose, NULL);
	spawn(ring, NULL);
}
