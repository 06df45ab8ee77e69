/* Keeps many connections from using up the memory together, although none holds enough to ask headroom.c.
 *
 * Their page caches and idle buffers get a part of what is left, and are freed beyond that. If memory runs short all the same, new
 * connections are refused first, then statements, and last the commits and the connections that hold little. The counts are those of the
 * process, as its limits are. */
#include "limits/limits.h"
#include "node.h"
#include "requests/requests.h"

#include <stdlib.h>
#include <string.h>

#define KIB INT64_C(1024)
#define MIB (KIB * KIB)
/* What is counted for a connection beside its statements and buffers, and what a cgroup is charged for its sockets. */
#define FOR_CONNECTION (128 * KIB)
#define FOR_KERNEL (16 * KIB)
/* Connections that hold less together are not the cause of a shortage. */
#define LEAST_CROWD (8 * MIB)
/* Between two kinds of demand lies a fraction of what connections hold, up to so many bytes. */
#define MARGIN_FRACTION 12
#define WIDEST_MARGIN (4 * MIB)
/* Without a quota, it only covers what grows between two looks: the heaps of the threads, and their stacks. */
#define BARE_MARGIN (2 * MIB)
/* The fractions of what is left that may be kept as caches, and that is given out without another look for so many milliseconds. */
#define CACHE_FRACTION 4
#define CREDIT_FRACTION 4
#define CREDIT_TIME 100
/* Bytes: a smaller cache or buffer is always kept, and a larger buffer never. */
#define CACHE_STEP (64 * KIB)
#define KEPT_BUFFER (16 * MIB)

static _Atomic int64_t connections, held, cached, awaited;
/* What the last look has found, and what was given out since. */
static _Atomic int64_t left, given;
static _Atomic uint64_t next_look;

static void recount(_Atomic int64_t *total, int64_t *part, int64_t bytes)
{
	if (bytes != *part) {
		*total += bytes - *part;
		*part = bytes;
	}
}

static int64_t look(int64_t wanted, int64_t block)
{
	int64_t unseen = awaited;
	int64_t found = quorate_memory_left(wanted + unseen, block, connections * FOR_KERNEL) - unseen;
	left = found;
	given = block;
	next_look = quorate_now() + CREDIT_TIME;
	return found;
}

bool quorate_crowd_admits(enum demand demand, int64_t bytes)
{
	int64_t crowd = held + connections * FOR_CONNECTION;
	if (crowd < LEAST_CROWD) {
		return true;
	}
	int64_t for_data = quorate_least(crowd, quorate_room_for_data());
	int64_t margin = quorate_least(crowd / MARGIN_FRACTION, for_data == 0 ? BARE_MARGIN : WIDEST_MARGIN);
	const int64_t floors[] = {
		[LIGHT_WORK] = margin,
		[WORK_ON_DATA] = 2 * margin,
		[OTHER_WORK] = 2 * margin + for_data / 2,
		[NEW_CONNECTION] = 3 * margin + for_data,
	};
	/* Without a quota, each refused statement still leaves a little with its connection, which must not be the room for commits. */
	int64_t floor = floors[for_data == 0 && demand != LIGHT_WORK ? NEW_CONNECTION : demand];
	return (quorate_now() < next_look && (given += bytes) <= (left - floor) / CREDIT_FRACTION) ||
	       look(floor + bytes, bytes) >= floor + bytes;
}

void quorate_crowd_count(struct share *share, int64_t bytes)
{
	recount(&held, &share->held, quorate_least(bytes, LARGE_WORK) / CROWD_STEP * CROWD_STEP);
}

bool quorate_crowd_may_cache(struct share *share, int64_t bytes)
{
	int64_t before = share->cached;
	recount(&cached, &share->cached, bytes / CACHE_STEP * CACHE_STEP);
	if (share->cached <= before || cached < LEAST_CROWD / 2 ||
	    cached <= (quorate_now() < next_look ? left : look(0, 0)) / CACHE_FRACTION) {
		return true;
	}
	recount(&cached, &share->cached, 0);
	return false;
}

void quorate_crowd_forget(struct share *share)
{
	recount(&held, &share->held, 0);
	recount(&cached, &share->cached, 0);
}

void quorate_crowd_join(struct conn *connection)
{
	connection->origin.is_counted = true;
	connections++;
}

void quorate_crowd_leave(struct conn *connection)
{
	connections -= connection->origin.is_counted;
	quorate_crowd_has_received(connection);
	quorate_crowd_forget(&connection->origin.buffers);
}

bool quorate_crowd_is_full(void)
{
	return !quorate_crowd_admits(NEW_CONNECTION, FOR_CONNECTION);
}

static int64_t size_of(const struct buffer *buffer)
{
	return (int64_t)buffer->n_pages * buffer->page_size;
}

bool quorate_crowd_may_buffer(struct conn *connection, const struct buffer *buffer, int64_t size)
{
	if (size <= CROWD_STEP || size > LARGE_WORK || size <= size_of(buffer)) {
		return true;
	}
	/* A buffer grows by doubling. */
	if (!quorate_crowd_admits(OTHER_WORK, 2 * size)) {
		return false;
	}
	quorate_crowd_count(&connection->origin.buffers, connection->origin.buffers.held + size);
	/* Its pages show as used only once they are filled. */
	if (buffer == &connection->read) {
		recount(&awaited, &connection->origin.awaited, size);
	}
	return true;
}

void quorate_crowd_has_received(struct conn *connection)
{
	recount(&awaited, &connection->origin.awaited, 0);
}

static void shrink(struct buffer *buffer, int64_t most)
{
	void *data = size_of(buffer) > most ? malloc(buffer->page_size) : NULL;
	if (data != NULL) {
		memcpy(data, buffer->data, buffer->page_size);
		quorate_free(buffer->data);
		buffer->data = data;
		buffer->n_pages = 1;
	}
}

void quorate_shrink_buffers(struct conn *connection)
{
	struct buffer *in = &connection->read, *out = &connection->write;
	shrink(in, KEPT_BUFFER);
	shrink(out, KEPT_BUFFER);
	if (!quorate_crowd_may_cache(&connection->origin.buffers, size_of(in) + size_of(out))) {
		shrink(in, in->page_size);
		shrink(out, out->page_size);
	}
	quorate_crowd_count(&connection->origin.buffers, size_of(in) + size_of(out));
}
