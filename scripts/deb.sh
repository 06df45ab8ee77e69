#!/bin/sh
# Packs what install.sh installs, and the systemd units of scripts/debian, into a Debian package, in target/packages. Run by
# `make deb`, after `make`. A second package, quorate-dbgsym, has the debug symbols.
# dpkg-deb instead of cargo-deb: what belongs to an installation is said in install.sh alone.
set -eu

version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -n 1)
architecture=$(dpkg --print-architecture)
triplet=$(dpkg-architecture -q DEB_HOST_MULTIARCH)
# The names are those that Debian's own tools read.
email=${DEBEMAIL:-$(git config user.email || echo root@localhost)}
maintainer="${DEBFULLNAME:-The quorate developers} <$email>"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
umask 022
root=$work/root
documents=$root/usr/share/doc/quorate
mkdir -p "$root/DEBIAN" "$documents" "$work/debian" target/packages

DESTDIR=$root PREFIX=/usr LIBDIR=/usr/lib/$triplet sh scripts/install.sh
chmod 644 "$root/usr/lib/$triplet/libquorate.so.$version"
gzip -9n "$root/usr/share/man/man1/quorate.1"
# Where Debian's zsh looks.
mv "$root/usr/share/zsh/site-functions" "$root/usr/share/zsh/vendor-completions"
install -D -m 644 -t "$root/usr/lib/systemd/system" scripts/debian/*.service scripts/debian/*.timer
install -D -m 644 -t "$root/usr/share/quorate" scripts/prometheus/alerts.yml
# postinst copies it. As a file of the package, it would make dpkg stop and ask whenever it changes.
install -m 644 scripts/debian/default "$root/usr/share/quorate/default"
install -m 755 scripts/debian/postinst scripts/debian/prerm scripts/debian/postrm "$root/DEBIAN"

{
    echo 'Format: https://www.debian.org/doc/packaging-manuals/copyright-format/1.0/'
    printf '\nFiles: *\nCopyright: %s\nLicense: MIT or Apache-2.0\n' "$(sed -n 's/^Copyright (c) //p' LICENSE-MIT)"
    printf '\nFiles: usr/bin/quorate usr/lib/*/libquorate.* usr/share/doc/quorate/engine/*\n'
    printf 'Copyright: the above, Canonical Ltd., the contributors of libuv, Yann Collet\n'
    printf 'License: MIT or Apache-2.0, and LGPL-3 with linking exception, and MIT, and BSD-2-clause\n'
    printf ' The texts and the source of dqlite are in /usr/share/doc/quorate/engine.\n'
    printf '\nLicense: Apache-2.0\n The text is in /usr/share/common-licenses/Apache-2.0.\n\nLicense: MIT\n'
    sed 's/^$/./; s/^/ /' LICENSE-MIT
} >"$documents/copyright"
printf 'quorate (%s) unstable; urgency=medium\n\n  * See CHANGELOG.md.\n\n -- %s  %s\n' \
    "$version" "$maintainer" "$(date -R -d "@${SOURCE_DATE_EPOCH:-$(stat -c %Y CHANGELOG.md)}")" |
    gzip -9n >"$documents/changelog.gz"

major=$(sed -n 's/^const ABI: u32 = \(.*\);$/\1/p' build.rs)
echo "libquorate $major quorate (>= $version)" >"$root/DEBIAN/shlibs"
echo 'activate-noawait ldconfig' >"$root/DEBIAN/triggers"
printf 'Source: quorate\n\nPackage: quorate\nArchitecture: any\n' >"$work/debian/control"
depends=$(cd "$work" && find root/usr -type f \( -name quorate -path '*/bin/*' -o -name '*.so.*' \) -exec dpkg-shlibdeps -O -Sroot {} +)
cat >"$root/DEBIAN/control" <<END
Package: quorate
Version: $version
Architecture: $architecture
Maintainer: $maintainer
Installed-Size: $(du -sk "$root/usr" | cut -f1)
Depends: ${depends#shlibs:Depends=}, passwd
Suggests: pkg-config, rclone
Section: database
Priority: optional
Description: blocking driver and shell for dqlite, Picodata and PostgreSQL
 A library with a C interface for SQL databases that are replicated with raft,
 what is needed to compile programs in C and Go with it, and the program
 quorate: a shell, checks of clusters, and nodes and backups of dqlite, with
 systemd units for both.
END
dpkg-deb --root-owner-group --build "$root" target/packages

# gdb, addr2line and systemd-coredump find them by the build id.
root=$work/symbols
for file in "${TARGET_DIR:-${CARGO_TARGET_DIR:-target}}/${CARGO_PROFILE:-release}"/stage/symbols/*.debug; do
    # It complains that such a file has no interpreter.
    place=$(LC_ALL=C readelf --notes "$file" 2>/dev/null | sed -n 's|.*Build ID: \(..\)|\1/|p')
    [ -n "$place" ] || { echo "$file has no build id: link with --build-id" >&2; exit 1; }
    install -D -m 644 "$file" "$root/usr/lib/debug/.build-id/$place.debug"
done
mkdir -p "$root/DEBIAN" "$root/usr/share/doc"
ln -s quorate "$root/usr/share/doc/quorate-dbgsym"
cat >"$root/DEBIAN/control" <<END
Package: quorate-dbgsym
Source: quorate
Version: $version
Architecture: $architecture
Maintainer: $maintainer
Installed-Size: $(du -sk "$root/usr" | cut -f1)
Depends: quorate (= $version)
Section: debug
Priority: optional
Description: debug symbols for quorate
END
dpkg-deb --root-owner-group --build "$root" target/packages
