/* Who is at the other end of a connection. For a client that the node's own process relays, that process says it: see RELAYED_CLIENT in
 * extensions.h. */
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
