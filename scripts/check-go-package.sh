#!/bin/sh
# Runs programs on what `make go-module` has written, which is the content of the archive, with no pkg-config and no Rust.
set -eu
cd "$(dirname "$0")/.."
root=$PWD

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
packed=$root/target/go-module

# The commands of the guide, of which make has run the first.
mkdir "$work/guide" "$work/program"
ln -s "$root" "$work/quorate"
first_block() {
    awk -v fence="\`\`\`$1" 'inside && /^```/ { exit } inside; $0 == fence { inside = 1 }' docs/go.md
}
first_block go >"$work/guide/main.go"
[ "$(first_block sh | wc -l)" -le 4 ]
first_block sh | sed '1{/^make -C ..\/quorate go-module/d}' | (cd "$work/guide" && PKG_CONFIG=/nonexistent sh -e) >"$work/output"
grep -x connected "$work/output"

cp examples/go/dqlite/main.go "$work/program"
cd "$work/program"
go mod init program 2>/dev/null
go mod edit -replace "github.com/quorate/quorate/bindings/go=$packed"
go mod tidy 2>/dev/null
PKG_CONFIG=/nonexistent CARGO=/nonexistent go build -o program .
./program "dqlite://$work/data/main"
# The program has the engine inside, and the archive its licence.
mkdir version
cp "$root/bindings/go/testdata/sqlite_version.go" version
PKG_CONFIG=/nonexistent go build -o sqlite-version ./version
found=$(./sqlite-version "dqlite://$work/version/main?node_process=caller")
grep -q "^sqlite $found " "$packed/LICENSE-ENGINE" || {
    echo "a program of the archive runs SQLite $found, which is not that of the engine" >&2
    exit 1
}

# So has one that is linked completely statically, as users of go-dqlite build theirs.
PKG_CONFIG=/nonexistent go build -ldflags '-linkmode external -extldflags -static' -o static . 2>static.log || { cat static.log >&2; exit 1; }
./static "dqlite://$work/static/main?node_process=caller"

# vendors_licence MODULE
vendors_licence() {
    go mod vendor
    grep -q 'GNU LESSER GENERAL PUBLIC LICENSE' "vendor/$1/LICENSE-ENGINE"
    tar -tf "vendor/$1/LICENSE-ENGINE-source.tar.gz" | grep -q '^source/dqlite_'
    rm -r vendor
}
vendors_licence github.com/quorate/quorate/bindings/go

# A program for go-dqlite needs one line. So does each further replacement, and all link together with our own packages.
mkdir "$work/mover"
cp "$root/bindings/go/replace/go-dqlite/testdata/app/main.go" "$work/mover"
cd "$work/mover"
go mod init mover 2>/dev/null
move() {
    go mod tidy 2>tidy.log || { cat tidy.log >&2; exit 1; }
    PKG_CONFIG=/nonexistent go build -o mover .
    ./mover "$(mktemp -d "$work/app-XXXXXX")"
}
go mod edit -replace "github.com/canonical/go-dqlite/v3=$packed/go-dqlite"
move
vendors_licence github.com/canonical/go-dqlite/v3
go mod edit -replace "github.com/quorate/quorate/bindings/go=$packed"
printf 'package main\nimport _ "github.com/quorate/quorate/bindings/go/dqlite/app"\n' >imports.go
for module in "$packed"/replace/*; do
    path=$(sed -n 's/^module //p' "$module/go.mod")
    go mod edit -replace "$path=$packed/${module##*/}"
    printf 'import _ "%s"\n' "$path" >>imports.go
done
for module in "$packed"/aliases/*; do
    path=$(sed -n 's/^module //p' "$module/go.mod")
    go mod edit -replace "$path=$module"
    printf 'import _ "%s/app"\n' "$path" >>imports.go
done
move

# What is missing is the one thing that is said.
says() {
    expected=$1
    shift
    told=$(env "$@" go build ./quorate 2>&1) && told='it was built'
    case $told in
    *"$expected"*) ;;
    *)
        echo "expected \"$expected\" with $*: $told" >&2
        exit 1
        ;;
    esac
}
# In another place, since Go would take what it has built before.
cp -R "$root/bindings/go" "$work/source"
cd "$work/source"
says 'quorate needs cgo' CGO_ENABLED=0
says "Package quorate was not found" PKG_CONFIG_LIBDIR=/nonexistent PKG_CONFIG_PATH=
