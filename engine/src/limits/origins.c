/* Who is at the other end of a connection. For a client that the node's own process relays, that process says it: see RELAYED_CLIENT and
 * INTRODUCES in extensions.h. */
#include "limits/limits.h"
#include "node.h"
#include "requests/requests.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

union address {
	struct sockaddr any;
	struct sockaddr_in v4;
	struct sockaddr_in6 v6;
	struct sockaddr_un local;
	/* The zeros end the name of an abstract socket. */
	char bytes[sizeof(struct sockaddr_un) + 1];
};

/* Returns what follows RELAYED_CLIENT in the name of the peer, or NULL. A peer that has gone has no family. */
static const char *find_peer(struct conn *connection, union address *peer)
{
	memset(peer, 0, sizeof *peer);
	socklen_t length = sizeof peer->local;
	const char *abstract = peer->bytes + offsetof(struct sockaddr_un, sun_path) + 1;
	bool is_relayed = getpeername(quorate_socket_of(&connection->gateway), &peer->any, &length) == 0 &&
			  peer->any.sa_family == AF_UNIX && strncmp(abstract, RELAYED_CLIENT, strlen(RELAYED_CLIENT)) == 0;
	return is_relayed ? abstract + strlen(RELAYED_CLIENT) : NULL;
}

void quorate_name_client(struct conn *connection, char name[CLIENT_NAME_SIZE])
{
	union address peer;
	const char *relayed = find_peer(connection, &peer);
	char host[INET6_ADDRSTRLEN];
	name[0] = '\0';
	if (relayed != NULL) {
		snprintf(name, CLIENT_NAME_SIZE, "%s", strrchr(relayed - 1, '/') + 1);
	} else if (peer.any.sa_family == AF_INET) {
		snprintf(name, CLIENT_NAME_SIZE, "%s:%u", inet_ntop(AF_INET, &peer.v4.sin_addr, host, sizeof host),
			 ntohs(peer.v4.sin_port));
	} else if (peer.any.sa_family == AF_INET6) {
		inet_ntop(AF_INET6, &peer.v6.sin6_addr, host, sizeof host);
		snprintf(name, CLIENT_NAME_SIZE, "[%s]:%u", host, ntohs(peer.v6.sin6_port));
	} else if (peer.any.sa_family == AF_UNIX) {
		/* dqlite accepts no other process at a Unix socket. */
		snprintf(name, CLIENT_NAME_SIZE, "pid %d", (int)getpid());
	}
}

int quorate_outer_socket(struct conn *connection)
{
	if (connection->transport.stream->type == UV_TCP) {
		return quorate_socket_of(&connection->gateway);
	}
	union address peer;
	const char *relayed = find_peer(connection, &peer);
	if (relayed == NULL) {
		return -1;
	}
	char *rest;
	int socket = (int)strtol(relayed, &rest, 10);
	struct stat status;
	bool is_same =
		*rest == '.' && fstat(socket, &status) == 0 && S_ISSOCK(status.st_mode) && status.st_ino == strtoull(rest + 1, NULL, 10);
	return is_same ? socket : -1;
}

void quorate_welcome(struct conn *connection)
{
	if (connection->gateway.raft->patches != NULL) {
		quorate_crowd_join(connection);
		quorate_start_pool(connection->gateway.raft->patches);
		quorate_review_descriptors(connection);
	}
}

static void on_introduced(struct transport *transport, int status)
{
	struct conn *connection = CONTAINER_OF(transport, struct conn, transport);
	if (status != 0 || connection->origin.read_version(connection) != 0) {
		conn__stop(connection);
	}
}

bool quorate_read_introduction(struct conn *connection, int (*read_version)(struct conn *))
{
	struct origin *origin = &connection->origin;
	if (connection->gateway.raft->patches == NULL || connection->transport.stream->type == UV_TCP || origin->certificate != NULL) {
		return false;
	}
	/* A relay names its socket before it writes. */
	quorate_review_descriptors(connection);
	size_t size = (uint16_t)connection->protocol;
	unsigned role = (uint16_t)(connection->protocol >> 16);
	if (connection->protocol >> 32 != INTRODUCES || size == 0 || role > ROLE_BACKUP) {
		return false;
	}
	origin->role = role;
	origin->read_version = read_version;
	/* The last two zeros end a text and the list. */
	origin->certificate = calloc(1, size + 2);
	if (origin->certificate == NULL ||
	    transport__read(&connection->transport, &(uv_buf_t){ origin->certificate, size }, on_introduced) != 0) {
		conn__stop(connection);
	}
	return true;
}

void quorate_forget_origin(struct conn *connection)
{
	if (connection->origin.is_guest) {
		connection->gateway.raft->patches->limits.guests--;
	}
	quorate_crowd_leave(connection);
	free(connection->origin.certificate);
}
