/* Databases on disk: README.md. All of it is for the loop, unless a comment says otherwise. */
#ifndef QUORATE_DISK_H
#define QUORATE_DISK_H

#include "common.h"
#include "disk/runs.h"
#include "readers/shared.h"

/* The bytes of the newest entries that stay in memory, and of those whose pages do. */
#define KEPT_LOG (16 << 20)
/* What a snapshot or a spill leaves of the disk for the open segments. */
#define ROOM_FOR_SEGMENTS (32 << 20)
/* Of a file of raft. */
#define NAME_SIZE 128
/* The pages that a thread reads or writes at a time. */
#define PAGES_AT_ONCE 256

/* Drivers take SQLITE_IOERR_DATA for dqlite's former "not leader", and would repeat what has run. */
#define IS_DAMAGED SQLITE_IOERR_READ
#define DAMAGE                                                                                                                             \
	"disk I/O error: a file of the node is damaged, so it stops; its log names the file, and its next start repairs or refuses that"

/* Who waits for a segment. Each has one read at a time, so that none starves another. */
enum reader_of_log { FOR_PAGES, FOR_FOLLOWERS, FOR_FEED, READERS_OF_LOG };

/* The state of these files in a node. Times are those of quorate_now. */
struct on_disk {
	/* Set before the node starts. */
	bool is_used;
	/* KEPT_LOG, or less in tests. */
	size_t kept_log;
	/* The bytes of data up to which all pages stay in memory. */
	uint64_t kept_data;
	/* The commit index before the start. */
	raft_index committed;
	raft_term committed_in;
	/* places.c: all files, and the path of their directory for other processes, or NULL. */
	char *path;
	queue files;
	/* segments.c: those that are in memory, the last used first; and those that are being read. */
	struct segment *segments;
	struct loading *loading[READERS_OF_LOG];
	/* Whether the last one for FOR_PAGES found no memory or no descriptor. */
	bool is_short;
	/* settling.c: up to which entries the pages have their moves, now and when the last snapshot began; and the bytes are gone. */
	raft_index settled, settled_before, cooled;
	/* snapshots.c. The thread that writes a snapshot has `layout` until it ends. */
	struct layout *layout;
	struct stored_file *newest;
	/* Whether that takes only the pages which are in other files. */
	bool keeps_pages;
	/* The end of the pause after a failure, the bytes of the data then, and how many pauses have ended early since the last success. */
	uint64_t next_snapshot, failed_size;
	unsigned early_tries;
	/* When the last one has ended or failed, and the bytes of the last two. */
	uint64_t snapshot_at, newer_size, older_size;
	/* incoming.c: the snapshot that raft is being told of, and the one that it installs. */
	struct incoming *delivered, *installing;
	/* fetches.c */
	struct fetch *fetches;
	/* old_pages.c: whether a thread writes some, whether the last one has failed, and the time of the next look. */
	bool is_storing, has_failed_to_store;
	uint64_t next_storing;
	/* room.c: the bytes of the node's files and of the free space, as the most of this period and the one before, and of this one. */
	uint64_t capacity, most_in_period, period_end;
	/* The free space at the last measurement. */
	uint64_t free, next_measure;
	/* Whether a writer waits for the spare files to be removed, and whether a thread does that. */
	atomic_bool wants_room;
	bool is_clearing;
};

/* places.c. The file takes over the descriptor and `sums`, also if this returns NULL. Those are NULL for a snapshot; a segment has the
 * checksum of each page at its offset divided by SLOT_SIZE. */
struct stored_file *quorate_adopt_file(struct patches *patches, int descriptor, const char *name, uint32_t *sums);
void quorate_release_file(struct stored_file *file);
void quorate_keep_place(void *place);
void quorate_free_place(void *place);
struct shared_page quorate_share_place(const void *place);
/* For any thread. Reads those of `pages` that are places to their positions in `bytes`, and reports whether they are intact. */
bool quorate_read_places(void *const *pages, size_t count, char *bytes);
/* Stops the node if a read has failed. */
void quorate_check_files(struct patches *patches);
/* Reports whether a file that raft has removed still takes space. */
bool quorate_keeps_removed_files(struct patches *patches);
void quorate_forget_files(struct patches *patches);
bool quorate_is_cold(const struct raft_entry *entry);
/* Of the whole process. */
uint64_t quorate_pages_read(void);

/* paged.c, for any thread. The functions with an int return 0 or a code of errno, which is EBADMSG for a wrong content. */
struct paged_writer;
int quorate_paged_begin(const char *directory, uint64_t size, struct paged_writer **writer);
int quorate_paged_write(struct paged_writer *writer, const char *bytes, size_t size);
/* Syncs the file, and gives it its name. */
int quorate_paged_finish(struct paged_writer *writer, const char *name);
/* Removes the file unless it is finished. Takes NULL. */
void quorate_paged_end(struct paged_writer *writer);

/* Where a snapshot has its databases. */
struct layout {
	int descriptor;
	char name[NAME_SIZE];
	size_t count;
	struct paged_database {
		char *name;
		/* The offset of the first page, and their number. */
		uint64_t offset, page_count;
		/* If they were asked for: the first page, and the WAL that dqlite has kept in a snapshot before 1.17. */
		char *first_page, *wal;
		uint64_t wal_size;
	} databases[];
};
/* Returns EPROTO for a snapshot of another form. */
int quorate_read_layout(const char *directory, const char *name, bool wants_bytes, struct layout **layout);
void quorate_free_layout(struct layout *layout);

/* room.c. The first is for any thread. It removes what only a repair or a slow follower would need if there is no room for a snapshot of
 * this size otherwise, and reports whether there is. */
bool quorate_make_room(struct raft_io *io, uint64_t size);
/* For the thread of a writer. Has the loop remove those files, and waits for that. */
void quorate_await_room(struct patches *patches);
/* Returns the bytes of data that the disk and the memory are safe for. */
uint64_t quorate_disk_limit(struct patches *patches);
/* For each tick. Removes those files if a writer waits for that, and measures the disk. */
void quorate_watch_room(struct patches *patches);

/* snapshots.c. Takes one if pages cannot move to segments, or the data has shrunk to less than half of one that is kept. */
void quorate_take_early_snapshot(struct patches *patches);
/* Reports whether the pages of so many bytes of data stay in memory, although files have them. */
bool quorate_keeps_data(const struct patches *patches, uint64_t size);

/* incoming.c. The first takes over the payload of a snapshot, and is called again for one that waits. The second is for the thread that
 * installs it, and returns as the functions of paged.c. */
enum admission quorate_admit_snapshot(struct patches *patches, size_t size, struct arrival *arrival);
int quorate_finish_incoming(struct incoming *incoming, const char *name);
void quorate_drop_incoming(struct incoming *incoming);

/* segments.c */
struct segment {
	raft_index first, last;
	char name[NAME_SIZE];
	/* -1 and NULL once settling.c has taken them. */
	int descriptor;
	uint32_t *sums;
	struct raft_buffer content;
	struct raft_entry *entries;
	/* By their databases and numbers. */
	struct logged_page *pages;
	size_t page_count;
	uint64_t last_use;
	bool is_wanted;
	struct segment *next;
};
/* Returns the segment with an entry of the log if that is in memory. The second has it read otherwise. */
struct segment *quorate_cached_segment(struct patches *patches, raft_index index);
struct segment *quorate_want_segment(struct patches *patches, raft_index index, enum reader_of_log reader);
/* Returns an entry of the log with its bytes, which last until the loop's next callback; or NULL while they are being read. */
const struct raft_entry *quorate_whole_entry(struct raft *raft, raft_index index, enum reader_of_log reader);
/* Keeps the segments that were wanted since the last call, and so many others if they were used lately. */
void quorate_drop_segments(struct patches *patches, unsigned others);
void quorate_segments_end(struct patches *patches);

/* settling.c. Reports whether more memory will be free in a moment. */
bool quorate_settle_log(struct patches *patches, bool is_urgent);
/* Reports whether pages pile up in memory behind a segment that a thread is closing or reading. */
bool quorate_is_settling_late(struct patches *patches);

/* old_pages.c. Reports whether a thread is writing some. */
bool quorate_store_old_pages(struct patches *patches, bool is_urgent);

/* backlogs.c */
void quorate_resume_backlogs(struct raft *raft);

/* fetches.c. Reads those of `pages` that are places, puts them or their digests at their positions in the answer from `offset` on, and
 * sends that. Returns false without memory. */
bool quorate_fetch(const struct request_call *call, int type, size_t offset, void *const *pages, size_t count, bool wants_digests);
bool quorate_has_places(void *const *pages, size_t count);
uint64_t quorate_digest(const void *page, size_t size);
void quorate_forget_fetches(struct patches *patches, const struct gateway *gateway);

/* disk.c. Lets all go on who have waited for a segment. */
void quorate_resume_readers_of_log(struct patches *patches);
void quorate_disk_tick(struct patches *patches);
void quorate_disk_end(struct patches *patches);

#endif
