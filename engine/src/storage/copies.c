/* Passes a request of our own, COPY, to the file that serves its action. src/dqlite/copies/engine.rs is its client. */
#include "node.h"
#include "requests/requests.h"

static int without_database(const struct gateway *gateway)
{
	return gateway->raft->state == RAFT_LEADER ? CONNECT_AGAIN : SQLITE_IOERR_NOT_LEADER;
}

static int load_pages(struct gateway *gateway, uint64_t count, struct cursor *request)
{
	if (gateway->leader == NULL) {
		return without_database(gateway);
	}
	/* The pages are checked against those that are applied. */
	if (quorate_client_of(gateway)->answers_early || quorate_client_of(gateway)->has_pages) {
		return SQLITE_MISUSE;
	}
	struct moment moment = { 0 };
	int code = quorate_hold(&moment, gateway->leader->db);
	uint64_t before = moment.snapshot.page_count;
	quorate_release(&moment);
	return code != SQLITE_OK ? code : quorate_load(gateway, before, count, request);
}

static int run(struct patches *patches, const struct request_call *call)
{
	struct gateway *gateway = call->gateway;
	struct cursor *request = &call->request->cursor;
	struct buffer *answer = call->buffer;
	uint64_t action, first, count;
	/* A name follows the three numbers. */
	if (uint64__decode(request, &action) != 0 || uint64__decode(request, &first) != 0 || uint64__decode(request, &count) != 0 ||
	    request->cap == 0 || request->p[request->cap - 1] != '\0') {
		return SQLITE_MISUSE;
	}
	switch (action) {
	case COPY_STATE:
		return quorate_put_state(gateway, count != WITHOUT_NAMES, answer);
	case COPY_PIN:
		return quorate_pin_database(patches, gateway, request->p, answer);
	case COPY_PAGES:
	case COPY_DIGESTS:
		return quorate_put_pinned(patches, call, action, first, count);
	case COPY_LOG:
	case COPY_LOG_AND_PIN: {
		bool is_complete = false;
		int code = quorate_put_log(gateway, first, count, answer, &is_complete);
		if (code != SQLITE_OK) {
			return code;
		}
		return is_complete && action == COPY_LOG_AND_PIN ? quorate_pin_all(patches, gateway, answer) : quorate_put_word(answer, 0);
	}
	case COPY_FIRST_PIN:
	case COPY_UNPIN:
		return quorate_visit_first_pin(patches, gateway, action, answer);
	case COPY_LOAD: {
		int code = count == 0 && first != THE_STAGED ? SQLITE_OK : load_pages(gateway, count, request);
		return code != SQLITE_OK ? code : quorate_put_word(answer, count);
	}
	case COPY_STAGE:
		return gateway->leader == NULL ? without_database(gateway) : quorate_stage_pages(call, first, count);
	case COPY_COUNTERS:
		/* As dqlite answers after the loss of the leadership has closed the database. */
		if (gateway->leader == NULL) {
			return SQLITE_NOTFOUND;
		}
		sqlite3_set_last_insert_rowid(gateway->leader->conn, (int64_t)first);
		quorate_set_changes(gateway->leader->conn, (int64_t)count);
		return quorate_put_word(answer, 0);
	case COPY_VIEW:
	case COPY_END_VIEW:
	case COPY_VIEW_PAGES:
	case COPY_VIEW_WORD:
	case COPY_OUTCOME:
		return quorate_serve_view(call, action, first, count, request->p);
	case COPY_LIMITS:
		return quorate_put_limits(patches, answer);
	case COPY_FACTS:
		return quorate_put_facts(patches, answer);
	case COPY_SESSIONS:
		return quorate_list_sessions(patches->node, count == WITH_CERTIFICATES, answer);
	case COPY_END_SESSION:
		return quorate_end_session(gateway, first, answer);
	case COPY_STOP_SESSION:
		return quorate_stop_session(patches->node, first, answer);
	default:
		return SQLITE_MISUSE;
	}
}

bool quorate_copies_handle(const struct request_call *call)
{
	if (call->type != REQUEST_COPY) {
		return false;
	}
	call->request->schema = 0;
	int code = run(call->gateway->raft->patches, call);
	if (code != IS_ANSWERED_LATER) {
		quorate_answer_copy(call, code);
	}
	return true;
}

void quorate_copies_forget(struct patches *patches, struct gateway *gateway)
{
	quorate_drop_pins(patches, gateway, 0);
	quorate_forget_view(patches, gateway);
	quorate_dumps_drop(patches, gateway);
	quorate_forget_fetches(patches, gateway);
	quorate_forget_uploads(patches, gateway);
	quorate_feed_forget(patches, gateway);
}

/* A follower could not install the leader's snapshot over a pinned database. */
static int restore(struct raft_fsm *fsm, struct raft_buffer *snapshot)
{
	struct patches *patches = CONTAINER_OF(fsm, struct dqlite_node, raft_fsm)->raft.patches;
	quorate_drop_pins(patches, NULL, UINT64_MAX);
	quorate_dumps_drop(patches, NULL);
	quorate_drop_parts(patches);
	return patches->copies_restore(fsm, snapshot);
}

void quorate_copies_begin(struct patches *patches)
{
	struct raft_fsm *fsm = &patches->node->raft_fsm;
	patches->copies_restore = fsm->restore;
	fsm->restore = restore;
}

void quorate_copies_end(struct patches *patches)
{
	quorate_drop_pins(patches, NULL, UINT64_MAX);
	patches->node->raft_fsm.restore = patches->copies_restore;
}
