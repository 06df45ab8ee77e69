/* Our extensions of dqlite's protocols. Released programs and nodes rely on each number.
 *
 * src/dqlite/wire/extensions.rs reads this file at compile time, so each number is one decimal or hexadecimal literal. */
#ifndef QUORATE_EXTENSIONS_H
#define QUORATE_EXTENSIONS_H

/* Between a client and a node. */

/* The heartbeat timeout in WELCOME, which no client uses; dqlite sends 15000. It announces the engine: the node has the other
 * extensions, and releases the lock of a connection that ends at any moment. */
#define ENDS_STATEMENTS 15001
/* The upper half of the id in CLIENT, "LINE", if the client trusts no lease (lease.c). Other servers only store the id. */
#define WANTS_PROOF 0x4c494e45
/* The lower half of that id, "STAT", if the client reads a replica by itself (state.c). Whenever the state of its connection has changed,
 * the next answer has the bit HAS_STATE in `extra`, and the state as the first word of its body. */
#define WANTS_STATE 0x53544154
#define HAS_STATE 1
/* "FLOR" in its place also asks the leader to tell the followers at once of the commits that the client has seen. */
#define WANTS_FLOOR 0x464c4f52
/* This bit says that a query has the same result as on a new connection. The others are an entry of the log: the answer has seen no
 * later one. */
#define STATE_IS_PLAIN 1

/* A turn is a series of requests that may not take long, since several callers wait for them (turns.c). These are values of `extra` in
 * the header of its first request, and of a later one. Other servers ignore them. */
#define BEGINS_TURN 0x5431
#define CONTINUES_TURN 0x5432
/* A bit of `extra` in the answer to a CLIENT that has had BEGINS_TURN. */
#define HAS_TURNS 2
/* Milliseconds. A request that comes later in its turn fails with SQLITE_BUSY, and is not run. One that still runs after twice this
 * time is interrupted, and fails with the code below, whose lowest byte is SQLITE_INTERRUPT. */
#define TURN_TIME 25
#define TURN_OVERRUN 0x5409
/* The last row id with which each of these requests begins, so that it shows whether the request has set one. */
#define NO_ROW_ID 0x54315a3c96e17b2d

/* The type of a request, and of its answer (copies.c). It hangs dqlite 1.11. Its body is one of the actions below, the index of the
 * first page, a number of pages, and the name of a database. */
#define REQUEST_COPY 100
/* Answers with the last entry that is applied, the last one on disk, the term, and the names of the databases. */
#define COPY_STATE 0
/* If this is its second number, the answer may lack the names. */
#define WITHOUT_NAMES 1
/* Answers with the number and the size of the database's pages, which the connection can read from now on as they are now. */
#define COPY_PIN 1
/* Answers with the pinned pages. */
#define COPY_PAGES 2
/* Answers with a word for each of these pages. */
#define COPY_DIGESTS 3
/* The body has pages before its name, each behind its number, ascending from page 1. They are what the connection's transaction
 * writes, which must be BEGIN IMMEDIATE, this request, and COMMIT (load.c). Without pages, it only asks whether the node can. */
#define COPY_LOAD 4
/* If this is its first number, it has no pages, and the transaction writes those of COPY_STAGE. */
#define THE_STAGED 1
/* Only with HAS_TURNS. The two numbers are the connection's last_insert_rowid() and changes() from now on. */
#define COPY_COUNTERS 5
/* Earlier releases answer these two with SQLITE_MISUSE (sessions.c). The first answers with a zero, and then for each connection that has
 * a database open: its id, its state, the milliseconds of that state, of its transaction and of its write lock, the client, the
 * database, and the first SESSION_TEXT bytes of its current or last statement. */
#define COPY_SESSIONS 6
/* If this is its second number, the answer may begin with it in place of the zero. Each session then ends with the name of its certificate.
 */
#define WITH_CERTIFICATES 1
/* Ends the session whose id is the first number. The answer lists it as it was, or nothing if there is none. */
#define COPY_END_SESSION 7
/* Stops the requests of the native session whose id is the first number, up to its next INTERRUPT, also those that have not arrived. It
 * answers with a zero, or with SQLITE_MISUSE if there is no such session. */
#define COPY_STOP_SESSION 8
/* Only a leader that a majority has confirmed answers this (feed.c). The two numbers are the last entry that the client has, or 0 for the
 * last that is applied, and how many bytes it has of the next. Times are microseconds since 1970. The answer has:
 * - the leader's term, the last entry that is applied, the leader's clock, and the time up to which all commits are applied;
 * - the term of the client's entry, and the time of the last commit up to it, each 0 if the log lacks it;
 * - for about 1 MiB of the following entries: the term, the size, which is 0 unless it is a commit, the size of a part, and that part;
 * - the number of databases that are pinned. */
#define COPY_LOG 9
/* In place of that time, a commit of an earlier version has a hash from 1 to this, which would be a time in 1970. */
#define LARGEST_HASH 0x10000000000
/* If its answer reaches the last entry that is applied, this also pins all databases. */
#define COPY_LOG_AND_PIN 10
/* Answers as COPY_PIN for the first of them, followed by its name. */
#define COPY_FIRST_PIN 11
/* Drops that pin, so that the next is the first, and answers with a zero. */
#define COPY_UNPIN 12
/* Has pages as COPY_LOAD does, which the connection keeps without a lock. In the first of such requests, the first number is the count of
 * the pages of all; in the others it is 0. The answer is the XXH64 of the request's last page, with that of the one before as its seed. */
#define COPY_STAGE 13
/* Releases before 0.6 answer with SQLITE_MISUSE (quota.c). The answer has the bytes of all databases, the quota that holds or 0, and
 * whether that refuses writes. Then for this node and for each member that has told its own: the id, and the bytes of data that it can
 * hold, with HAS_QUOTA. */
#define COPY_LIMITS 14
/* A bit of this node's own figure: its directory was written without a quota, and keeps all the room that it has. */
#define TAKES_ALL_ROOM 0x8000000000000000
/* As new as that. The answer is a text, in which the node describes itself (src/dqlite/facts.rs). */
#define COPY_FACTS 15
/* Only with KNOWS_CHANGES, for a connection that has opened a database (watches/README.md). The two numbers are an entry of the log and a
 * count. In place of the name, so many root pages follow, and a zero. The answer has the last entry that is applied, the last one that may
 * have changed anything, and for each root the last one that may have changed its b-tree. */
#define COPY_CHANGES 16
/* The same, but held until one of the latter is after the client's entry, or the client sends more. */
#define COPY_AWAIT_CHANGES 17
/* The next five are for a client that runs SQLite itself (src/vfs/README.md), and HAS_PAGES announces them. A state of a database is named
 * by any entry of the log after which it has had that state.
 *
 * This one is for a connection that has opened with OPENS_PAGES. The first number is an entry, or 0, and the second has the bits below.
 * The answer has the leader's term, the entry of the last change, the last entry that is applied, and the number of pages; that number
 * again with the commits that lie ahead; the lengths of three lists; and a number that is random for each start of the node.
 * The lists follow:
 * - the pages that were written after the client's entry, with 32 bits each. Its length may be ALL_PAGES, and it is then left out;
 * - some of those pages, each behind its number;
 * - in the same form, the pages of the commits that lie ahead, if the connection has the write lock. */
#define COPY_VIEW 18
/* With one of these bits, the node keeps that state in this slot of the connection. */
#define VIEW_SLOTS 3
/* The second list is wanted. */
#define VIEW_WANTS_PAGES 4
/* The followers are to learn of that state at once. */
#define VIEW_HAS_REPLICA 8
#define ALL_PAGES 0xffffffffffffffff
/* Empties the slots whose bits the first number has, and answers with a zero. */
#define COPY_END_VIEW 19
/* Answers with pages of the state that the first number names, which must be kept or current; or else with SQLITE_BUSY_SNAPSHOT. The
 * second number has the first page, counted from 1, above 16 bits with how many are wanted. */
#define COPY_VIEW_PAGES 20
#define MOST_VIEW_PAGES 256
/* On any node, gives the connection a third slot for this database, which is a struct shared_word (readers/shared.h). The answer has its
 * offset in the shared file, and its ticket. */
#define COPY_VIEW_WORD 21
/* For an open database. The two numbers are the id of a commit, and an entry before it. The answer is one of the values below or the
 * entry of the commit, followed by the first three words of COPY_VIEW. */
#define COPY_OUTCOME 22
#define OUTCOME_ABSENT 0
#define OUTCOME_FORGOTTEN 0xffffffffffffffff
/* The connection has the write lock, and commits lie ahead. */
#define OUTCOME_PENDING 0xfffffffffffffffe
/* In place of a root. */
#define ANY_TREE 0
#define MOST_ASKED_TREES 4096
/* 2,047 MiB of pages with their numbers. Raft writes an entry with one call, of which Linux takes less than 2 GiB. */
#define LARGEST_ENTRY 0x7ff00000
/* In place of the number of pins: a commit in parts is unfinished, and a copy of this moment would lack its first parts. */
#define NOT_PINNED 0xffffffffffffffff
/* The most bytes of segments that a node on disk reads at its start although its snapshot has their entries. */
#define MOST_TRAILING 0x4000000
/* The digest of a page that was written between the pin and the first request for digests. All others are odd. */
#define DIGEST_WRITTEN 0

/* The states of a session. */
#define SESSION_IDLE 0
#define SESSION_IN_TRANSACTION 1
#define SESSION_ACTIVE 2
#define SESSION_WAITING 3
#define SESSION_SENDING 4
#define SESSION_COMMITTING 5
#define SESSION_ENDING 6
/* In place of the age of a transaction or of a lock. */
#define SESSION_HAS_NONE 0xffffffffffffffff
#define SESSION_TEXT 1024
/* If the node's own process connects for another client, its abstract socket has a name that begins so, and ends with a slash and that
 * client (src/embedded/node/transport/origin.rs). If it has a TCP socket for the client, its descriptor, a dot and its inode follow. */
#define RELAYED_CLIENT "quorate-client/"
/* "CERT". Such a connection may begin with a word that has this in its upper half, a role in the next 16 bits, and a size. So many bytes
 * follow: the name of the client's certificate and its databases, each with a NUL. Any other server closes the connection. */
#define INTRODUCES 0x43455254
#define NO_ROLE 0
#define ROLE_READ 1
#define ROLE_WRITE 2
#define ROLE_BACKUP 3
/* No client opens a database with one of the last descriptors: so many, or a fraction of a small limit (descriptors.c). */
#define RESERVED_DESCRIPTORS 32
#define RESERVED_FRACTION 8
/* In place of a size for quorate_engine_set_quota: the limit follows from the memory. */
#define AUTOMATIC_QUOTA 0xffffffffffffffff

/* The native protocol (requests/PROTOCOL.md). A client asks for it with this value of `extra` in OPEN, which other servers ignore. */
#define OPENS_NATIVE 0x4e31
/* "EARL" as the flags of such an OPEN, which other servers ignore too. Within a write transaction, an answer may show commits that are not
 * applied (requests/WRITERS.md). */
#define ANSWERS_EARLY 0x4541524c
/* "PAGE" as the upper half of those flags. The connection may only begin and end transactions, and select the function below. Each commit
 * is answered with HAS_SHARED_COMMIT, whose number is that of the later commits in its entry. */
#define OPENS_PAGES 0x50414745
/* A bit of `extra` in the answer to such an OPEN. */
#define HAS_PAGES 0x0800
/* quorate_put_pages(pages, size, base, id) writes pages under the write lock. They ascend, also from call to call, and each follows its
 * number. `size` is 0 until the last call, and then the number of the database's pages. `base` names the state that the client has
 * changed, or is this for what COPY_VIEW has shown it under that lock. The log keeps `id` for COPY_OUTCOME. */
#define BASE_IS_AHEAD 0
/* A bit of `extra` in the answer to a native OPEN. Its body begins with the id of the session, behind any state. */
#define HAS_SESSION_ID 32
/* Bits of `extra` in each answer from then on, as long as the database is open. The second says that a transaction is open, and the
 * third that a statement has failed and left changes. With the last, the body begins with last_insert_rowid(), behind any state. */
#define IS_NATIVE 4
#define IN_TRANSACTION 8
#define HAS_KEPT_CHANGES 16
#define HAS_ROW_ID 32
/* A value of `extra` in a request. Outside of a transaction it is not run, and fails with the code below, whose lowest byte is
 * SQLITE_ABORT. */
#define NEEDS_TRANSACTION 0x4e32
#define TRANSACTION_ENDED 0x4e04
/* A value of `extra` in a request that begins a transaction whose commit is already on its way. That is rolled back if one of its
 * statements is turned away, as for the write lock. Earlier releases ignore it. */
#define BEGINS_WHOLE 0x4e33
/* With this bit in `extra` of a request, the lower 13 bits are the milliseconds for which it waits for the write lock (writers.c). With
 * the second, their unit is COARSE_WAIT milliseconds. The third has the effect of NEEDS_TRANSACTION. */
#define LIMITS_WAIT 0x8000
#define WAIT_IS_COARSE 0x2000
#define WAIT_NEEDS_TRANSACTION 0x4000
#define WAIT_MASK 0x1fff
#define COARSE_WAIT 128
/* Bits of `extra` in the answer to a native OPEN. The node knows FOLLOWS and COMMITS_BATCH, and has COPY_CHANGES and the function
 * quorate_trees. Without both, the driver connects again and speaks dqlite's protocol. */
#define KNOWS_BATCHES 512
#define KNOWS_CHANGES 1024
/* Another such bit. A node of 0.6 lacks it, and runs the requests with FOLLOWS after a statement that was at fault itself. */
#define SKIPS_AFTER_FAILURES 0x4000
/* Without LIMITS_WAIT, this bit in `extra` of a request says that it was sent before the answer to the statement before it. It is not run
 * if a statement of the open transaction has failed since the last one without the bit. Its wait for the lock is as with LIMITS_WAIT, but
 * has two bits less, and a coarse unit four times as long. WAIT_NEEDS_TRANSACTION applies. BEGINS_WHOLE follows too. */
#define FOLLOWS 0x2000
/* A later ROLLBACK TO of its batch undoes it, so its own failure keeps no other from running. Only clients of 0.6 send it, whose
 * ROLLBACK TO has FOLLOWS. */
#define FOLLOWER_IS_UNDONE 0x0800
#define FOLLOWER_WAIT_IS_COARSE 0x1000
#define FOLLOWER_WAIT_MASK 0x07ff
#define FOLLOWER_COARSE_WAIT 512
/* A value of `extra` in the statement that commits a transaction in a batch. It is not run where FOLLOWS would keep it from that, and
 * rolls back then, as after any failure of its own. */
#define COMMITS_BATCH 0x4e34
/* In place of SQLITE_BUSY, which is its lowest byte, if earlier statements of the text have run. */
#define BUSY_AMID_TEXT 0x4e05
/* A bit of `extra` in the last answer to a request whose commit has shared an entry of the log. Behind any state and row id, the body
 * begins with a word that has the index of that entry in its upper 48 bits, and the number of its commits in the others. */
#define HAS_SHARED_COMMIT 64
/* The code of a statement that an INTERRUPT behind it has stopped, or has kept from running. Its lowest byte is SQLITE_INTERRUPT. */
#define STATEMENT_STOPPED 0x4e09
/* Types of requests for a result that stays open beside other statements (parked.c). The body of the first is a word that means nothing,
 * that of the second the id of a result and a number of bytes, and that of the third an id. Only the second is answered. */
#define REQUEST_PARK 101
#define REQUEST_RESUME 102
#define REQUEST_DROP_ROWS 103
/* In place of that id: last_insert_rowid(), changes() and total_changes() are 0 again. Releases before 0.7 ignore it. */
#define THE_COUNTERS 0xffffffffffffffff
/* A bit of `extra` in the last ROWS of an answer whose result has more rows. Behind any state, the body begins with its id. */
#define IS_PARKED 128
/* A bit of `extra` in an answer to a client that wants the state. A query of the open transaction has the same result as one of a new
 * connection on a certain version of the database (readers/shared.h). That is the last of the words before the body. */
#define HAS_SNAPSHOT 256
/* The type of a text that has a NUL, in rows and in parameters. It is sent as a blob is. */
#define TYPE_SIZED_TEXT 12
/* A bit in the number of columns of ROWS. Their names are followed by their declared types, of which a missing one is empty. */
#define HAS_DECLARED_TYPES 0x100000000

/* The memory that a client shares for a statement that it repeats (repeats.c). It has the size of an answer, a word that the node sets
 * once, the answer, a state, an unused word, and a request. The words have 32 bits. Each side polls a cache line of its own. */
#define REPEATS_SIZE 16384
#define REPEATS_ANSWER_SIZE 120
/* The states: the node does not look for a request; it will after its current answer; there is one. */
#define REPEAT_NONE 0
#define REPEAT_EXPECTED 1
#define REPEAT_POSTED 2
/* In place of the size, while the client waits here for the answer. */
#define REPEAT_AWAITED 0xffffffff
/* Nanoseconds for which a thread polls before it sleeps. The other side may have to wake up first. */
#define POLLING_TIME 50000

/* Between nodes. */

/* "COMMITID". In an entry, this word and the ids of its commits may follow the pages, behind which no version of dqlite looks. */
#define HAS_COMMIT_IDS 0x444954494d4d4f43

/* Terms that differ by this much are of different clusters (src/embedded/node/storage/terms.rs). */
#define OTHER_HISTORY 500000
/* 2^62. A previous index from here on names no entry: the heartbeat asks a voter to confirm the leader (lease.c). */
#define NO_ENTRY 0x4000000000000000
/* The term with which a node refuses its vote if the rest of its log has no entry that makes it a voter, and none that the candidate
 * lacks (src/embedded/node/consensus/guard). Such a node never asks for votes, so others would not hear it otherwise. Raft ignores that
 * term. */
#define HAS_NO_LOG 0
/* Bits of `features` in a follower's answer, which dqlite leaves 0 (replication.c). With the first, the follower takes entries that end
 * before the leader's commit index, and sets the second whenever it is receiving or storing something large. */
#define TAKES_PARTS 0x4000000000000000
#define IS_BUSY 0x2000000000000000
/* It goes on saying IS_BUSY while the questions of the lease reach it on a second connection. */
#define TAKES_SIDE_CHANNEL 0x1000000000000000
/* These bits are the bytes of data that it can hold. With the next, it has the option quota (quota.c). */
#define DATA_LIMIT_MASK 0x00fffffffffff000
#define HAS_QUOTA 0x0800000000000000
/* These bits are the MiB of the largest entry that it can take, plus one; or 0 if it does not know. */
#define ENTRY_LIMIT_MASK 0xfff
/* It can apply a commit in parts; and it does so without the memory for all of them (storage/PARTS.md). */
#define KNOWS_COMMIT_PARTS 0x0200000000000000
#define WANTS_COMMIT_PARTS 0x0100000000000000
/* It is new or may have lost entries, and votes only once it has stored a leader's whole log (src/embedded/node/consensus/guard.rs). */
#define ABSTAINS 0x0400000000000000

/* "PEERNAME". In CONNECT, it may follow the caller's address, with a number that tells the caller's starts apart, its term, and the id
 * and the address of the node that it means (peers.c). Other servers ignore these. The engine answers with VERDICT_SIZE bytes: this word,
 * one of the verdicts below, and its own number, id and address, padded with zeros. */
#define NAMES_PEER 0x454d414e52454550
#define VERDICT_SIZE 256
#define PEER_IS_MEANT 1
/* It has the address, and another id. It reads the messages, but takes no part in the place of its predecessor. */
#define PEER_IS_SUCCESSOR 2
/* It has another id and address, or the same id in another cluster. It discards what follows. */
#define PEER_IS_ANOTHER 3
#define PEER_IS_FOREIGN 4

#endif
