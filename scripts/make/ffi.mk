# The C ABI: its header, its installation, its tests. Included by the Makefile.

PREFIX ?= /usr/local
LIBDIR ?= $(PREFIX)/lib
DESTDIR ?=

# The profile of Cargo.toml: `dist` is that of the packages. Only the command line sets it.
export CARGO_PROFILE := release
ifeq ($(filter release dist,$(CARGO_PROFILE)),)
$(error CARGO_PROFILE is "$(CARGO_PROFILE)"; the values are "release" and "dist")
endif
STAGE := $(or $(CARGO_TARGET_DIR),target)/$(CARGO_PROFILE)/stage

.PHONY: header build install uninstall ffi-test ffi-quick ffi-threads ffi-bench

header:
	QUORATE_UPDATE_HEADER=1 cargo test --quiet --all-features --test source header
	python3 bindings/python/tools/declare.py
	python3 bindings/python/tools/options.py

# What install copies.
build:
	@scripts/install-deps.sh install
	@$(WITH_ENGINE) scripts/compile.sh $(CARGO_PROFILE)
	sh scripts/stage.sh

# Root compiles nothing in another user's directory, where `make` has to run first.
FOREIGN := $(shell test "$$(id -u)" = 0 && test "$$(ls -nd . | awk '{ print $$3 }')" != 0 && echo yes)
BUILT := $(wildcard $(STAGE)/made-of)

install: $(if $(and $(FOREIGN),$(or $(BUILT),$(SUDO_UID))),,build)
	PREFIX='$(PREFIX)' LIBDIR='$(LIBDIR)' DESTDIR='$(DESTDIR)' sh scripts/install.sh

uninstall:
	PREFIX='$(PREFIX)' LIBDIR='$(LIBDIR)' DESTDIR='$(DESTDIR)' sh scripts/uninstall.sh

# FFI_MODES has the arguments of run.sh.
ffi-test: engine
	@scripts/install-deps.sh ffi
	sh ffi-tests/run.sh $(FFI_MODES)
	sh scripts/check-install.sh

# On the unoptimised library, so without what needs an installation.
ffi-quick: debug-library
	@scripts/install-deps.sh ffi
	$(WITH_DEBUG_LIBRARY) QUORATE_PROGRAM=target/debug/quorate sh ffi-tests/run.sh --uninstalled $(or $(FFI_MODES),plain asan)

ffi-threads: engine
	@scripts/install-deps.sh ffi
	sh ffi-tests/run.sh threads

# Its program in Rust needs the rlib, with which the libraries get no LTO.
ffi-bench: engine
	@scripts/install-deps.sh ffi
	@test $(CARGO_PROFILE) = release || { echo 'make ffi-bench measures only the profile "release"' >&2; exit 2; }
	sh ffi-tests/bench.sh
