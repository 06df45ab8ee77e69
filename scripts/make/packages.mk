# The packages. Included by the Makefile.

.PHONY: packages deb release

# For each architecture of Linux and of macOS a wheel, the Go packages with static libraries, the crate and the sdist, into target/packages.
packages: engine
	@scripts/install-deps.sh packages
	scripts/packages.sh

# For this machine's architecture, into target/packages.
deb: build
	@scripts/install-deps.sh deb
	sh scripts/deb.sh

# All packages of the version that TAG names, and no others.
release:
	@test '$(TAG)' = "v$$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -n 1)" || \
		{ echo 'TAG is "$(TAG)", and not v followed by the version in Cargo.toml' >&2; exit 2; }
	rm -rf target/packages
	$(MAKE) --no-print-directory deb CARGO_PROFILE=dist
	$(MAKE) --no-print-directory packages
