/* What an operator can see of the clients of a node. */
#ifndef QUORATE_SESSIONS_H
#define QUORATE_SESSIONS_H

#include "common.h"

/* What a connection that has a database open is doing. Times are those of quorate_now. */
struct session {
	/* 0 until it is first told. */
	uint64_t id;
	/* The thread of a pipeline writes the rest while the loop may read it. */
	pthread_mutex_t lock;
	/* When the last statement began or ended, and when its transaction began. */
	uint64_t changed_at, transaction_at;
	/* Whether the request in progress has got as far as a statement. */
	bool has_statement;
	/* The beginning of the last statement. */
	char text[SESSION_TEXT + 1];
};

struct session_totals {
	uint64_t connections;
	/* Now waiting for a write lock. */
	uint64_t waiting;
	/* The times that a statement has found the write lock taken, since the start. */
	uint64_t waits;
	/* The age of the oldest write lock that is held now, or 0. */
	uint64_t longest_lock_ms;
};

/* For the node's loop. */
void count_sessions(struct dqlite_node *node, struct session_totals *totals);

/* For the node's loop: see COPY_SESSIONS and the next two in extensions.h. They return a code of SQLite. */
int quorate_list_sessions(struct dqlite_node *node, bool with_certificates, struct buffer *answer);
int quorate_end_session(struct gateway *caller, uint64_t id, struct buffer *answer);
int quorate_stop_session(struct dqlite_node *node, uint64_t id, struct buffer *answer);
/* For a connection that has a database open, in any state. */
void quorate_close_session(struct conn *connection);
/* Gives a session its id, if it has none yet. Returns false if there are no random numbers. */
bool quorate_name_session(struct session *session);

#endif
