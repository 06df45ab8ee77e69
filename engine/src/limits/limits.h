/* What keeps one client from stopping a cluster, or from taking it over. */
#ifndef QUORATE_LIMITS_H
#define QUORATE_LIMITS_H

#include "common.h"

#include <sys/un.h>

/* The state of these files in a node. Times are those of quorate_now. */
struct limits {
	/* descriptors.c: the connections that have a descriptor of the reserve. */
	unsigned guests;
	/* headroom.c */
	struct raft_io_async_work first_work;
	/* silence.c: whether any connection may be probed. */
	bool is_probing;
	/* When a refused connection, and a request that a role lacks, are next logged; and how many of the latter were not. */
	uint64_t next_crowd_warning, next_role_warning, untold_refusals;
};

static inline int64_t quorate_least(int64_t one, int64_t other)
{
	return one < other ? one : other;
}

/* origins.c. The first leaves `name` empty for a client that has gone. */
#define CLIENT_NAME_SIZE sizeof(struct sockaddr_un)
void quorate_name_client(struct conn *connection, char name[CLIENT_NAME_SIZE]);
/* Returns the TCP socket that leads to the client, or -1. That of a relay may be closed at any moment. */
int quorate_outer_socket(struct conn *connection);

/* descriptors.c. The first is for a connection whose origin may just have become known. The second returns false unless it has answered
 * the request. The third returns the limit of open files, which it raises if it can, should that be `needed` or less. */
void quorate_review_descriptors(struct conn *connection);
bool quorate_descriptors_refuse(const struct request_call *call);
uint64_t quorate_most_descriptors(uint64_t needed);

/* roles.c. The last returns false unless it has answered the request. */
bool quorate_role_sends(const struct gateway *gateway, int type);
bool quorate_role_sees(const struct gateway *gateway, const char *database);
bool quorate_role_writes(const struct gateway *gateway);
/* For the loop. Logs a refusal, and returns `message`, which it fills. `what` follows "may not". */
#define REFUSAL_SIZE 256
const char *quorate_refuse_role(struct gateway *gateway, const char *what, char message[REFUSAL_SIZE]);
bool quorate_roles_refuse(const struct request_call *call);

/* silence.c, for each tick. */
void quorate_watch_silence(struct patches *patches);

/* headroom.c, for the loop of a node that runs. */
void quorate_start_pool(struct patches *patches);
/* For any thread. These return the bytes that the process may use: of memory without swap, and of addresses by its rlimits. */
uint64_t quorate_memory_size(void);
uint64_t quorate_address_size(void);
/* Has claims leave a reserve, and so many addresses: the heap keeps what a statement has taken, and may have no large gap. */
void quorate_keep_addresses(uint64_t bytes);
/* Reports whether it can take `bytes` more and live. If so, they count as taken until they are given to the next function. */
bool quorate_claim_memory(int64_t bytes);
void quorate_end_claim(int64_t bytes);
/* For memory that is taken at once. */
bool quorate_has_room(uint64_t bytes);
/* The same, for memory that takes the place of other memory: only its addresses are new. */
bool quorate_has_addresses(uint64_t bytes);
/* And for memory whose addresses the heap has already. */
bool quorate_has_pages(uint64_t bytes);
/* For a shared mapping that stays. */
bool quorate_may_map(uint64_t bytes);
/* Reports whether the stack of a new thread leaves so many addresses. */
bool quorate_has_room_for_stack(int64_t beside);
/* Returns the bytes that are left, with no reserve. It tries harder below `wanted`, of which `block` is needed in one piece. */
int64_t quorate_memory_left(int64_t wanted, int64_t block, int64_t for_kernel);
/* Returns what the data of a quota and their log may need, or 0. */
int64_t quorate_room_for_data(void);
#define LACKS_MEMORY "the node is close to its memory limit; split this statement or transaction, or give the node more memory"

/* crowd.c, for any thread. A later demand is refused earlier. The second may use the room that is kept for the data. */
enum demand { LIGHT_WORK, WORK_ON_DATA, OTHER_WORK, NEW_CONNECTION };
#define CROWD_STEP (64 << 10)
#define CROWDED "the node is close to its memory limit; close connections (see .sessions), split large work, or give the node more memory"
bool quorate_crowd_admits(enum demand demand, int64_t bytes);
bool quorate_crowd_is_full(void);
/* For the owner of a share. These set what it holds, and how much of that it could free; it does so if the second returns false. */
void quorate_crowd_count(struct share *share, int64_t bytes);
bool quorate_crowd_may_cache(struct share *share, int64_t bytes);
void quorate_crowd_forget(struct share *share);
/* Reports whether one of its buffers may grow to `size`. Above LARGE_WORK, headroom.c decides. */
bool quorate_crowd_may_buffer(struct conn *connection, const struct buffer *buffer, int64_t size);
/* For the loop: a connection is accepted, has the whole of a request, or ends. */
void quorate_crowd_join(struct conn *connection);
void quorate_crowd_has_received(struct conn *connection);
void quorate_crowd_leave(struct conn *connection);

/* The state of quota.c. Sizes are bytes. */
struct quota {
	/* The option: 0, AUTOMATIC_QUOTA or a size. */
	uint64_t option;
	/* The limit of this node, and when it is next derived from the memory. */
	uint64_t own, next_look, next_warning;
	/* What the other members have reported last. */
	struct member_limit {
		uint64_t id, features;
	} *members;
	unsigned member_count;
	/* The term in which `size` was counted, or 0 if a commit has made it too large. */
	uint64_t counted_term;
	atomic_bool is_enforced;
	/* For the rest, and for the counted pages of each database. */
	pthread_mutex_t lock;
	/* That of the voters; the databases with their commits that are under way; and what deletions have added beyond the limit. */
	uint64_t limit, size, borrowed;
};

/* quota.c, for the loop. The third is for before a writer begins, and the last returns bits of a follower's `features`. */
void quorate_quota_begin(struct patches *patches);
void quorate_quota_end(struct patches *patches);
void quorate_quota_refresh(struct patches *patches);
void quorate_quota_tick(struct patches *patches);
void quorate_quota_hear(struct patches *patches, uint64_t id, uint64_t features);
uint64_t quorate_quota_features(const struct patches *patches);
/* For before each statement that may write. */
void quorate_quota_note(struct client *client, sqlite3_stmt *statement);
/* For the owner of the write lock. Reports whether its commit may leave so many pages, and otherwise explains OVER_LIMIT. */
bool quorate_quota_admits(struct client *client, uint32_t pages);

/* sizes.inc, under the lock of the quota. The first returns the pages of all databases. The second returns those that are counted for
 * one, and sets those that its writer has found. The third counts those of a commit. */
uint64_t quorate_count_sizes(sqlite3_vfs *vfs, bool were_admitted);
uint32_t quorate_counted_pages(sqlite3_file *file, uint32_t *before);
void quorate_admit_pages(sqlite3_file *file, uint32_t pages);

#endif
