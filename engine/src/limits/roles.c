/* Keeps a client to the role of its certificate, by the table in roles.h. */
#include "limits/limits.h"
#include "node.h"
#include "requests/requests.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "src/protocol.h"

/* Milliseconds. */
#define WARNING_PAUSE 10000

enum { NONE = 0, READ = 1 << ROLE_READ, WRITE = 1 << ROLE_WRITE, BACKUP = 1 << ROLE_BACKUP, NAMED = 2 << ROLE_BACKUP };

static const struct decision {
	int type;
	uint64_t action;
	unsigned allowed;
	const char *name;
} decisions[] = {
#define REQUEST(type, allowed) { type, 0, allowed, #type },
#define ACTION(action, allowed) { REQUEST_COPY, action, allowed, #action },
#include "roles.h"
};

static const struct decision *decide(int type, uint64_t action)
{
	static const struct decision unknown = { .allowed = NONE, .name = "that it has sent" };
	for (size_t i = 0; i < sizeof decisions / sizeof *decisions; i++) {
		if (decisions[i].type == type && decisions[i].action == action) {
			return &decisions[i];
		}
	}
	return &unknown;
}

static const struct origin *origin_of(const struct gateway *gateway)
{
	return &CONTAINER_OF(gateway, struct conn, gateway)->origin;
}

/* Reports whether a request of this type is allowed, whatever its body. */
bool quorate_role_sends(const struct gateway *gateway, int type)
{
	unsigned role = origin_of(gateway)->role;
	return role == NO_ROLE || (type != REQUEST_COPY && (decide(type, 0)->allowed & (1u << role | NAMED)) == 1u << role);
}

bool quorate_role_writes(const struct gateway *gateway)
{
	return IN(origin_of(gateway)->role, NO_ROLE, ROLE_WRITE);
}

bool quorate_role_sees(const struct gateway *gateway, const char *database)
{
	const struct origin *origin = origin_of(gateway);
	if (IN(origin->role, NO_ROLE, ROLE_BACKUP)) {
		return true;
	}
	for (const char *name = strchr(origin->certificate, '\0') + 1; *name != '\0'; name = strchr(name, '\0') + 1) {
		size_t last = strlen(name) - 1;
		/* A URI may stand for a database of any name. */
		bool is_prefix = name[last] == '*' && (last == 0 || strncmp(database, "file:", 5) != 0);
		if ((is_prefix ? strncmp(name, database, last) : strcmp(name, database)) == 0) {
			return true;
		}
	}
	return false;
}

const char *quorate_refuse_role(struct gateway *gateway, const char *what, char message[REFUSAL_SIZE])
{
	static const char *const roles[] = { [ROLE_READ] = "read", [ROLE_WRITE] = "write", [ROLE_BACKUP] = "backup" };
	const struct origin *origin = origin_of(gateway);
	struct limits *limits = &gateway->raft->patches->limits;
	PRE(origin->role != NO_ROLE);
	snprintf(message, REFUSAL_SIZE, "not authorized: the certificate \"%.64s\" has the role %s, and may not %.90s; use another certificate",
		 origin->certificate, roles[origin->role], what);
	if (quorate_now() < limits->next_role_warning) {
		limits->untold_refusals++;
		return message;
	}
	char client[CLIENT_NAME_SIZE];
	quorate_name_client(CONTAINER_OF(gateway, struct conn, gateway), client);
	quorate_tell("refused a request of %s, and %" PRIu64 " others since the last such message: %s", client, limits->untold_refusals, message);
	limits->next_role_warning = quorate_now() + WARNING_PAUSE;
	limits->untold_refusals = 0;
	return message;
}

bool quorate_roles_refuse(const struct request_call *call)
{
	if (quorate_role_sends(call->gateway, call->type)) {
		return false;
	}
	/* The name of a database comes first, or behind the three numbers of COPY. */
	struct cursor body = call->request->cursor;
	uint64_t action = 0, number;
	if (call->type == REQUEST_COPY &&
	    (uint64__decode(&body, &action) != 0 || uint64__decode(&body, &number) != 0 || uint64__decode(&body, &number) != 0)) {
		action = UINT64_MAX;
	}
	const struct decision *decision = decide(call->type, action);
	bool is_named = (decision->allowed & NAMED) != 0;
	char what[REFUSAL_SIZE], message[REFUSAL_SIZE];
	if ((decision->allowed & 1u << origin_of(call->gateway)->role) == 0 || (is_named && memchr(body.p, '\0', body.cap) == NULL)) {
		snprintf(what, sizeof what, "make the request %s", decision->name);
	} else if (is_named && !quorate_role_sees(call->gateway, body.p)) {
		snprintf(what, sizeof what, "use the database \"%.64s\"", body.p);
	} else {
		return false;
	}
	quorate_answer_failure(call, SQLITE_AUTH, quorate_refuse_role(call->gateway, what, message));
	return true;
}
