/* A decision for each function, pragma, module and compile option of the engine's SQLite. authorizer.c enforces it, and
 * tests/nodes/surface.rs fails if SQLite has a name that is not here. Of each name, ask whether it reaches memory, files, the whole
 * process or other connections, and whether its result holds on dqlite's VFS and on every replica.
 *
 *     RULE(kind, decision, names, the value of a pragma that holds anyway, reason for a refusal)
 *
 * ALLOWED    runs.
 * NO_OP      is accepted, and does nothing.
 * NO_SETTER  can be read. To set it is accepted, and does nothing.
 * FIXED      can be read. To set it is refused, but for the value that holds anyway.
 * REFUSED    fails with the reason. */

/* These compute a value from their arguments, the clock or random numbers. Replicas get the pages that result. */
RULE(FUNCTION, ALLOWED, "-> ->> abs acos acosh asin asinh atan atan2 atanh avg ceil ceiling char coalesce concat", NULL, NULL)
RULE(FUNCTION, ALLOWED, "concat_ws cos cosh count cume_dist current_date current_time current_timestamp date datetime", NULL, NULL)
RULE(FUNCTION, ALLOWED, "degrees dense_rank exp first_value floor format glob group_concat hex if ifnull iif instr", NULL, NULL)
RULE(FUNCTION, ALLOWED, "json json_array json_array_insert json_array_length json_error_position json_extract", NULL, NULL)
RULE(FUNCTION, ALLOWED, "json_group_array json_group_object json_insert json_object json_patch json_pretty json_quote", NULL, NULL)
RULE(FUNCTION, ALLOWED, "json_remove json_replace json_set json_type json_valid jsonb jsonb_array jsonb_array_insert", NULL, NULL)
RULE(FUNCTION, ALLOWED, "jsonb_extract jsonb_group_array jsonb_group_object jsonb_insert jsonb_object jsonb_patch", NULL, NULL)
RULE(FUNCTION, ALLOWED, "jsonb_remove jsonb_replace jsonb_set julianday lag last_value lead length like likelihood", NULL, NULL)
RULE(FUNCTION, ALLOWED, "likely ln log log10 log2 lower ltrim max min mod nth_value ntile nullif octet_length", NULL, NULL)
RULE(FUNCTION, ALLOWED, "percent_rank pi pow power printf quote radians random randomblob rank replace round", NULL, NULL)
RULE(FUNCTION, ALLOWED, "row_number rtreedepth rtreenode rtrim sign sin sinh soundex sqrt strftime string_agg substr", NULL, NULL)
RULE(FUNCTION, ALLOWED, "substring subtype sum tan tanh time timediff total trim trunc typeof unhex unicode unistr", NULL, NULL)
RULE(FUNCTION, ALLOWED, "unistr_quote unixepoch unlikely upper zeroblob", NULL, NULL)
/* These read the own connection, its database, or a constant of the build. No log is set up for sqlite_log, and `fts5` takes only a
 * pointer that a C program has bound. `optimize` writes, which writes.c allows only with the lock. */
RULE(FUNCTION, ALLOWED, "bm25 changes fts5 fts5_get_locale fts5_insttoken fts5_locale fts5_source_id highlight", NULL, NULL)
RULE(FUNCTION, ALLOWED, "last_insert_rowid match matchinfo offsets optimize rtreecheck snippet", NULL, NULL)
RULE(FUNCTION, ALLOWED, "sqlite_compileoption_get sqlite_compileoption_used sqlite_log sqlite_source_id", NULL, NULL)
RULE(FUNCTION, ALLOWED, "sqlite_version total_changes", NULL, NULL)
/* Ours, in src/embedded/node/functions. */
RULE(FUNCTION, ALLOWED, "any_value bit_and bit_or bit_xor bitxor cot declared_types django_date_extract", NULL, NULL)
RULE(FUNCTION, ALLOWED, "django_date_trunc django_datetime_cast_date django_datetime_cast_time", NULL, NULL)
RULE(FUNCTION, ALLOWED, "django_datetime_extract django_datetime_trunc django_format_dtdelta django_time_diff", NULL, NULL)
RULE(FUNCTION, ALLOWED, "django_time_extract django_time_trunc django_timestamp_diff dqlite_version lpad md5", NULL, NULL)
RULE(FUNCTION, ALLOWED, "rand regexp repeat reverse rpad sha1 sha224 sha256", NULL, NULL)
RULE(FUNCTION, ALLOWED, "sha384 sha512 stddev_pop stddev_samp uuidv4 uuidv7 var_pop var_samp", NULL, NULL)
/* Ours, in node.c and trees.c. They concern only the own connection. */
RULE(FUNCTION, ALLOWED, "quorate_set_rowid quorate_trees", NULL, NULL)
/* Ours, in node.c. It does a part of what PRAGMA foreign_keys does. */
RULE(FUNCTION, ALLOWED, "quorate_keep_referring_rows", NULL, NULL)
/* Ours, in loadable.c, on a node with loadable extensions. Its owner has decided on the functions and modules of those. */
RULE(FUNCTION, ALLOWED, "quorate_extension", NULL, NULL)
RULE(FUNCTION, REFUSED, "fts3_tokenizer", NULL, "would expose memory addresses of the node; use a built-in tokenizer")
RULE(FUNCTION, REFUSED, "load_extension", NULL, "would run code from a file of the node")

/* These read the database or the build, or set something of the own connection. */
RULE(PRAGMA, ALLOWED, "analysis_limit automatic_index cache_size case_sensitive_like cell_size_check", NULL, NULL)
RULE(PRAGMA, ALLOWED, "checkpoint_fullfsync collation_list compile_options count_changes data_version database_list", NULL, NULL)
RULE(PRAGMA, ALLOWED, "defer_foreign_keys empty_result_callbacks foreign_key_check foreign_key_list foreign_keys", NULL, NULL)
RULE(PRAGMA, ALLOWED, "freelist_count full_column_names fullfsync function_list ignore_check_constraints index_info", NULL, NULL)
RULE(PRAGMA, ALLOWED, "index_list index_xinfo integrity_check journal_size_limit legacy_alter_table max_page_count", NULL, NULL)
RULE(PRAGMA, ALLOWED, "mmap_size module_list page_count pragma_list query_only quick_check read_uncommitted", NULL, NULL)
RULE(PRAGMA, ALLOWED, "recursive_triggers reverse_unordered_selects secure_delete short_column_names shrink_memory", NULL, NULL)
RULE(PRAGMA, ALLOWED, "table_info table_list table_xinfo threads trusted_schema writable_schema", NULL, NULL)
/* These write pages of the own database, which are replicated. */
RULE(PRAGMA, ALLOWED, "application_id auto_vacuum default_cache_size encoding incremental_vacuum optimize", NULL, NULL)
RULE(PRAGMA, ALLOWED, "schema_version user_version", NULL, NULL)
/* The node writes checkpoints by itself. */
RULE(PRAGMA, NO_OP, "wal_checkpoint", NULL, NULL)
/* Raft syncs each commit, the node has its own queue for the lock, and a soft limit is advice to the whole process. */
RULE(PRAGMA, NO_SETTER, "busy_timeout soft_heap_limit synchronous", NULL, NULL)
/* The node sets them, by its memory and its storage. */
RULE(PRAGMA, NO_SETTER, "cache_spill temp_store", NULL, NULL)
RULE(PRAGMA, FIXED, "journal_mode", "wal", "is always WAL, whose frames dqlite replicates")
RULE(PRAGMA, FIXED, "page_size", "4096", "is 4096 on all nodes")
RULE(PRAGMA, FIXED, "locking_mode", "normal", "is always NORMAL, since the node and its other clients need the database too")
RULE(PRAGMA, FIXED, "wal_autocheckpoint", NULL, "cannot be set, since the node writes checkpoints by itself")
RULE(PRAGMA, FIXED, "hard_heap_limit", "0", "would limit the memory of all clients, and of the databases themselves")
RULE(PRAGMA, FIXED, "temp_store_directory", NULL, "would be set for all clients, whose temporary tables the node keeps")

/* These read and write the own database, or read their arguments or the own connection. */
RULE(MODULE, ALLOWED, "dbstat fts3 fts3tokenize fts4 fts4aux fts5 fts5vocab json_each json_tree jsonb_each", NULL, NULL)
RULE(MODULE, ALLOWED, "jsonb_tree rtree rtree_i32 sqlite_stmt", NULL, NULL)

/* Defaults, limits and features that the rules above cover, or that only C can use. ENABLE_FTS3_TOKENIZER and ENABLE_LOAD_EXTENSION are
 * without effect, since their functions are refused. databases.c and ATTACH accept no URI that USE_URI would read. */
RULE(OPTION, ALLOWED, "ALLOW_ROWID_IN_VIEW ATOMIC_INTRINSICS COMPILER DEFAULT_AUTOVACUUM DEFAULT_CACHE_SIZE", NULL, NULL)
RULE(OPTION, ALLOWED, "DEFAULT_FILE_FORMAT DEFAULT_JOURNAL_SIZE_LIMIT DEFAULT_MMAP_SIZE DEFAULT_PAGE_SIZE", NULL, NULL)
RULE(OPTION, ALLOWED, "DEFAULT_PCACHE_INITSZ DEFAULT_RECURSIVE_TRIGGERS DEFAULT_SECTOR_SIZE DEFAULT_SYNCHRONOUS", NULL, NULL)
RULE(OPTION, ALLOWED, "DEFAULT_WAL_AUTOCHECKPOINT DEFAULT_WAL_SYNCHRONOUS DEFAULT_WORKER_THREADS", NULL, NULL)
RULE(OPTION, ALLOWED, "DIRECT_OVERFLOW_READ ENABLE_COLUMN_METADATA ENABLE_DBSTAT_VTAB ENABLE_FTS3", NULL, NULL)
RULE(OPTION, ALLOWED, "ENABLE_FTS3_PARENTHESIS ENABLE_FTS3_TOKENIZER ENABLE_FTS4 ENABLE_FTS5 ENABLE_LOAD_EXTENSION", NULL, NULL)
RULE(OPTION, ALLOWED, "ENABLE_MATH_FUNCTIONS ENABLE_PREUPDATE_HOOK ENABLE_RTREE ENABLE_SESSION ENABLE_STMTVTAB", NULL, NULL)
RULE(OPTION, ALLOWED, "ENABLE_UNLOCK_NOTIFY ENABLE_UPDATE_DELETE_LIMIT HAVE_ISNAN LIKE_DOESNT_MATCH_BLOBS", NULL, NULL)
RULE(OPTION, ALLOWED, "MALLOC_SOFT_LIMIT MAX_ATTACHED MAX_COLUMN MAX_COMPOUND_SELECT MAX_DEFAULT_PAGE_SIZE", NULL, NULL)
RULE(OPTION, ALLOWED, "MAX_EXPR_DEPTH MAX_FUNCTION_ARG MAX_LENGTH MAX_LIKE_PATTERN_LENGTH MAX_MMAP_SIZE", NULL, NULL)
RULE(OPTION, ALLOWED, "MAX_PAGE_COUNT MAX_PAGE_SIZE MAX_SCHEMA_RETRY MAX_SQL_LENGTH MAX_TRIGGER_DEPTH", NULL, NULL)
RULE(OPTION, ALLOWED, "MAX_VARIABLE_NUMBER MAX_VDBE_OP MAX_WORKER_THREADS MUTEX_PTHREADS SECURE_DELETE SOUNDEX", NULL, NULL)
RULE(OPTION, ALLOWED, "SYSTEM_MALLOC TEMP_STORE THREADSAFE USE_URI", NULL, NULL)
