# The Go driver beside pgx and go-sqlite3: docs/go-reference.md. Included by the Makefile.

.PHONY: matrix-go sessions-go suite-xorm

# go-test has a part of the cells on PostgreSQL.
matrix-go: GO_SUITE = -tags libsqlite3 ./matrix -all
suite-xorm: GO_SUITE = -tags xorm ./xorm
# go-test has the first five programs.
sessions-go: export QUORATE_PROGRAMS ?= $(SEED)-$(shell expr $(SEED) + 499)
sessions-go: GO_SUITE = -tags libsqlite3 ./sessions
matrix-go sessions-go suite-xorm: debug-library
	@scripts/install-deps.sh go
	cd bindings/go/compat && $(WITH_DEBUG_LIBRARY) GOTOOLCHAIN=go1.27.5+auto go test -count=1 -timeout 30m -v $(GO_SUITE)
