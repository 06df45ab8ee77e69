/* Ends the session of a client whose machine answers nothing, if others want the write lock that it holds or waits for.
 *
 * The evidence is that of the client's own TCP connection. Its kernel acknowledges each probe and each retransmission, also while the
 * program thinks or is stopped. Those who wait are probed too, since one machine may have many of them, and each would get the lock. */
#include "limits/limits.h"
#include "node.h"
#include "requests/requests.h"

#include <inttypes.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include "src/db.h"

/* Milliseconds: the age of a lock from which on its connections are probed, and the silence that ends one. With a probe each second and
 * 5% of all packets lost, a machine that lives is silent for so long once in 10^7 seconds. */
#define PROBE_AFTER 500
#define SILENCE 7500
/* A node that was paused has asked nothing. Retransmissions come after 0.2, 0.6, 1.4 and 3 s. */
#define LEAST_TRIES 3
/* Linux 6.15. Without it, the probes of a client that does not read become as rare as one in two minutes. */
#define LONGEST_RETRY_PAUSE 44

/* With these the kernel gives up after 90 s, as with the node's own. */
static const struct {
	int level, name, value;
} probing[PROBE_OPTIONS] = {
	{ IPPROTO_TCP, LONGEST_RETRY_PAUSE, 1000 }, { IPPROTO_TCP, TCP_KEEPCNT, 90 }, { IPPROTO_TCP, TCP_KEEPINTVL, 1 },
	{ SOL_SOCKET, SO_KEEPALIVE, 1 },	    { IPPROTO_TCP, TCP_KEEPIDLE, 1 },
};

/* An option that the kernel lacks or refuses only leaves less evidence. */
static void set_option(int socket, const struct origin *origin, size_t i, bool probes)
{
	setsockopt(socket, probing[i].level, probing[i].name, probes ? &probing[i].value : &origin->usual[i], sizeof(int));
}

static void set_probing(int socket, struct origin *origin, bool probes)
{
	for (size_t i = 0; i < PROBE_OPTIONS; i++) {
		if (probes) {
			getsockopt(socket, probing[i].level, probing[i].name, &origin->usual[i], &(socklen_t){ sizeof(int) });
		}
		set_option(socket, origin, i, probes);
	}
	origin->probed_since = probes ? quorate_now() : 0;
}

/* Returns the milliseconds for which the peer was probed and not heard. */
static uint64_t silence_of(const struct origin *origin, const struct tcp_info *info)
{
	uint64_t heard = info->tcpi_last_ack_recv < info->tcpi_last_data_recv ? info->tcpi_last_ack_recv : info->tcpi_last_data_recv;
	uint64_t probed = quorate_now() - origin->probed_since;
	return heard < probed ? heard : probed;
}

static bool is_old(uint64_t age)
{
	return age != SESSION_HAS_NONE && age >= PROBE_AFTER;
}

static void watch(struct conn *connection)
{
	struct origin *origin = &connection->origin;
	struct client *client = quorate_client_of(&connection->gateway);
	bool is_in_line = client != NULL && (client->shared.state == AWAITS_LOCK ||
					     quorate_lock_age(client->writers, connection->gateway.leader) != SESSION_HAS_NONE);
	bool begins = origin->probed_since == 0;
	if (begins && !(is_in_line && is_old(quorate_lock_age(client->writers, NULL)))) {
		return;
	}
	int socket = quorate_outer_socket(connection);
	struct tcp_info info;
	if (socket < 0 || getsockopt(socket, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){ sizeof info }) != 0 ||
	    quorate_outer_socket(connection) != socket) {
		return;
	}
	if (begins) {
		set_probing(socket, origin, true);
	}
	unsigned tries = (unsigned)info.tcpi_probes + info.tcpi_retransmits;
	uint64_t silence = silence_of(origin, &info);
	bool is_silent = silence >= SILENCE && tries >= LEAST_TRIES;
	/* The usual options allow fewer probes, and would end the connection for those that are unanswered now. */
	if (!is_in_line && tries == 0) {
		return set_probing(socket, origin, false);
	}
	if (!is_in_line || !is_silent || !quorate_is_lock_wanted(client->writers, quorate_now() - silence)) {
		/* With short pauses, the kernel would give up after 15 s; or after 2 s, if the window has closed on bytes in flight. */
		return set_option(socket, origin, 0, !is_silent && info.tcpi_unacked == 0);
	}
	char name[CLIENT_NAME_SIZE];
	quorate_name_client(connection, name);
	quorate_tell("the node ends the session of %s, whose machine has answered nothing for %" PRIu64 " s, while the write lock of the "
		     "database %s is wanted; its transaction is rolled back",
		     name, silence / 1000, connection->gateway.leader->db->filename);
	quorate_close_session(connection);
}

void quorate_watch_silence(struct patches *patches)
{
	bool has_work = patches->limits.is_probing;
	queue *item;
	QUEUE_FOREACH (item, &patches->writers) {
		has_work = has_work || is_old(quorate_lock_age(QUEUE_DATA(item, struct writers, link), NULL));
	}
	if (!has_work) {
		return;
	}
	patches->limits.is_probing = false;
	/* A connection that is closed leaves the list in a later turn of the loop. */
	QUEUE_FOREACH (item, &patches->node->conns) {
		struct conn *connection = QUEUE_DATA(item, struct conn, queue);
		if (!connection->closed) {
			watch(connection);
			patches->limits.is_probing |= connection->origin.probed_since != 0;
		}
	}
}
