# Compiles dqlite, SQLite, libuv and LZ4 into objects. Run by build.sh in an empty folder, where `sources` is a link to what
# sources.sh has made. Their own build systems would need autotools and CMake, and take longer to configure than this to compile.

CFLAGS := -O2 -fPIC -fno-strict-aliasing -fno-semantic-interposition -fstack-protector-strong -ffunction-sections -fdata-sections \
	-D_FORTIFY_SOURCE=2 -D_GNU_SOURCE -D_FILE_OFFSET_BITS=64 -w

# Those of Debian 12's SQLite, which the released packages had. tests/nodes/engine.rs compares them with the system's.
SQLITE_OPTIONS := ALLOW_ROWID_IN_VIEW ENABLE_COLUMN_METADATA ENABLE_DBSTAT_VTAB ENABLE_FTS3 ENABLE_FTS3_PARENTHESIS \
	ENABLE_FTS3_TOKENIZER ENABLE_FTS4 ENABLE_FTS5 ENABLE_LOAD_EXTENSION ENABLE_MATH_FUNCTIONS ENABLE_PREUPDATE_HOOK ENABLE_RTREE \
	ENABLE_SESSION ENABLE_STMTVTAB ENABLE_UNLOCK_NOTIFY LIKE_DOESNT_MATCH_BLOBS MAX_DEFAULT_PAGE_SIZE=32768 MAX_SCHEMA_RETRY=25 \
	MAX_VARIABLE_NUMBER=250000 SECURE_DELETE SOUNDEX THREADSAFE=1 USE_URI
SQLITE_FLAGS := $(addprefix -DSQLITE_,$(SQLITE_OPTIONS)) \
	$(addprefix -DHAVE_,FDATASYNC GMTIME_R ISNAN LOCALTIME_R MALLOC_H MALLOC_USABLE_SIZE STDINT_H STRCHRNUL USLEEP)

# zig defines NDEBUG when it optimises, and dqlite relies on its assertions.
DQLITE_FLAGS := -std=c11 -UNDEBUG -fvisibility=hidden -DRAFT_API= -DHAVE_LINUX_AIO_ABI_H -DLZ4_AVAILABLE -DLZ4_ENABLED \
	-Isources/sqlite -Isources/libuv/include -Isources/lz4/lib

# The files that dqlite's own Makefile lists for the library.
DQLITE := $(shell sed -n '/^\(basic_dqlite_sources\|libraft_la_SOURCES\) *=/,/[^\\]$$/p' sources/dqlite/Makefile.am | grep -o 'src/[^ ]*\.c')
LIBUV := $(patsubst sources/libuv/%,%,$(wildcard sources/libuv/src/*.c)) $(patsubst %,src/unix/%.c,async core dl fs getaddrinfo \
	getnameinfo linux loop loop-watcher pipe poll process procfs-exepath proctitle random-devurandom random-getrandom \
	random-sysctl-linux signal stream tcp thread tty udp)
LZ4 := $(patsubst %,lib/%.c,lz4 lz4frame lz4hc xxhash)

# SQLite is first because it takes as long as all the others.
OBJECTS := sqlite/sqlite3.o $(DQLITE:%.c=dqlite/%.o) $(LIBUV:%.c=libuv/%.o) $(LZ4:%.c=lz4/%.o)

# `flags` are for our own C files, which include dqlite's headers.
objects: $(OBJECTS)
	@echo '$(filter-out -w,$(CFLAGS)) $(DQLITE_FLAGS)' >flags
	@echo $^ >$@

sqlite/%.o: FLAGS = $(SQLITE_FLAGS)
dqlite/%.o: FLAGS = $(DQLITE_FLAGS)
libuv/%.o: FLAGS = -std=gnu11 -Isources/libuv/include -Isources/libuv/src
lz4/%.o: FLAGS =

.DELETE_ON_ERROR:
$(OBJECTS): %.o: sources/%.c
	@mkdir -p $(@D)
	@$(CC) $(CFLAGS) $(FLAGS) -c -o $@ $<
