/* The limit for the size of all databases: docs/sizing.md.
 *
 * Each follower tells its leader its own limit, and the smallest of a voter is enforced. A node of 0.6 without the option reports one
 * without HAS_QUOTA, which its data may have passed long ago. That does not count.
 *
 * The automatic limit is safe for a statement that changes all the data. A directory that was written without a limit keeps all the room
 * that it has had: its limit is what small commits can reach. */
#include "limits/limits.h"
#include "node.h"
#include "requests/requests.h"

#include <inttypes.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/vfs.h>

#include "src/db.h"
#include "src/raft/configuration.h"
#include "src/raft/uv.h"

/* What a node needs without data: its code, its threads, and the least log. */
#define BASE_MEMORY (UINT64_C(192) * MIB)
/* The data, two thirds of it in the log, and three copies in a VACUUM or in a DROP that has a statement journal. */
#define COPIES 5
/* The heap may not use the addresses of one copy for the next. */
#define COPIES_OF_ADDRESSES 8
#define LEAST_LIMIT ((uint64_t)MIB)
/* The least log has room for a commit of so much data, so it needs no more than small commits do. */
#define SMALL_DATA (UINT64_C(8) * MIB)
/* For small commits. The directory has the open segments and the least log. The second is for a larger one, whose log grows while a
 * snapshot is written. The memory has the least log, and on disk the lists of pages, with 84 bytes for each. */
#define LEAST_DIRECTORY (40 * MIB)
#define LARGE_DIRECTORY (96 * MIB)
#define LEAST_MEMORY (32 * MIB)
#define DATA_FOR_LISTS 40
/* Data in memory leaves this fraction of it. */
#define FREE_FRACTION 3
/* Deletions may need pages too, as for a full-text index. Together they get a fraction of the limit beyond it. The second is for those
 * beside other writes, such as a receipt. */
#define FOR_DELETIONS 2
#define FOR_MIXED 16
/* A restore keeps a note in this database (src/bin/quorate/common.rs), for which a full node has so many pages too. */
#define RESTORE_DATABASE "~restore"
#define NOTE_PAGES 256
#define WARNING_PERCENT 80
/* Below this, a commit that is refused is too large by itself. */
#define FULL_PERCENT 98
/* Milliseconds for which a refusal is reported. */
#define FULL_TIME 300000
/* Milliseconds. The limit of a container can change. */
#define LOOK_PAUSE 10000
#define WARNING_PAUSE 3600000
/* Milliseconds after which a voter that has not answered is taken to be down. */
#define VOTER_SILENCE 3000

#define MORE_DISK "more disk (five times the data, beside other files and quorate-copy-* folders) and memory (1/36 of the data)"

EXPORTED uint64_t quorate_engine_safe_on_disk(struct patches *patches);
EXPORTED void quorate_engine_set_quota(struct patches *patches, uint64_t option, bool takes_all_room);
EXPORTED void quorate_engine_take_all_room(struct patches *patches);

/* Returns the memory for the copies of the data. */
static uint64_t memory_for_copies(void)
{
	uint64_t memory = quorate_memory_size();
	return memory - (memory / 2 < BASE_MEMORY ? memory / 2 : BASE_MEMORY);
}

/* The files of a tmpfs take memory, of which a cgroup may allow less than the file system shows. */
static bool has_files_in_memory(const struct patches *patches)
{
	struct statfs disk;
	return statfs(((const struct uv *)patches->node->raft_io.impl)->dir, &disk) == 0 && IN(disk.f_type, TMPFS_MAGIC, RAMFS_MAGIC);
}

static uint64_t safe_on_disk(struct patches *patches)
{
	int64_t limit = (int64_t)quorate_disk_limit(patches);
	return (uint64_t)quorate_least(limit, has_files_in_memory(patches) ? (int64_t)memory_for_copies() / COPIES / MIB * MIB : limit);
}

static uint64_t safe_in_memory(void)
{
	uint64_t addresses = quorate_address_size(), by_memory = memory_for_copies() / COPIES;
	uint64_t by_addresses = addresses < BASE_MEMORY ? 0 : (addresses - BASE_MEMORY) / COPIES_OF_ADDRESSES;
	return (by_memory < by_addresses ? by_memory : by_addresses) / MIB * MIB;
}

/* Returns the size that small commits can reach. The disk is measured. */
static uint64_t all_room(struct patches *patches)
{
	int64_t memory = quorate_least((int64_t)quorate_memory_size(), (int64_t)quorate_address_size()), room;
	if (patches->disk.is_used) {
		/* A snapshot, the next one, and half of the data in the log. The older snapshot gives way. */
		int64_t files = quorate_least((int64_t)patches->disk.capacity,
					      has_files_in_memory(patches) ? (int64_t)quorate_memory_size() - 2 * LEAST_MEMORY : UNLIMITED);
		int64_t small = (files - LEAST_DIRECTORY) / 10 * 3, large = (files - LARGE_DIRECTORY) / 5 * 2;
		room = small > large ? small : large;
		room = quorate_least(room / DATA_FOR_LISTS, memory - LEAST_MEMORY) * DATA_FOR_LISTS;
	} else {
		/* The data, and two thirds of it in the log. Swap, or a shorter log, may leave more. */
		struct page_totals pages;
		quorate_count_pages(&patches->node->vfs, &pages);
		int64_t planned = (memory - LEAST_MEMORY) / 5 * 3;
		int64_t found = (int64_t)pages.data_size + quorate_memory_left() - memory / FREE_FRACTION;
		room = planned > found ? planned : found;
	}
	return room < 0 ? 0 : (uint64_t)(room / MIB * MIB);
}

static uint64_t safe_size(struct patches *patches)
{
	if (!patches->disk.is_used) {
		return safe_in_memory();
	}
	uint64_t safe = safe_on_disk(patches), room = safe < SMALL_DATA ? all_room(patches) : 0;
	room = room < SMALL_DATA ? room : SMALL_DATA;
	return safe > room ? safe : room;
}

static void derive(struct patches *patches)
{
	struct quota *quota = &patches->quota;
	quota->next_look = quorate_now() + LOOK_PAUSE;
	quota->own = quota->option == AUTOMATIC_QUOTA ? safe_size(patches) : quota->option;
	/* For the entry that deletes everything, and raft's copy of it. */
	quorate_keep_addresses(2 * (patches->disk.is_used ? KEPT_LOG : quota->own));
	uint64_t least = quota->takes_all_room ? all_room(patches) : 0;
	least = least < LEAST_LIMIT ? LEAST_LIMIT : least;
	quota->own = quota->own < least ? least : quota->own;
}

/* For a node that is not started, and has no mode yet. Returns the bytes of data for which `storage=disk` would be safe. */
uint64_t quorate_engine_safe_on_disk(struct patches *patches)
{
	OWNS(patches);
	return safe_on_disk(patches);
}

/* For a node that is not started. */
void quorate_engine_set_quota(struct patches *patches, uint64_t option, bool takes_all_room)
{
	OWNS(patches);
	patches->quota.option = option;
	patches->quota.takes_all_room = takes_all_room;
	/* A node that runs measures its disk in the background, and its first tick would judge the option by nothing. */
	safe_size(patches);
	derive(patches);
	patches->quota.limit = patches->quota.own;
}

/* For any thread. */
void quorate_engine_take_all_room(struct patches *patches)
{
	patches->quota.takes_all_room = true;
	patches->quota.next_look = 0;
}

void quorate_quota_begin(struct patches *patches)
{
	pthread_mutex_init(&patches->quota.lock, NULL);
	patches->quota.option = AUTOMATIC_QUOTA;
	patches->quota.largest_entry = UNLIMITED;
}

void quorate_quota_end(struct patches *patches)
{
	quorate_count_data(-(int64_t)patches->quota.told_size);
	pthread_mutex_destroy(&patches->quota.lock);
	free(patches->quota.members);
}

uint64_t quorate_quota_features(const struct patches *patches)
{
	uint64_t limit = patches->quota.own;
	/* Until the next look, the limit is that from before quorate_engine_take_all_room. */
	uint64_t holds = patches->quota.next_look == 0 ? 0 : HAS_QUOTA;
	return (limit > DATA_LIMIT_MASK ? DATA_LIMIT_MASK : limit & DATA_LIMIT_MASK) | holds | patches->quota.entry_limit;
}

/* A voter that is down keeps its limit, since it has to hold the data when it is back. */
void quorate_quota_hear(struct patches *patches, uint64_t id, uint64_t features)
{
	struct quota *quota = &patches->quota;
	features &= DATA_LIMIT_MASK | HAS_QUOTA | ENTRY_LIMIT_MASK;
	if (features == 0) {
		return;
	}
	unsigned i = 0;
	while (i < quota->member_count && quota->members[i].id != id) {
		i++;
	}
	if (i == quota->member_count) {
		struct member_limit *members = realloc(quota->members, (i + 1) * sizeof *members);
		/* Its next answer tries again. */
		if (members == NULL) {
			return;
		}
		quota->members = members;
		quota->members[quota->member_count++] = (struct member_limit){ .id = id };
	}
	quota->members[i].heard = quorate_now();
	if (quota->members[i].features != features) {
		quota->members[i].features = features;
		quota->counted_term = 0;
	}
}

uint64_t quorate_quota_heard(const struct patches *patches, uint64_t id)
{
	for (unsigned i = 0; i < patches->quota.member_count; i++) {
		if (patches->quota.members[i].id == id) {
			return patches->quota.members[i].heard;
		}
	}
	return 0;
}

/* Returns what a voter has reported that it can take, or -1 if it is down. */
static int64_t intake_of(const struct patches *patches, const struct raft_server *server)
{
	const struct quota *quota = &patches->quota;
	if (server->role != RAFT_VOTER) {
		return -1;
	}
	for (const struct member_limit *member = quota->members; member < quota->members + quota->member_count; member++) {
		int64_t limit = (int64_t)(member->features & ENTRY_LIMIT_MASK);
		if (member->id == server->id && server->id != patches->node->raft.id) {
			return quorate_now() - member->heard > VOTER_SILENCE ? -1 : limit == 0 ? UNLIMITED : (limit - 1) * MIB;
		}
	}
	return UNLIMITED;
}

/* An entry that no quorum takes would keep all behind it from being committed. Without a quorum, no size is to blame. */
static int64_t largest_of_quorum(const struct patches *patches)
{
	const struct raft *raft = &patches->node->raft;
	const struct raft_server *first = raft->configuration.servers, *end = first + raft->configuration.n;
	int64_t largest = -1;
	for (const struct raft_server *one = first; raft->state == RAFT_LEADER && one < end; one++) {
		int64_t size = intake_of(patches, one);
		unsigned takers = 0;
		for (const struct raft_server *other = first; other < end; other++) {
			takers += intake_of(patches, other) >= size;
		}
		largest = size > largest && takers > configurationVoterCount(&raft->configuration) / 2 ? size : largest;
	}
	/* Anything up to this size waits for the memory of a follower instead. */
	return largest < 0 ? UNLIMITED : largest > LARGE_WORK ? largest : LARGE_WORK;
}

bool quorate_quorum_takes(struct client *client, int64_t size)
{
	int64_t largest = client->patches->quota.largest_entry;
	/* An entry also has the numbers of its pages, and the name of its database. */
	size += size / 256 + 4 * KIB;
	if (size > largest) {
		quorate_explain(client, OVER_LIMIT, OVER_LIMIT,
				"out of memory: the other voters can take a commit of %" PRId64 " MiB, and this one has %" PRId64
				"; split it, or give them as much memory as the leader has",
				largest / MIB, size / MIB + 1);
	}
	return size <= largest;
}

/* Returns the pages that the transactions under way will add to their databases. */
static uint64_t growth_of_parts(struct patches *patches)
{
	uint64_t pages = 0;
	for (const struct sender *sender = patches->parts.senders; sender != NULL; sender = sender->next) {
		pages += sender->spill->database_size > sender->before ? sender->spill->database_size - sender->before : 0;
	}
	return pages;
}

static void count(struct patches *patches)
{
	struct quota *quota = &patches->quota;
	struct raft *raft = &patches->node->raft;
	if (quorate_now() >= quota->next_look) {
		derive(patches);
	}
	quota->largest_entry = largest_of_quorum(patches);
	uint64_t limit = quota->own;
	const char *voter = "";
	for (unsigned i = 0; raft->state == RAFT_LEADER && i < quota->member_count; i++) {
		const struct raft_server *member = configurationGet(&raft->configuration, quota->members[i].id);
		uint64_t other = quota->members[i].features & DATA_LIMIT_MASK;
		bool has_quota = (quota->members[i].features & HAS_QUOTA) != 0;
		/* A report lacks the last bits. */
		bool is_smaller = other < (limit & DATA_LIMIT_MASK) || limit > DATA_LIMIT_MASK;
		if (member != NULL && member->role == RAFT_VOTER && has_quota && is_smaller) {
			limit = other;
			voter = member->address;
		}
	}
	pthread_mutex_lock(&quota->lock);
	quota->size = (quorate_count_sizes(&patches->node->vfs) + growth_of_parts(patches)) * patches->node->config.vfs.page_size;
	quorate_count_data((int64_t)quota->size - (int64_t)quota->told_size);
	quota->told_size = quota->size;
	quota->limit = limit;
	snprintf(quota->voter, sizeof quota->voter, "%s", voter);
	quota->borrowed = quota->size <= limit ? 0 : quota->borrowed;
	quota->is_full = raft->state == RAFT_LEADER && quorate_now() < quota->full_until && quota->size / FULL_PERCENT >= limit / 100;
	pthread_mutex_unlock(&quota->lock);
}

int quorate_put_limits(struct patches *patches, struct buffer *answer)
{
	const struct quota *quota = &patches->quota;
	struct page_totals pages;
	count(patches);
	quorate_count_pages(&patches->node->vfs, &pages);
	uint64_t own = quorate_quota_features(patches) | (quota->takes_all_room ? TAKES_ALL_ROOM : 0);
	const uint64_t words[] = { pages.data_size, quota->limit, quota->is_full, patches->node->raft.id, own };
	int code = quorate_put_words(answer, words, sizeof words / sizeof *words);
	for (unsigned i = 0; code == SQLITE_OK && i < quota->member_count; i++) {
		code = quorate_put_word(answer, quota->members[i].id);
		code = code != SQLITE_OK ? code : quorate_put_word(answer, quota->members[i].features);
	}
	return code;
}

/* A writer begins only after the entries of earlier leaders are applied. */
void quorate_quota_refresh(struct patches *patches)
{
	if (patches->quota.counted_term != patches->node->raft.current_term) {
		patches->quota.counted_term = patches->node->raft.current_term;
		count(patches);
	}
}

void quorate_quota_tick(struct patches *patches, int64_t intake)
{
	struct quota *quota = &patches->quota;
	quota->entry_limit = intake >= LARGEST_ENTRY ? 0 : (uint64_t)(intake < 0 ? 0 : intake) / MIB + 1;
	count(patches);
	if (!quota->is_judged && quota->option != AUTOMATIC_QUOTA && quota->own > LEAST_LIMIT && quota->own > safe_size(patches)) {
		quorate_tell(
			"the quota of %" PRIu64 " MiB is above the %" PRIu64 " MiB that suit the %s", quota->own / MIB,
			safe_size(patches) / MIB,
			patches->disk.is_used
				? "disk and the memory: snapshots may fail; lower it, or give the node more"
				: "memory: large statements, DROP TABLE and restore --replace may be refused; lower it, or add memory");
	}
	if (!quota->is_judged && quorate_address_size() < quorate_memory_size()) {
		quorate_tell("a ulimit bounds the memory, and also counts the gaps of the heap: after heavy load, large commits may be "
			     "refused until a restart; prefer a cgroup, as with MemoryMax=");
	}
	quota->is_judged = true;
	pthread_mutex_lock(&quota->lock);
	uint64_t size = quota->size;
	pthread_mutex_unlock(&quota->lock);
	if (size / WARNING_PERCENT < quota->limit / 100 || quorate_now() < quota->next_warning) {
		return;
	}
	quota->next_warning = quorate_now() + WARNING_PAUSE;
	quorate_tell("the databases have %" PRIu64 " MiB, and cannot grow beyond the quota of %" PRIu64 " MiB: delete data, or %s",
		     size / MIB, quota->limit / MIB,
		     quota->option != AUTOMATIC_QUOTA ? "raise the option quota"
		     : patches->disk.is_used	      ? "give the voters more disk or memory"
						      : "give the voters more memory, or storage=disk");
}

/* A text that only looks like a deletion gains no more than the allowance. */
void quorate_quota_note(struct client *client, sqlite3_stmt *statement)
{
	if (sqlite3_stmt_readonly(statement)) {
		return;
	}
	const char *text = quorate_skip_blanks(sqlite3_sql(statement));
	bool deletes = sqlite3_strnicmp(text, "DELETE", 6) == 0 || sqlite3_strnicmp(text, "DROP", 4) == 0 ||
		       sqlite3_strlike("WITH%DELETE_FROM%", text, 0) == 0;
	client->transaction.deletes |= deletes;
	client->transaction.adds |= !deletes && sqlite3_strnicmp(text, "BEGIN", 5) != 0;
}

/* A backup may have used an allowance. The larger one is not for a database that is added to a full node. */
static bool fits_as_load(uint64_t limit, uint64_t size, uint64_t own)
{
	return size <= limit + limit / (size - own < limit - limit / FOR_MIXED ? FOR_DELETIONS : FOR_MIXED);
}

/* Data that was within an allowance stays so, also after a restart. */
static bool fits_allowance(const struct quota *quota, uint64_t allowance, uint64_t size, uint64_t excess)
{
	uint64_t before = size - excess, most = quota->limit + quota->limit / FOR_DELETIONS;
	uint64_t ceiling = before <= quota->limit + allowance ? quota->limit + allowance : before <= most ? most : UINT64_MAX;
	return size <= ceiling && (before <= quota->limit + allowance || quota->borrowed + excess <= allowance);
}

bool quorate_quota_admits(struct client *client, uint32_t pages, bool is_load)
{
	struct quota *quota = &client->patches->quota;
	uint64_t page_size = client->patches->node->config.vfs.page_size;
	pthread_mutex_lock(&quota->lock);
	uint32_t before, counted = quorate_counted_pages(client->file, &before);
	uint64_t limit = quota->limit, size = quota->size + pages * page_size - counted * page_size;
	uint64_t excess = pages <= before || size <= limit ? 0 : (pages - before) * page_size;
	uint64_t allowance = !client->transaction.deletes ? 0 : limit / (client->transaction.adds ? FOR_MIXED : FOR_DELETIONS);
	bool is_note = pages <= NOTE_PAGES && strcmp(client->gateway->leader->db->filename, RESTORE_DATABASE) == 0;
	bool fits =
		excess == 0 || is_note ||
		(is_load ? fits_as_load(limit, size, pages * page_size) : allowance > 0 && fits_allowance(quota, allowance, size, excess));
	quota->full_until = fits ? quota->full_until : quorate_now() + FULL_TIME;
	if (fits) {
		quota->borrowed += is_load ? 0 : excess;
		quota->size = size;
		quorate_admit_pages(client->file, pages);
	}
	if (!fits && quota->voter[0] != '\0') {
		quorate_explain(client, OVER_LIMIT, OVER_LIMIT,
				"database or disk is full: the databases would exceed the quota of %" PRIu64 " bytes, which the voter %s "
				"sets; %s, or delete rows",
				limit, quota->voter,
				client->is_on_disk ? "give it a larger quota, or " MORE_DISK
						   : "give it more room, storage=disk or a larger quota");
	} else if (!fits && client->is_on_disk && quota->option == AUTOMATIC_QUOTA) {
		quorate_explain(client, OVER_LIMIT, OVER_LIMIT,
				"database or disk is full: the databases would exceed the quota of %" PRIu64 " bytes; delete rows of this "
				"database, shrink another with VACUUM, set the option quota, or give the leader " MORE_DISK "%s",
				limit, quota->takes_all_room ? "; or storage=memory, whose snapshots are compressed" : "");
	} else if (!fits) {
		quorate_explain(client, OVER_LIMIT, OVER_LIMIT,
				"database or disk is full: the databases would exceed the quota of %" PRIu64 " bytes; delete rows of this "
				"database, shrink another with VACUUM, or raise the option quota of the nodes%s",
				limit, client->is_on_disk ? "" : ", which needs the memory for it or storage=disk");
	}
	pthread_mutex_unlock(&quota->lock);
	return fits;
}
