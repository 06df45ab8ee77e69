/* Follows the b-trees that a transaction changes, from SQLite to the entry that is applied. */
#include "node.h"
#include "requests/requests.h"
#include "watches/watches.h"

#include <stdlib.h>
#include <string.h>

#include "src/db.h"

/* The trees of one database that are told apart. */
#define MOST_WATCHED 16384
#define SCHEMA_ROOT 1
#define ALL_WRITTEN (MOST_WRITTEN + 1)

static void add(struct written *written, uint32_t root)
{
	if (root == SCHEMA_ROOT || written->count > MOST_WRITTEN) {
		written->count = ALL_WRITTEN;
		return;
	}
	for (unsigned i = 0; i < written->count; i++) {
		if (written->roots[i] == root) {
			return;
		}
	}
	if (written->count++ < MOST_WRITTEN) {
		written->roots[written->count - 1] = root;
	}
}

/* A commit that no b-tree explains may have changed anything. */
static bool is_all(const struct written *written)
{
	return written->count == 0 || written->count > MOST_WRITTEN;
}

static void move(struct written *from, struct written *to)
{
	to->count = is_all(from) ? ALL_WRITTEN : to->count;
	for (unsigned i = 0; !is_all(from) && i < from->count; i++) {
		add(to, from->roots[i]);
	}
	from->count = 0;
}

void quorate_note_change(sqlite3 *db, unsigned root)
{
	struct client *client = quorate_running;
	if (client != NULL && client->db == db && client->has_lock && client->written != NULL) {
		add(client->written, root);
	}
}

void quorate_write_all(struct client *client)
{
	if (client->has_lock && client->written != NULL) {
		client->written->count = ALL_WRITTEN;
	}
}

void quorate_begin_written(struct client *client)
{
	struct changes *changes = client->writers->changes;
	client->written = changes == NULL ? NULL : &changes->open;
	if (changes != NULL) {
		changes->open.count = 0;
	}
}

void quorate_seal_written(struct client *client)
{
	struct changes *changes = client->writers->changes;
	if (changes != NULL) {
		move(&changes->open, &changes->sealed);
		quorate_begin_written(client);
	}
}

/* What a lost entry has left in either set only wakes in vain. */
void quorate_propose_written(struct writers *writers)
{
	if (writers->changes != NULL) {
		move(&writers->changes->sealed, &writers->changes->proposed);
	}
}

/* Returns the index of the first tree whose root is not less. */
static unsigned place_of(const struct changes *changes, uint64_t root)
{
	unsigned low = 0, high = changes->count;
	while (low < high) {
		unsigned middle = (low + high) / 2;
		if (changes->trees[middle].root < root) {
			low = middle + 1;
		} else {
			high = middle;
		}
	}
	return low;
}

static void stamp(struct patches *patches, struct watched *tree, raft_index entry)
{
	patches->waiters.is_due |= tree->is_awaited;
	tree->is_awaited = false;
	tree->entry = entry;
}

/* `written` may be NULL. Raft counts the entry as applied only afterwards. */
static void publish(struct writers *writers, const struct written *written)
{
	struct patches *patches = writers->patches;
	struct changes *changes = writers->changes;
	raft_index entry = patches->node->raft.last_applied + 1;
	stamp(patches, &changes->any, entry);
	if (written == NULL || is_all(written)) {
		changes->of_all = entry;
		patches->waiters.is_due = true;
		/* The roots of dropped tables must not fill the list. Each request that is held has news now. */
		changes->count = changes->count > MOST_WATCHED / 2 ? 0 : changes->count;
		return;
	}
	for (unsigned i = 0; i < written->count; i++) {
		unsigned place = place_of(changes, written->roots[i]);
		if (place < changes->count && changes->trees[place].root == written->roots[i]) {
			stamp(patches, &changes->trees[place], entry);
		}
	}
}

void quorate_publish_shared(struct writers *writers)
{
	if (writers->changes != NULL) {
		publish(writers, &writers->changes->proposed);
		writers->changes->proposed.count = 0;
	}
}

/* dqlite has applied the entry through the connection that has made it, if there is one. That keeps the lock meanwhile. */
void quorate_publish_entry(struct db *db)
{
	if (db->writers != NULL && db->writers->changes != NULL) {
		const struct client *author = db->active_leader == NULL ? NULL : db->active_leader->client;
		publish(db->writers, author != NULL && author->has_lock ? author->written : NULL);
	}
}

struct changes *quorate_changes_of(struct writers *writers)
{
	struct changes *changes = writers->changes;
	if (changes == NULL && (changes = calloc(1, sizeof *changes)) != NULL) {
		quorate_enter(writers);
		/* Nobody has followed the commits that are under way. */
		changes->sealed.count = writers->made > writers->proposed ? ALL_WRITTEN : 0;
		changes->proposed.count = writers->proposed > writers->applied ? ALL_WRITTEN : 0;
		writers->changes = changes;
		quorate_leave(writers);
	}
	return changes;
}

/* Any entry may have changed a tree that was not listed then, or that cannot be. */
struct watched *quorate_watched(struct changes *changes, uint64_t root)
{
	unsigned place = place_of(changes, root), count = changes->count;
	if (place < count && changes->trees[place].root == root) {
		return &changes->trees[place];
	}
	bool is_listed = root != ANY_TREE && root <= UINT32_MAX && count < MOST_WATCHED;
	struct watched *trees = is_listed ? realloc(changes->trees, (count + 1) * sizeof *trees) : NULL;
	if (trees == NULL) {
		return &changes->any;
	}
	memmove(trees + place + 1, trees + place, (count - place) * sizeof *trees);
	trees[place] = (struct watched){ .root = (uint32_t)root, .entry = changes->any.entry };
	changes->trees = trees;
	changes->count++;
	return &trees[place];
}

void quorate_free_changes(struct changes *changes)
{
	if (changes != NULL) {
		free(changes->trees);
		free(changes);
	}
}
