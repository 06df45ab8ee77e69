# shellcheck shell=sh
# Prints DEBIAN_MIRROR, or the mirror that this system's apt uses for Debian, or nothing.
debian_mirror() {
    if [ -n "${DEBIAN_MIRROR:-}" ]; then
        echo "$DEBIAN_MIRROR"
    elif command -v apt-get >/dev/null && grep -qx ID=debian /etc/os-release 2>/dev/null; then
        own_suite=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
        # Other archives have a suite of this name too. Debian's own also has its updates.
        uris=$(apt-get --print-uris update)
        for suite_name in "$own_suite-updates" "$own_suite"; do
            echo "$uris" | sed -n "s|^'\(.*\)/dists/$suite_name/InRelease'.*|\1|p"
        done | head -n 1
    fi
}
