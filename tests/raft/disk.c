/* The disk of a machine. As in dqlite, terms and votes are written on the loop, and all else later and in order. A crash loses what
 * is not finished. */
#include "world.h"

struct disk_job {
	void *request;
	raft_index index;
	const void *data;
	unsigned count;
};

static struct disk *disk_of(struct raft_io *io)
{
	return &process_of(io)->machine->disk;
}

static bool always(const struct sm *machine, int before)
{
	(void)machine, (void)before;
	return true;
}

static void begin_request(struct sm *machine)
{
	static const struct sm_conf states[] = { { .flags = SM_INITIAL | SM_FINAL, .name = "queued" } };
	sm_init(machine, always, NULL, states, "disk", 0);
}

/* Jobs that wait share one sync. */
static void enqueue(struct process *process, uint64_t more_time, action *finish, struct disk_job job)
{
	uint64_t sync = process->machine->disk.sync_time, end = time_of(process) + between(sync, sync * 3 / 2) + more_time;
	process->disk_free_at = end > process->disk_free_at ? end : process->disk_free_at;
	schedule(process, process->disk_free_at, finish, copy_of(&job, sizeof job));
}

static int set_vote(struct raft_io *io, raft_id vote)
{
	disk_of(io)->vote = vote;
	process_of(io)->blocked_until = time_of(process_of(io)) + disk_of(io)->sync_time;
	return 0;
}

static int set_term(struct raft_io *io, raft_term term)
{
	if (disk_of(io)->is_full) {
		counts->failed_terms++;
		return RAFT_IOERR;
	}
	disk_of(io)->term = term;
	return set_vote(io, 0);
}

static struct raft_entry entry_copy(const struct raft_entry *entry)
{
	return (struct raft_entry){ .term = entry->term, .type = entry->type, .buf = { copy_of(entry->buf.base, entry->buf.len), entry->buf.len } };
}

static void finish_append(struct process *process, void *argument)
{
	struct disk_job *job = argument;
	struct disk *disk = &process->machine->disk;
	struct raft_io_append *request = job->request;
	if (disk->is_full) {
		/* The node stops or steps down. The operator restarts it either way. */
		counts->failed_writes++;
		request->cb(request, RAFT_NOSPACE);
		return crash(process->machine);
	}
	if (disk->last + job->count >= MOST_ENTRIES) {
		violated("the log grows without end");
	}
	for (unsigned i = 0; i < job->count; i++) {
		disk->entries[++disk->last] = entry_copy((const struct raft_entry *)job->data + i);
	}
	request->cb(request, 0);
}

static int append(struct raft_io *io, struct raft_io_append *request, const struct raft_entry entries[], unsigned count,
		  raft_io_append_cb done)
{
	begin_request(&request->sm);
	request->cb = done;
	enqueue(process_of(io), 0, finish_append, (struct disk_job){ .request = request, .data = entries, .count = count });
	return 0;
}

static void finish_truncation(struct process *process, void *argument)
{
	process->machine->disk.last = ((struct disk_job *)argument)->index - 1;
	counts->truncations++;
}

static int truncate_log(struct raft_io *io, struct raft_io_truncate *request, raft_index index)
{
	begin_request(&request->sm);
	enqueue(process_of(io), 0, finish_truncation, (struct disk_job){ .index = index });
	return 0;
}

/* `count` is the number of entries that stay, which is 0 for the snapshot of a leader. */
static void finish_put(struct process *process, void *argument)
{
	struct disk_job *job = argument;
	struct disk *disk = &process->machine->disk;
	struct raft_io_snapshot_put *request = job->request;
	disk->is_full |= job->count == 0 && is_stormy && one_in(5);
	if (disk->is_full) {
		counts->failed_writes++;
		counts->failed_installs += job->count == 0;
		return request->cb(request, RAFT_IOERR);
	}
	snapshotCopy(job->data, &disk->snapshot);
	if (job->count == 0) {
		disk->first = (disk->last = disk->snapshot.index) + 1;
		counts->installed_snapshots++;
	} else if (disk->snapshot.index > disk->first + job->count) {
		disk->first = disk->snapshot.index - job->count;
	}
	request->cb(request, 0);
}

static uint64_t snapshot_time(void)
{
	return one_in(4) ? between(0, 3000) : between(0, 100);
}

/* A node's own snapshot waits for earlier appends, and holds up no later ones. */
static void begin_own_put(struct process *process, void *job)
{
	schedule(process, now + snapshot_time(), finish_put, job);
}

static int put_snapshot(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *request, const struct raft_snapshot *snapshot,
			raft_io_snapshot_put_cb done)
{
	request->cb = done;
	struct disk_job job = { .request = request, .data = snapshot, .count = trailing };
	enqueue(process_of(io), trailing == 0 ? snapshot_time() : 0, trailing == 0 ? finish_put : begin_own_put, job);
	return 0;
}

static struct raft_snapshot *stored_snapshot(const struct disk *disk)
{
	struct raft_snapshot *snapshot = disk->snapshot.index == 0 ? NULL : malloc(sizeof *snapshot);
	if (snapshot != NULL) {
		snapshotCopy(&disk->snapshot, snapshot);
	}
	return snapshot;
}

static void finish_get(struct process *process, void *argument)
{
	struct raft_io_snapshot_get *request = argument;
	bool fails = is_stormy && one_in(10);
	request->cb(request, fails ? NULL : stored_snapshot(&process->machine->disk), fails ? RAFT_IOERR : 0);
}

static int get_snapshot(struct raft_io *io, struct raft_io_snapshot_get *request, raft_io_snapshot_get_cb done)
{
	request->cb = done;
	schedule(process_of(io), now + between(1, 100), finish_get, request);
	return 0;
}

static int load(struct raft_io *io, raft_term *term, raft_id *vote, struct raft_snapshot **snapshot, raft_index *first,
		struct raft_entry *entries[], size_t *count)
{
	struct disk *disk = disk_of(io);
	*term = disk->term;
	*vote = disk->vote;
	*snapshot = stored_snapshot(disk);
	*first = disk->first;
	*count = disk->last + 1 - disk->first;
	*entries = calloc(*count + 1, sizeof **entries);
	for (size_t i = 0; i < *count; i++) {
		(*entries)[i] = entry_copy(&disk->entries[disk->first + i]);
	}
	return 0;
}

void attach_disk(struct raft_io *io)
{
	io->load = load;
	io->set_term = set_term;
	io->set_vote = set_vote;
	io->append = append;
	io->truncate = truncate_log;
	io->snapshot_put = put_snapshot;
	io->snapshot_get = get_snapshot;
}

void found_cluster(struct machine *machine)
{
	struct disk *disk = &machine->disk;
	configurationAdd(&committed_members, machine->id, machine->address, RAFT_VOTER);
	disk->entries[++disk->last] = (struct raft_entry){ .term = ++disk->term, .type = RAFT_CHANGE };
	configurationEncode(&committed_members, &disk->entries[1].buf);
}
