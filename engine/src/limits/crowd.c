/* Keeps the page caches and the idle buffers of many connections to a part of the memory that is left. */
#include "limits/limits.h"
#include "node.h"
#include "requests/requests.h"

#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>

/* So many bytes of caches are always kept, and beyond that this fraction of what is left. */
#define LEAST_CACHES (4 * MIB)
#define CACHE_FRACTION 4
/* A larger buffer is never kept. */
#define KEPT_BUFFER (16 * MIB)
/* The bytes of answers that a TCP socket takes while its client does not read. Linux would take 4 MiB. */
#define UNSENT_BYTES (2 * CROWD_STEP)

static _Atomic int64_t cached;

static void count_cache(struct share *share, int64_t bytes)
{
	if (bytes != share->cached) {
		cached += bytes - share->cached;
		share->cached = bytes;
	}
}

bool quorate_crowd_may_cache(struct share *share, int64_t bytes)
{
	int64_t before = share->cached;
	count_cache(share, bytes / CROWD_STEP * CROWD_STEP);
	if (share->cached <= before || cached < LEAST_CACHES || cached <= quorate_memory_left() / CACHE_FRACTION) {
		return true;
	}
	count_cache(share, 0);
	return false;
}

void quorate_crowd_forget(struct share *share)
{
	quorate_crowd_count(share, 0);
	count_cache(share, 0);
}

void quorate_crowd_join(struct conn *connection)
{
	connection->origin.is_counted = true;
	quorate_count_connections(1);
}

void quorate_crowd_limit_socket(struct conn *connection)
{
	int socket = quorate_outer_socket(connection);
	if (socket >= 0) {
		/* Without it, only the next look sees those bytes. */
		setsockopt(socket, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &(int){ UNSENT_BYTES }, sizeof(int));
	}
}

static void end_upload(struct conn *connection)
{
	if (connection->origin.is_upload) {
		struct intake *intake = &connection->gateway.raft->patches->limits.intake;
		connection->origin.is_upload = false;
		intake->uploads--;
		intake->last_upload = quorate_now();
	}
}

void quorate_crowd_leave(struct conn *connection)
{
	quorate_count_connections(-connection->origin.is_counted);
	quorate_end_claim(&connection->origin.claim);
	end_upload(connection);
	quorate_crowd_forget(&connection->origin.buffers);
}

bool quorate_crowd_is_full(void)
{
	return !quorate_has_room(NEW_CONNECTION, PER_CONNECTION);
}

int64_t quorate_size_of_buffer(const struct buffer *buffer)
{
	return (int64_t)buffer->n_pages * buffer->page_size;
}

static void shrink(struct buffer *buffer, int64_t most)
{
	void *data = quorate_size_of_buffer(buffer) > most ? malloc(buffer->page_size) : NULL;
	if (data != NULL) {
		memcpy(data, buffer->data, buffer->page_size);
		quorate_free(buffer->data);
		buffer->data = data;
		buffer->n_pages = 1;
	}
}

static int64_t size_of_buffers(const struct conn *connection)
{
	return quorate_size_of_buffer(&connection->read) + quorate_size_of_buffer(&connection->write);
}

void quorate_shrink_buffers(struct conn *connection)
{
	struct buffer *in = &connection->read, *out = &connection->write;
	end_upload(connection);
	shrink(in, KEPT_BUFFER);
	shrink(out, KEPT_BUFFER);
	if (!quorate_crowd_may_cache(&connection->origin.buffers, size_of_buffers(connection))) {
		shrink(in, in->page_size);
		shrink(out, out->page_size);
	}
	quorate_crowd_count(&connection->origin.buffers, size_of_buffers(connection));
}

void quorate_free_idle_buffers(struct conn *connection)
{
	struct uv_buf_t *awaited = &connection->transport.read;
	char *before = connection->read.data;
	/* It waits for the header of a request, so it needs nothing else. */
	if (connection->closed || awaited->base != before || awaited->len != sizeof(struct message)) {
		return;
	}
	shrink(&connection->read, connection->read.page_size);
	shrink(&connection->write, connection->write.page_size);
	awaited->base = connection->read.data;
	quorate_crowd_forget(&connection->origin.buffers);
}
