#!/bin/sh
# Installs what is missing for a target of the Makefile, and says what. Changes nothing where all is there.
#
#   scripts/install-deps.sh PURPOSE
set -eu

purpose=${1:-all}
PATH=$(dirname "$0")/../target/go/path:$PATH:/usr/sbin:/sbin

packages=
programs=

# need NAME PACKAGES: notes that NAME is missing, and the Debian packages that have it.
need() {
    programs="$programs
  $1"
    packages="$packages $2"
}

has() {
    command -v "$1" >/dev/null 2>&1
}

need_compiler() {
    # Rust links with it, and SQLite and ring are compiled by it.
    has cc || need "a C compiler (cc)" "gcc libc6-dev"
}

need_libdqlite() {
    # The stock nodes of the tests: bindings/testing/stock_node.py.
    has python3 || need python3 python3
    # Not grep -q: it would end ldconfig's output early, with an error.
    ldconfig -p 2>/dev/null | grep -F libdqlite.so.0 >/dev/null ||
        need "libdqlite (libdqlite.so.0)" libdqlite0
}

need_engine() {
    need_compiler
    [ "$(uname)" = Linux ] || return 0
    has objcopy || need "objcopy, which keeps the engine's SQLite private" binutils
    has xz || need "xz, which unpacks a source of the engine" xz-utils
    [ -n "${QUORATE_ENGINE_SOURCES:-}" ] || has curl || has wget || need "curl, which fetches the sources of the engine" "curl ca-certificates"
}

need_pkg_config() {
    has pkg-config || need pkg-config pkg-config
}

need_binutils() {
    # The static library is put together again by them, but not on macOS.
    [ "$(uname)" != Darwin ] || return 0
    has objcopy && has ar && has nm || need "objcopy, ar and nm" binutils
}

need_c_programs() {
    pkg-config --exists sqlite3 2>/dev/null || need "SQLite's header" libsqlite3-dev
    # cc brings the run-time libraries of its sanitizers.
    has c++ || need "a C++ compiler (c++), which the header has to please as well" g++
    need_binutils
    need_pkg_config
    has python3 || need python3 python3-minimal
    has cmake || need cmake cmake
    has valgrind || need valgrind "valgrind libc6-dbg"
    has setarch || need setarch util-linux
}

need_postgres() {
    has postgres || ls /usr/lib/postgresql/*/bin/postgres >/dev/null 2>&1 ||
        need "a PostgreSQL server" postgresql
}

need_pgbouncer() {
    has pgbouncer || need "the pooler PgBouncer (pgbouncer)" pgbouncer
}

need_haproxy() {
    has haproxy || need "the load balancer HAProxy" haproxy
    has openssl || need openssl openssl
}

need_test_servers() {
    # Unpacks the stored data of a release.
    has xz || need xz xz-utils
    need_pkg_config
    has dqlite-demo && has dqlite ||
        need "go-dqlite's programs dqlite-demo and dqlite" go-dqlite
    need_postgres
    need_pgbouncer
}

need_shells() {
    # They read the completions and the manual page of the program.
    has fish || need fish fish
    has zsh || need zsh zsh
    has groff || need groff groff-base
}

need_judges() {
    # Check the units of the Debian package, and the figures of `quorate check`. This package does not become the init system.
    has systemd-analyze || need systemd-analyze systemd
    has promtool || has apt-get || need promtool prometheus
}

make_promtool() {
    unpack_prometheus promtool
    unpack_prometheus prometheus
}

# unpack_prometheus PROGRAM. Debian's package is only unpacked, into target/PROGRAM: to install it would start a server.
unpack_prometheus() {
    tool=$1
    folder=$(cd "$(dirname "$0")/.." && pwd)/target/$tool
    has "$tool" || test -x "$folder/$tool" && return
    echo "unpacking with apt-get, into target/$tool: $tool"
    rm -rf "$folder"
    mkdir -p "$folder"
    # Later releases than Debian 12 have a package of its own for promtool.
    download() {
        (cd "$folder" && { apt-get -qq download "$tool" || apt-get -qq download prometheus; }) >"$folder/log" 2>&1
    }
    if ! download; then
        if test "$(id -u)" = 0; then apt-get -qq update; else sudo apt-get -qq update; fi
        download || { cat "$folder/log" >&2; exit 1; }
    fi
    dpkg-deb --fsys-tarfile "$folder"/*.deb | tar -x -C "$folder" --strip-components 3 "./usr/bin/$tool"
    rm "$folder"/*.deb "$folder/log"
}

# Another version of LLVM formats differently. Debian 12 and 13 have this one.
need_linters() {
    has clang-format-19 || need clang-format-19 clang-format-19
    has clang-tidy-19 || need clang-tidy-19 clang-tidy-19
    has shellcheck || need shellcheck shellcheck
}

need_libpq() {
    # Opened at run time, by the benchmark that is run beside it.
    ldconfig -p 2>/dev/null | grep -F libpq.so.5 >/dev/null || need "libpq (libpq.so.5)" libpq5
}

need_go() {
    # Makes the certificates of the conformance suite.
    has openssl || need openssl openssl
    need_compiler
    need_libdqlite
    need_pkg_config
    need_postgres
    has python3 || need python3 python3-minimal
}

need_networks() {
    has ip || need "ip, ss and tc" iproute2
    has setpriv || need "setpriv and unshare" util-linux
    has nft || need nft nftables
    # The campaign reads the snapshots of its nodes.
    has lz4 || need lz4 lz4
}

need_disks() {
    has losetup || need "mount and losetup" mount
    has mkfs.ext4 || need mkfs.ext4 e2fsprogs
}

# The tests need Go 1.27, which Go fetches by itself from 1.21 on.
has_go() {
    minor=$(go version 2>/dev/null | sed 's/^go version go1\.\([0-9]*\).*/\1/')
    test "${minor:-0}" -ge 21
}

# Where the system has none, or an old one. The Makefile puts target/go/path before the rest of PATH.
make_go() {
    has_go && return
    if ! find_conda; then
        echo "Go 1.21 or later is missing: install it from https://go.dev/dl" >&2
        exit 1
    fi
    make_conda go go
    environment=$(cd "$(dirname "$0")/.." && pwd)/target/go
    mkdir -p "$environment/path"
    # Go finds what belongs to it by where its own file is.
    root=$("$environment/bin/go" env GOROOT)
    ln -sf "$root/bin/go" "$root/bin/gofmt" "$environment/path/"
}

# find_conda: whether there is a program that installs packages of conda-forge, and which.
find_conda() {
    for conda in micromamba mamba conda; do
        has "$conda" && return
    done
    return 1
}

# make_conda NAME PACKAGE: a program of conda-forge, in an environment of its own in target/.
make_conda() {
    environment=$(cd "$(dirname "$0")/.." && pwd)/target/$1
    test -e "$environment/bin/$1" && return
    echo "installing with $conda, into target/$1: $2"
    rm -rf "$environment"
    "$conda" create --quiet --yes --prefix "$environment" --override-channels --channel conda-forge "$2" >/dev/null
}

need_venv() {
    has python3 || need python3 python3-minimal
    python3 -c 'import ensurepip, venv' 2>/dev/null || need "Python's module venv" python3-venv
}

need_packages() {
    need_compiler
    need_binutils
    need_venv
}

# make_python_environment NAME FILE: an environment in target/ with the packages that a file of bindings/python names, and the
# package itself. One is for its tests, one for the programs over other libraries, whose versions are fixed.
make_python_environment() {
    root=$(cd "$(dirname "$0")/.." && pwd)
    environment=$root/target/$1
    wanted=$root/bindings/python/$2
    # The project's file has the entry points of SQLAlchemy's dialects.
    project=$root/bindings/python/pyproject.toml
    cat "$wanted" "$project" | cmp -s - "$environment/installed.txt" && return
    echo "installing with pip, into target/$1: $(grep -v '^#' "$wanted" | tr '\n' ' ')"
    python3 -m venv "$environment"
    "$environment/bin/pip" install --quiet --disable-pip-version-check --no-compile --requirement "$wanted"
    QUORATE_LIBRARY=$root/target/debug/libquorate.so \
        "$environment/bin/pip" install --quiet --disable-pip-version-check --no-deps --no-build-isolation \
        --editable "$root/bindings/python"
    cat "$wanted" "$project" >"$environment/installed.txt"
}

need_component() {
    cargo "$1" --version >/dev/null 2>&1 && return
    if ! has rustup; then
        echo "cargo $1 is missing: install $2 for your Rust" >&2
        exit 1
    fi
    echo "installing with rustup: $2"
    rustup component add "$2"
}

# make_tools NAME PACKAGES: ready programs, in an environment of their own in target/.
make_tools() {
    environment=$(cd "$(dirname "$0")/.." && pwd)/target/$1
    test "$(cat "$environment/installed.txt" 2>/dev/null)" = "$2" && return
    echo "installing with pip, into target/$1: $2"
    python3 -m venv "$environment"
    # shellcheck disable=SC2086 # a list of words
    "$environment/bin/pip" install --quiet --disable-pip-version-check $2
    echo "$2" >"$environment/installed.txt"
}

make_cargo_deny() {
    has cargo-deny && return
    if find_conda; then
        make_conda cargo-deny cargo-deny
    else
        echo "installing with cargo: cargo-deny"
        cargo install --quiet --locked cargo-deny
    fi
}

make_mdbook() {
    has mdbook && return
    if find_conda; then
        make_conda mdbook mdbook
    else
        echo "installing with cargo: mdbook"
        cargo install --quiet --locked mdbook
    fi
}

make_seaweedfs() {
    has weed && return
    if ! find_conda; then
        echo "the S3 server is missing: install SeaweedFS, whose program is weed" >&2
        exit 1
    fi
    make_conda weed seaweedfs
}

make_wheel_tools() {
    # auditwheel asks for a later patchelf than Debian 12 has.
    make_tools wheel-tools "auditwheel>=6.8.2 build patchelf wheel"
}

# What compiles and links for other architectures and libcs.
make_packages_tools() {
    if ! has rustup; then
        echo "rustup is missing: the packages are built for several targets" >&2
        exit 1
    fi
    for target in x86_64 aarch64; do
        rustup --quiet target add "$target-unknown-linux-gnu" "$target-unknown-linux-musl" "$target-apple-darwin"
    done
    rustup --quiet component add llvm-tools
    make_tools packages-tools "ziglang cargo-zigbuild"
    make_wheel_tools
}

need_fuzz() {
    need_compiler
    has c++ || need "a C++ compiler (c++), which builds libFuzzer" g++
    has python3 || need python3 python3-minimal
    need_nightly_rust
}

need_nightly_rust() {
    if ! cargo +nightly --version >/dev/null 2>&1; then
        if ! has rustup; then
            echo "a nightly Rust is missing: the sanitizers need one; install it with rustup" >&2
            exit 1
        fi
        echo "installing with rustup: a nightly Rust"
        rustup toolchain install nightly --profile minimal
    fi
}

# Built by cargo, and so once there is a compiler.
make_cargo_fuzz() {
    cargo fuzz --version >/dev/null 2>&1 && return
    echo "installing with cargo: cargo-fuzz"
    cargo install --quiet --locked cargo-fuzz
}

make_cargo_mutants() {
    cargo mutants --version >/dev/null 2>&1 && return
    echo "installing with cargo: cargo-mutants"
    cargo install --quiet --locked --debug cargo-mutants
}

if ! has cargo; then
    echo "cargo is missing: install Rust 1.100 or later with rustup" >&2
    exit 1
fi

case $purpose in
engine)
    need_engine
    ;;
engine-tree)
    need_engine
    has git || need git git
    has python3 || need python3 python3
    ;;
lint-c-and-shell)
    need_engine
    need_linters
    ;;
dqlite-suite)
    need_engine
    need_binutils
    need_networks
    has python3 || need python3 python3
    ;;
sanitizers | coverage)
    need_libdqlite
    need_test_servers
    has gcc || need gcc gcc
    has setarch || need setarch util-linux
    has python3 || need python3 python3
    [ "$purpose" = sanitizers ] || { has llvm-cov-19 && has clang-19 && [ -d "$(clang-19 --print-resource-dir)/lib" ]; } ||
        need "clang 19 with its tools for coverage" "clang-19 llvm-19 libclang-rt-19-dev"
    ;;
demo)
    need_compiler
    ;;
bench)
    need_compiler
    need_libdqlite
    need_postgres
    need_libpq
    ;;
backup)
    need_engine
    has python3 || need python3 python3
    [ -x /usr/bin/time ] || need "GNU time" time
    ;;
peers)
    need_go
    pkg-config --exists sqlite3 2>/dev/null || need "SQLite's header" libsqlite3-dev
    need_libdqlite
    need_libpq
    need_venv
    # Measures the peak memory of a program.
    [ -x /usr/bin/time ] || need "GNU time" time
    ;;
fuzz)
    need_fuzz
    ;;
check)
    need_compiler
    need_venv
    need_component fmt rustfmt
    need_component clippy clippy
    ;;
install)
    need_compiler
    need_binutils
    ;;
ffi)
    need_compiler
    need_libdqlite
    need_c_programs
    need_postgres
    ;;
python)
    need_compiler
    pkg-config --exists sqlite3 2>/dev/null || need "SQLite's header" libsqlite3-dev
    need_libdqlite
    need_test_servers
    need_packages
    ;;
django)
    need_compiler
    need_libdqlite
    need_test_servers
    need_venv
    has chromium && has chromedriver || need "Chromium and its chromedriver" "chromium chromium-driver"
    ;;
deployments)
    need_compiler
    need_venv
    has uwsgi-core || need "uWSGI with its plugin for Python" "uwsgi-core uwsgi-plugin-python3"
    [ -e /usr/lib/apache2/modules/mod_wsgi.so ] || need "Apache with mod_wsgi" "apache2-bin libapache2-mod-wsgi-py3"
    ;;
wheel | packages)
    need_engine
    need_packages
    ;;
deb)
    need_packages
    has dpkg-shlibdeps || need dpkg-shlibdeps dpkg-dev
    ;;
go)
    need_go
    # go-dqlite needs it, in the test that compares its replacement with it.
    pkg-config --exists sqlite3 2>/dev/null || need "SQLite's header" libsqlite3-dev
    ;;
rust)
    need_compiler
    need_shells
    need_judges
    need_libdqlite
    need_test_servers
    need_component fmt rustfmt
    need_component clippy clippy
    ;;
equivalence)
    need_compiler
    need_libdqlite
    need_postgres
    need_pgbouncer
    has python3 || need python3 python3-minimal
    ;;
engines)
    need_compiler
    need_libdqlite
    ;;
simulation | mutants)
    need_compiler
    ;;
docs)
    need_compiler
    has python3 || need python3 python3-minimal
    ;;
faults)
    need_go
    need_test_servers
    need_networks
    ;;
harmless)
    need_go
    need_postgres
    need_pgbouncer
    need_networks
    need_haproxy
    ;;
vfs)
    has sqlite3 || need "SQLite's shell" sqlite3
    need_go
    ;;
vfs-languages)
    ruby -r sqlite3 -e '' 2>/dev/null || need "Ruby with its sqlite3" ruby-sqlite3
    has npm || need npm npm
    has mvn || need Maven maven
    ;;
archive | offsite)
    has rclone || need rclone rclone
    need_networks
    need_disks
    has lz4 || need lz4 lz4
    ;;
power | power-all)
    need_compiler
    need_networks
    need_disks
    has python3 || need python3 python3
    [ "$purpose" = power ] || has mkfs.xfs || need mkfs.xfs xfsprogs
    [ "$purpose" = power ] || has mkfs.btrfs || need mkfs.btrfs btrfs-progs
    ;;
libraries)
    need_go
    need_venv
    ;;
suites) need_venv ;;
nightly-rust) need_nightly_rust ;;
workflows) ;;
test)
    need_engine
    need_shells
    need_judges
    need_go
    need_test_servers
    ;;
ci | all)
    pkg-config --exists sqlite3 2>/dev/null || need "SQLite's header" libsqlite3-dev
    has sqlite3 || need "SQLite's shell" sqlite3
    has patch || need patch patch
    has rclone || need rclone rclone
    has lz4 || need lz4 lz4
    need_engine
    need_linters
    need_shells
    need_judges
    need_go
    need_networks
    need_disks
    need_libdqlite
    need_c_programs
    need_test_servers
    need_haproxy
    need_libpq
    need_packages
    need_component fmt rustfmt
    need_component clippy clippy
    ;;
*)
    echo "usage: $0 demo|engine|engine-tree|lint-c-and-shell|dqlite-suite|sanitizers|coverage|check|test|rust|bench|backup|peers|fuzz|nightly-rust|install|ffi|go|python|django|deployments|wheel|packages|deb|libraries|suites|faults|harmless|vfs|vfs-languages|archive|offsite|power|power-all|simulation|mutants|equivalence|engines|docs|workflows|ci|all" >&2
    exit 2
    ;;
esac

after_packages() {
    case $purpose in
    fuzz) make_cargo_fuzz ;;
    mutants) make_cargo_mutants ;;
    check) make_cargo_deny ;;
    rust) make_promtool ;;
    docs) make_mdbook ;;
    offsite)
        make_promtool
        make_seaweedfs
        ;;
    wheel) make_wheel_tools ;;
    packages) make_packages_tools ;;
    python) make_python_environment python-venv requirements.txt ;;
    go | vfs | faults | harmless | peers | workflows) make_go ;;
    libraries)
        make_go
        make_python_environment libraries-venv libraries/requirements.txt
        ;;
    suites) make_python_environment suites-venv suites/requirements.txt ;;
    test | ci)
        make_go
        make_promtool
        ;;
    all)
        make_go
        make_python_environment python-venv requirements.txt
        make_cargo_deny
        make_promtool
        make_wheel_tools
        ;;
    esac
}

if test -z "$packages"; then
    after_packages
    exit 0
fi
if ! has apt-get; then
    echo "missing; install by your system's means:$programs" >&2
    exit 1
fi
as_root=
if test "$(id -u)" != 0; then
    if ! has sudo; then
        echo "missing; as root, run: apt-get install$packages" >&2
        exit 1
    fi
    as_root=sudo
fi

echo "installing with apt-get:$packages"
log=$(mktemp)
trap 'rm -f "$log"' EXIT
apt() {
    $as_root env DEBIAN_FRONTEND=noninteractive \
        apt-get -qq -o DPkg::Lock::Timeout=300 -o Dpkg::Use-Pty=0 "$@" >"$log" 2>&1
}
# An old list of packages may do.
apt update || echo "apt-get update failed; trying with the list of packages that is there" >&2
# shellcheck disable=SC2086 # a list of words
if ! apt install --yes --no-install-recommends $packages; then
    cat "$log" >&2
    exit 1
fi
after_packages
