/* One node under a scheduler that a seed drives: see README.md. Times are simulated microseconds. */
#ifndef SCHEDULES_H
#define SCHEDULES_H

#include "node.h"
#include "requests/requests.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "src/protocol.h"

#define MILLISECOND UINT64_C(1000)
#define SECOND (1000 * MILLISECOND)
#define NEVER UINT64_MAX
#define COUNT(array) (sizeof(array) / sizeof *(array))

/* main.c. What the runs have reached. */
enum sight {
	ANSWERS,
	SHARED_COMMITS,
	LARGE_COMMITS,
	LOST_COMMITS,
	UNKNOWN_APPLIED,
	UNKNOWN_LOST,
	REFUSALS,
	STOPS,
	HANG_UPS,
	PARKS,
	CHECKPOINTS,
	EARLY_ANSWERS,
	PAGE_COMMITS,
	OLD_BASES,
	SETTLED_COMMITS,
	SIGHTS
};
void count(enum sight sight, uint64_t times);
uint64_t between(uint64_t least, uint64_t most);
bool one_in(uint64_t chances);
/* Short ones are about as likely as long ones. */
uint64_t some_time(uint64_t most);
__attribute__((format(printf, 1, 2))) void note(const char *format, ...);
__attribute__((format(printf, 1, 2), noreturn)) void violated(const char *format, ...);
#define REQUIRE(condition) ((condition) ? (void)0 : violated("%s:%d: %s", __FILE__, __LINE__, #condition))

/* scheduler.c. The caller of the first is the node's loop. */
extern uint64_t now;
void begin_scheduling(void);
unsigned thread_number(void);
pthread_t spawn(void *(*run)(void *), void *argument);
/* Lets other threads run until `event` is announced, or until that time. */
void await(const void *event, uint64_t until);
void announce(const void *event);
void rest(uint64_t time);
void make_sockets(int pair[2]);

/* cluster.c */
extern dqlite_node *node;
void start_node(void);
/* Returns the socket of a new connection. */
int dial(void);
void inject_fault(void);
/* The faults that have reached the node: those that end its leadership, or offer it to another, and those of the log. */
struct faults {
	unsigned of_leader, of_log;
};
extern struct faults faults;
bool leads(void);

/* wire.c */
#define CLOSED (-1)
struct answer {
	/* 0, that of a failure, or CLOSED. */
	int code;
	char message[256];
	uint16_t extra;
	/* The row id of a RESULT, or the first row of two integers. */
	uint64_t values[2], parked;
	/* Those of a COPY, until the next answer. */
	const char *bytes;
};
struct line {
	int socket;
	size_t size, received;
	char output[1 << 16], input[1 << 20], copied[1 << 20];
};
void put_word(struct line *line, uint64_t word);
void put_header(struct line *line, size_t words, uint8_t type, uint16_t extra);
void put_request(struct line *line, uint8_t type, uint16_t extra, uint64_t word, const char *text);
void put_open(struct line *line, uint16_t extra, uint64_t flags);
void flush(struct line *line);
struct answer receive(struct line *line);

/* judge.c. Each write has an id, and appends a row with its mark to the table `log`. */
#define MARK "<write %u>"
enum outcome { NOT_APPLIED, UNKNOWN, APPLIED };
unsigned begin_write(void);
void send_commit(unsigned id);
void end_write(unsigned id, enum outcome outcome);
/* The last row that any client has been shown. */
extern uint64_t newest_row;
/* A client was shown that `row` has this write. It had to be `least` or later. For the second, raft need not have committed it. */
void judge_row(uint64_t row, uint64_t id, uint64_t least);
void judge_early_row(uint64_t row, uint64_t id, uint64_t least);
void judge_end(void);

/* pages.c. Appends a row as the VFS does, on connections of its own. */
void write_pages(bool is_early);

/* workload.c. The first reports whether a fault since `before` explains the answer. */
bool is_from_fault(struct faults before, const struct answer *answer);
void run_workload(void);

#endif
