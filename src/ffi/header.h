/*
 * quorate: a blocking database driver for databases that replicate their data with raft.
 *
 * This header is the whole interface of the library. A program includes it, links with the output of
 * `pkg-config --libs quorate` (`quorate-static` for the static library), and needs nothing else.
 *
 *     quorate_pool *pool = NULL;
 *     quorate_error *error = NULL;
 *     const char *url = "dqlite://10.0.0.1:9001,10.0.0.2:9001/app";
 *     if (quorate_pool_open(url, QUORATE_NUL_TERMINATED, &pool, &error) != QUORATE_STATUS_OK) {
 *         fprintf(stderr, "%s\n", quorate_error_text(error, NULL));
 *         quorate_error_free(error);
 *     }
 *
 * NAMES. Functions are named quorate_<noun>_<verb>. `_open` and `_close` are for objects that use the network;
 * `_new` makes a plain object; `_clone` makes another handle to the same object; every handle has a `_free`.
 *
 * OWNERSHIP. The caller owns every handle that a function returns, and frees it once with the `_free` of its
 * type. Handles may be freed in any order, for example by a garbage collector: rows keep their connection
 * alive, a connection keeps its pool alive, and so on. `_free` does nothing for NULL. `_close` ends the work on
 * the network and leaves the handle valid: later calls return QUORATE_STATUS_CLOSED. The library reads or
 * copies its arguments and never keeps them, except for callbacks with their data, and where the documentation
 * says so.
 *
 * POINTERS. A pointer that is not NULL must point to what its type says until the function returns, and a
 * handle must not have been freed. A NULL that is not allowed does not crash: the function returns
 * QUORATE_STATUS_NULL_POINTER. Each function documents which pointers may be NULL; `out_error` always may. How
 * long a returned pointer is valid is documented where it is returned.
 *
 * OUTPUTS. Parameters that begin with `out_` come last and are written on every path: first to NULL, 0 or
 * false, whatever they held before, and then, if the function succeeds, to its result.
 *
 * STRINGS. A string is a pointer and a length in bytes. It is UTF-8 and may contain NULs. Wherever a function takes
 * a string, the length may be QUORATE_NUL_TERMINATED: the string then ends at its first NUL. A string that the
 * library returns ends with a NUL only where the documentation says so.
 *
 * ERRORS. A function that can fail returns a quorate_status. If `out_error` is not NULL, it also sets an error
 * object with all details, which the caller frees. The outcome of an error says what became of the statement
 * that failed: not sent, rejected, or unknown. The library itself retries only what cannot have been applied.
 *
 * THREADS. Any thread may use a pool, a configuration, a statement, a batch, a sharding key, a store, a
 * cluster, a node, an app and a cancel handle, and several threads may use one at once. A connection, with its
 * rows, results and transaction, is used by one thread at a time, not necessarily always the same one. A call
 * made while another thread is inside returns QUORATE_STATUS_MISUSE and changes nothing. No object may be used
 * while it is being freed, or afterwards. No function is a cancellation point of pthread_cancel: a request acts
 * after the call has returned. Use a cancel handle to end a call.
 *
 * TIMEOUTS. Every function that may block for longer takes `timeout_ms`: QUORATE_TIMEOUT_DEFAULT (-1) is the
 * pool's configured timeout; 0 and more are milliseconds, and 0 has already passed (it does not mean "no
 * limit"); QUORATE_TIMEOUT_NONE is no limit; less than -1 returns QUORATE_STATUS_MISUSE. The timeout covers
 * everything that the call does, and is kept whatever the server does. Such functions also take a cancel
 * handle, or NULL. Functions that continue to read a reply (rows, results) take neither: the timeout and the
 * cancel handle of the call that sent the statement apply. A number of milliseconds limits that call and all the
 * reading together; the configured timeout begins anew with each read. Functions that only free or close may
 * block for up to a second, when they have to notify a server.
 *
 * FORK. In a child of the process that made them, handles return QUORATE_STATUS_FORKED. Freeing them there is
 * allowed and leaves the parent's connections alone. A child opens a pool of its own.
 *
 * SIGNALS. The library installs no signal handler, and its writes never raise SIGPIPE.
 *
 * CALLBACKS. Callbacks run on the thread that the documentation of their type names, and must return normally.
 * They come with `user_data` and a `destroy` function, which is called exactly once, even if the function that
 * takes them fails, unless they are revoked (`quorate_callbacks_revoke`).
 *
 * UNLOADING. A program that has opened the library with dlopen may close it, and open it again. The library
 * stays in memory; its threads end moments after the last handle is freed. But if a node has run inside the
 * process on a system's libdqlite, four idle threads of libuv stay: end such a program with exit, not pthread_exit.
 *
 * VERSIONS. The numbers of statuses, types and the like are never reused; a caller must expect new ones. A
 * function that 0.1.0 does not have names the version that added it.
 */
