# The packages for those who have no Rust. Included by the Makefile.

.PHONY: packages deb

# For each architecture of Linux and of macOS a wheel, and the Go packages with static libraries, into target/packages.
packages:
	@scripts/install-deps.sh packages
	scripts/packages.sh

# For this machine's architecture, into target/packages.
deb: build
	@scripts/install-deps.sh deb
	sh scripts/deb.sh
