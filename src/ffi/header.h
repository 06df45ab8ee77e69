/*
 * quorate: a blocking database driver for dqlite, Picodata and PostgreSQL, with an embedded dqlite.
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
 * `_new` creates a plain object; `_clone` creates another handle to the same object; every handle has a `_free`.
 *
 * OWNERSHIP. The caller owns every handle that a function returns, and frees it once with the `_free` of its type.
 * Handles may be freed in any order, for example by a garbage collector: rows keep their connection alive, a
 * connection keeps its pool alive, and so on. `_free` does nothing for NULL. `_close` stops all network activity
 * and leaves the handle valid: later calls return QUORATE_STATUS_CLOSED. The library reads or copies its arguments
 * and never keeps them, except for callbacks with their data, and where the documentation says so.
 *
 * POINTERS. A pointer that is not NULL must point to what its type says until the function returns, and a handle
 * must not have been freed. Passing NULL where it is not allowed does not crash: the function returns
 * QUORATE_STATUS_NULL_POINTER. Each function documents which pointers may be NULL; `out_error` always may. A
 * function that returns a pointer documents how long it is valid.
 *
 * OUTPUTS. Parameters that begin with `out_` come last and are always written: they are first set to NULL, 0 or
 * false, whatever they held before, and then to the result if the function succeeds.
 *
 * STRINGS. A string is a pointer and a length in bytes. It is UTF-8 and may contain NULs. Wherever a function takes
 * a string, the length may be QUORATE_NUL_TERMINATED: the string then ends at its first NUL. A string that the
 * library returns is NUL-terminated only where the documentation says so.
 *
 * ERRORS. A function that can fail returns a quorate_status. If `out_error` is not NULL, it also sets an error
 * object with all details, which the caller frees. The outcome of an error says what became of the statement
 * that failed: not sent, rejected, or unknown. The library itself retries only what cannot have been applied.
 *
 * THREADS. Any thread may use a pool, a configuration, a statement, a batch, a sharding key, a store, a cluster, a
 * node, an app and a cancel handle, and several threads may use one at once. A connection, with its rows, results
 * and transaction, is used by one thread at a time, not necessarily always the same one. A call made while another
 * thread is using the connection returns QUORATE_STATUS_MISUSE and changes nothing. No object may be used while it
 * is being freed, or afterwards. No function is a cancellation point of pthread_cancel: a pthread_cancel request
 * takes effect after the call has returned. Use a cancel handle to cancel a call.
 *
 * TIMEOUTS. Every function that may block for a long time takes `timeout_ms`: QUORATE_TIMEOUT_DEFAULT (-1) is the
 * pool's configured timeout; 0 or more is a number of milliseconds, where 0 has already expired (it does not mean
 * "no limit"); QUORATE_TIMEOUT_NONE is no limit; less than -1 returns QUORATE_STATUS_MISUSE. The timeout covers
 * everything that the call does, and is enforced whatever the server does. Such functions also take a cancel
 * handle, or NULL. Functions that continue to read a reply (rows, results) take neither: the timeout and the cancel
 * handle of the call that sent the statement apply. An explicit timeout covers that call and all later reads
 * together; the configured timeout restarts with each read. Functions that only free or close may block for up to a
 * second, when they have to notify a server.
 *
 * FORK. In a child process, calls on inherited handles return QUORATE_STATUS_FORKED. Freeing them there is allowed
 * and does not affect the parent's connections. A child must open its own pool.
 *
 * SIGNALS. The library installs no signal handler, and its writes never raise SIGPIPE.
 *
 * CALLBACKS. The documentation of each callback type says on which thread it runs. Callbacks must return normally.
 * They are registered with `user_data` and a `destroy` function, which is called exactly once, even if the function
 * that takes them fails, unless they are revoked (`quorate_callbacks_revoke`).
 *
 * UNLOADING. A program that has opened the library with dlopen may close it, and open it again. The library stays
 * in memory; its threads exit shortly after the last handle is freed.
 *
 * VERSIONS. The numeric values of statuses, types and other enums are never reused; a caller must expect new ones.
 * The comment of a function that was added after 0.1.0 says in which version.
 */
