/* What keeps one client from stopping a cluster, or from taking it over. */
#ifndef QUORATE_LIMITS_H
#define QUORATE_LIMITS_H

#include "common.h"

#include <sys/un.h>

#define KIB INT64_C(1024)
#define MIB (KIB * KIB)
#define UNLIMITED (INT64_C(1) << 60)

/* How much memory is needed. The work of others is ended only for the last, and so not for a large read. */
enum urgency { AHEAD_OF_NEED, WANTED, URGENT };

/* The milliseconds between two rounds of relief.c. */
#define RELIEF_ROUND 20

/* The state of relief.c. */
struct relief {
	/* Statements ask the loop for a round, and it tells whether to go on waiting. */
	_Atomic uint64_t asked, answered;
	atomic_bool answer, has_busy_others;
	/* How often it has dropped entries. */
	_Atomic uint64_t shortenings;
	/* The statements that wait; those of them that are URGENT; and those that are large and lack the write lock, whether they wait or
	 * not. */
	atomic_int waiters, urgent_waiters, large_readers;
	/* The rest belongs to the loop. */
	enum urgency urgency;
	bool has_hope;
	uint64_t last_round, last_sweep, busy_until, next_warning;
	/* Since when writers have waited for a part of the log that another still needs, or 0. */
	uint64_t held_since;
	/* Since when old versions have been in the way, and when they last were. */
	uint64_t hindered_since, hindered_at;
	/* The last snapshot that it has begun. */
	uint64_t snapshot, snapshot_began;
};

/* The state of intake.c. */
struct intake {
	/* NULL unless something waits. */
	uv_timer_t *timer;
	bool has_waiters;
	/* The large requests that are admitted and not answered, and when one last began or ended. */
	unsigned uploads;
	uint64_t last_upload;
	/* Since when the request has waited that was last found not to fit, and the loop's time of that. */
	uint64_t refused_since, refused_at;
	/* The claim of the entries that a follower has yet to store or apply. */
	int64_t backlog;
	uint64_t next_warning;
	/* The size of the last entries that it has found no memory for, and until when that counts. */
	int64_t refused_size;
	uint64_t refused_until;
};

/* The state of these files in a node. Times are those of quorate_now. */
struct limits {
	/* descriptors.c: the connections that have a descriptor of the reserve. */
	unsigned guests;
	/* headroom.c */
	struct raft_io_async_work first_work;
	struct relief relief;
	struct intake intake;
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

/* descriptors.c. Returns false unless it has answered the request. */
bool quorate_descriptors_refuse(const struct request_call *call);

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
/* Has claims leave so many addresses: the heap keeps what a statement has taken, and may have no large gap. */
void quorate_keep_addresses(uint64_t bytes);
/* Adds to the bytes of the databases of all nodes in the process. */
void quorate_count_data(int64_t more);
/* `used` is of the machine or the cgroup that has the least left. */
struct memory_amounts {
	int64_t size, used, left;
};
struct memory_amounts quorate_measure_memory(int64_t sockets);
/* These return the addresses that are left. The first tries harder below `wanted`, of which `block` is needed in one piece. The second
 * is without those that are kept. */
int64_t quorate_addresses_left(int64_t wanted, int64_t block);
int64_t quorate_addresses_for_bulk(int64_t bytes);
/* Reports whether a block fits the addresses, also those that are kept. */
bool quorate_has_addresses(uint64_t bytes);
/* For a shared mapping that stays. */
bool quorate_may_map(uint64_t bytes);
/* Reports whether the stack of a new thread leaves so many addresses. */
bool quorate_has_room_for_stack(int64_t beside);
/* Returns what the data of a quota and their log may need. */
int64_t quorate_room_for_data(void);

/* account.c, for any thread. README.md says which demand gives way to which. The last three are for more than LARGE_WORK. */
enum demand {
	LAST_RESORT,
	LIGHT_WORK,
	WORK_ON_DATA,
	OTHER_WORK,
	NEW_CONNECTION,
	LONG_ANSWER,
	MORE_DATA,
	LARGE_COMMIT,
	LARGE_WRITE,
	BULK,
	DEMANDS
};
#define LACKS_MEMORY "the node is close to its memory limit; split this statement or transaction, or give the node more memory"
#define CROWDED "the node is close to its memory limit; close connections (see .sessions), split large work, or give the node more memory"
/* Ends a claim, whose bytes must be filled or freed by now, and reports whether it has got `bytes` in their place. */
bool quorate_claim(int64_t *claim, enum demand demand, int64_t bytes);
/* For memory that cannot be refused, and for a claim that was too large. */
void quorate_set_claim(int64_t *claim, int64_t bytes);
/* For memory that is filled at once. */
bool quorate_has_room(enum demand demand, int64_t bytes);
/* As of the last look, or of a new one if that is old. */
int64_t quorate_memory_left(void);
int64_t quorate_known_memory_size(void);
bool quorate_is_short_of_memory(void);
/* For the owner of a share: sets what it holds. The more connections hold, the more each demand leaves for those before it. */
void quorate_crowd_count(struct share *share, int64_t bytes);
/* What is counted for a connection beside its statements and buffers. */
#define PER_CONNECTION (128 * KIB)
void quorate_count_connections(int more);
bool quorate_has_crowd(void);
/* Sets the bytes that relief.c can free for the data. They only matter beside a crowd. */
void quorate_count_passing(int64_t bytes);
/* The bytes that a node reports, and the pages that it has read from files, in the order of engine/watch.rs. This gives the first four. */
enum figure { OF_LIMIT, OF_KERNEL, OF_CLAIMS, OF_CONNECTIONS, OF_SQL, OF_BUFFERS, OF_PAGES, OF_OLD_PAGES, OF_LOG, OF_READS, FIGURES };
void quorate_read_account(uint64_t figures[FIGURES]);

/* memory.c, for the thread of a statement. Like quorate_claim, but it waits while relief.c has hope. */
bool quorate_await_claim(struct client *client, int64_t *claim, enum demand demand, int64_t bytes);

/* relief.c, for the loop. The first reports whether more memory may be free in a moment. The last is for when a statement has woken it. */
bool quorate_relieve(struct patches *patches, enum urgency urgency);
/* Ends the idle read transactions that began before that time of quorate_now and keep pages in their files, and idle backups. With
 * `also_busy`, any pause between two statements of a long transaction counts as idle. */
void quorate_end_readers_of_files(struct patches *patches, uint64_t before, bool also_busy);
void quorate_relief_tick(struct patches *patches);
void quorate_answer_waiters(struct patches *patches);
#define LOST_SNAPSHOT                                                                                                                      \
	"out of memory or disk space: the node has ended this transaction or result, which was idle and kept old versions of the "         \
	"data; begin again, and keep transactions short"

/* intake.c, for the loop. The first is called again for a request that waits. The last is for after raft has had a message or a tick. */
enum admission quorate_admit_request(struct conn *connection, int64_t size);
void quorate_claim_backlog(struct patches *patches);
/* Returns the bytes of the largest entry that this node may be able to take as a follower. */
int64_t quorate_largest_intake(struct patches *patches);

/* crowd.c. Less is not counted, and a smaller cache or buffer is always kept. */
#define CROWD_STEP (64 * KIB)
bool quorate_crowd_is_full(void);
/* For the owner of a share. Sets how much of it could be freed, which the owner does if this returns false. */
bool quorate_crowd_may_cache(struct share *share, int64_t bytes);
void quorate_crowd_forget(struct share *share);
int64_t quorate_size_of_buffer(const struct buffer *buffer);
/* For the loop: a connection is accepted, opens a database, or ends. */
void quorate_crowd_join(struct conn *connection);
void quorate_crowd_limit_socket(struct conn *connection);
void quorate_crowd_leave(struct conn *connection);
/* For one without a request. */
void quorate_free_idle_buffers(struct conn *connection);

/* The state of quota.c. Sizes are bytes. */
struct quota {
	/* The option: AUTOMATIC_QUOTA or a size. */
	uint64_t option;
	/* Whether the automatic limit is all that the node has room for, since its data has grown without one. */
	atomic_bool takes_all_room;
	/* The limit of this node, and when it is next derived from the memory. */
	uint64_t own, next_warning;
	_Atomic uint64_t next_look;
	/* What quorate_count_data has of this node. */
	uint64_t told_size;
	/* Whether the option was compared with the memory. */
	bool is_judged;
	/* What the other members have reported last. */
	struct member_limit {
		uint64_t id, features, heard;
	} *members;
	unsigned member_count;
	/* The term in which `size` was counted, or 0 if a commit has made it too large. */
	uint64_t counted_term;
	/* Whether this leader has nearly reached the limit, and has lately refused a commit. As of the last tick. */
	bool is_full;
	/* For the rest, and for the counted pages of each database. */
	pthread_mutex_t lock;
	/* That of the voters; the databases with their commits that are under way; and what deletions have added beyond the limit. */
	uint64_t limit, size, borrowed;
	/* The address of the other voter whose limit that is, or empty. */
	char voter[64];
	/* The largest entry that a quorum can take, and this node's own bits of ENTRY_LIMIT_MASK. The second belongs to the loop. */
	_Atomic int64_t largest_entry;
	uint64_t entry_limit;
	/* Until when the last refusal counts. */
	uint64_t full_until;
};

/* quota.c, for the loop. The third is for before a writer begins, and the last returns bits of a follower's `features`. */
void quorate_quota_begin(struct patches *patches);
void quorate_quota_end(struct patches *patches);
void quorate_quota_refresh(struct patches *patches);
/* Takes the result of quorate_largest_intake. */
void quorate_quota_tick(struct patches *patches, int64_t intake);
void quorate_quota_hear(struct patches *patches, uint64_t id, uint64_t features);
/* Returns when a member has last reported its limit, or 0. */
uint64_t quorate_quota_heard(const struct patches *patches, uint64_t id);
uint64_t quorate_quota_features(const struct patches *patches);
/* Appends the answer to COPY_LIMITS, and returns a code of SQLite. */
int quorate_put_limits(struct patches *patches, struct buffer *answer);
/* For before each statement that may write. */
void quorate_quota_note(struct client *client, sqlite3_stmt *statement);
/* For the owner of the write lock. Reports whether its commit may leave so many pages, and otherwise explains OVER_LIMIT. */
bool quorate_quota_admits(struct client *client, uint32_t pages, bool is_load);
/* Likewise, whether a quorum can take an entry of this size. */
bool quorate_quorum_takes(struct client *client, int64_t size);

/* sizes.inc, under the lock of the quota. The first returns the pages of all databases. The second returns those that are counted for
 * one, and sets those that its writer has found. The third counts those of a commit. */
uint64_t quorate_count_sizes(sqlite3_vfs *vfs);
uint32_t quorate_counted_pages(sqlite3_file *file, uint32_t *before);
void quorate_admit_pages(sqlite3_file *file, uint32_t pages);

#endif
