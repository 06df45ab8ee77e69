# The C ABI: its header, its installation, its tests. Included by the Makefile.

PREFIX ?= /usr/local
LIBDIR ?= $(PREFIX)/lib
DESTDIR ?=

.PHONY: header build install uninstall ffi-test ffi-threads ffi-bench

header:
	QUORATE_UPDATE_HEADER=1 cargo test --quiet --all-features --test source header
	python3 bindings/python/tools/declare.py
	python3 bindings/python/tools/options.py

# What install copies.
build: engine
	@scripts/install-deps.sh install
	cargo build --release --lib --bin quorate
	sh scripts/stage.sh

# Root compiles nothing in another user's directory, where `make` has to run first.
FOREIGN := $(shell test "$$(id -u)" = 0 && test "$$(ls -nd . | awk '{ print $$3 }')" != 0 && echo yes)
BUILT := $(wildcard $(or $(CARGO_TARGET_DIR),target)/release/stage/made-of)

install: $(if $(and $(FOREIGN),$(or $(BUILT),$(SUDO_UID))),,build)
	PREFIX='$(PREFIX)' LIBDIR='$(LIBDIR)' DESTDIR='$(DESTDIR)' sh scripts/install.sh

uninstall:
	PREFIX='$(PREFIX)' LIBDIR='$(LIBDIR)' DESTDIR='$(DESTDIR)' sh scripts/uninstall.sh

# FFI_MODES has the arguments of run.sh.
ffi-test: engine
	@scripts/install-deps.sh ffi
	sh ffi-tests/run.sh $(FFI_MODES)
	sh scripts/check-install.sh

ffi-threads: engine
	@scripts/install-deps.sh ffi
	sh ffi-tests/run.sh threads

ffi-bench: engine
	@scripts/install-deps.sh ffi
	sh ffi-tests/bench.sh
