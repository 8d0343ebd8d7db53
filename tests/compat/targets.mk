# The targets that compare this tree with the releases. The root Makefile includes this file.

##@ Comparisons with the releases
APIDIFF_VERSION := v0.0.0-20261211212107-2c960c75c82f
APIDIFF := build/apidiff-$(APIDIFF_VERSION)/apidiff
JAPICMP_VERSION := 1.1.0
JAPICMP := build/japicmp-$(JAPICMP_VERSION)/japicmp-$(JAPICMP_VERSION).jar
# Each version of this tool reads the documentation that only a few versions of Rust write.
SEMVER_CHECKS_VERSION := 0.51.0
SEMVER_CHECKS := build/semver-checks-$(SEMVER_CHECKS_VERSION)/bin/cargo-semver-checks

# Takes a command, and what to install if it is missing.
needs = command -v $(1) > /dev/null || { .ci/missing "$(2)"; exit 1; }

needs-go:
	@$(call needs,go,the checks of the Go SDK need Go 1.27 or later)

needs-maven:
	@$(call needs,mvn,the checks of the Java SDK need Maven and JDK 25 or later)

needs-cargo:
	@$(call needs,cargo,the checks of the Rust SDK need Rust 1.100 or later)

needs-npm:
	@$(call needs,npm,the checks of the TypeScript SDK need Node 26 or later)

$(APIDIFF): | needs-go
	@echo "environment: apidiff"
	@GOBIN="$(CURDIR)/$(@D)" go install golang.org/x/exp/cmd/apidiff@$(APIDIFF_VERSION)

$(JAPICMP): | needs-maven
	@echo "environment: japicmp"
	@mvn --batch-mode --quiet --file tests/compat/api/japicmp.xml -Djapicmp.version=$(JAPICMP_VERSION) -DoutputDirectory="$(CURDIR)/$(@D)"

# No registry has a build of this tool. Without optimization, it compiles several times as fast.
$(SEMVER_CHECKS): | needs-cargo
	@echo "environment: cargo-semver-checks"
	@MAKEFLAGS= cargo install --quiet --locked --debug --root "$(CURDIR)/$(dir $(@D))" cargo-semver-checks@$(SEMVER_CHECKS_VERSION) \
		--config 'profile.dev.package."*".opt-level=0' --config profile.dev.debug=false --config profile.dev.incremental=false

API_CHECKS = $(BIN)/python -m pytest -vv --tb=short tests/compat/api/$(@:test-api-%=%)_checks.py

test-api-python: $(DEV) ## compare the Python API with each release's, by griffe
	@$(API_CHECKS)

test-api-typescript: needs-npm $(DEV) $(NODE_MODULES) $(SHOP)/node_modules/.package-lock.json ## compile each release's TypeScript examples against the present SDK
	@$(API_CHECKS)

test-api-go: needs-go $(DEV) $(APIDIFF) ## compare the Go API with each release's, by apidiff
	@APIDIFF="$(CURDIR)/$(APIDIFF)" $(API_CHECKS)

test-api-java: needs-maven $(DEV) $(JAPICMP) ## compare the Java API with each release's, by japicmp
	@JAPICMP="$(CURDIR)/$(JAPICMP)" $(API_CHECKS)

test-api-rust: needs-cargo $(DEV) $(SEMVER_CHECKS) ## compare the Rust API with each release's, by cargo-semver-checks, which it compiles once
	@SEMVER_CHECKS="$(CURDIR)/$(SEMVER_CHECKS)" $(API_CHECKS)
