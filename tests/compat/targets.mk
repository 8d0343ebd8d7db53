# Installs the tools that compare an API with a release, at the versions that the paths name.
# The root Makefile includes this file.

build/apidiff-%/apidiff:
	@echo "environment: apidiff"
	@GOBIN="$(CURDIR)/$(@D)" go install golang.org/x/exp/cmd/apidiff@$*

build/japicmp/japicmp-%.jar:
	@echo "environment: japicmp"
	@mvn --batch-mode --quiet --file tests/compat/api/japicmp.xml -Djapicmp.version=$* -DoutputDirectory="$(CURDIR)/$(@D)"

# No registry has a build of this tool. Without optimization, it compiles several times as fast.
build/semver-checks-%/bin/cargo-semver-checks:
	@echo "environment: cargo-semver-checks"
	@MAKEFLAGS= cargo install --quiet --locked --debug --root "$(CURDIR)/$(dir $(@D))" cargo-semver-checks@$* \
		--config 'profile.dev.package."*".opt-level=0' --config profile.dev.debug=false --config profile.dev.incremental=false
