# The targets of the Rust SDK. The root Makefile includes this file, so run make in the root.

##@ Rust
# The examples use the SDK's target folder.
EXAMPLES_CARGO := -q --manifest-path examples/Cargo.toml --target-dir rust/target
RUST_HOST := FUSEE_COMMAND="$(CURDIR)/$(BIN)/fusee"
# Cargo warns of a job server that make does not pass on.
IN_RUST := cd rust && MAKEFLAGS= $(RUST_HOST)
RUST_CHECK := $(RUST_HOST) $(BIN)/python -m conformance check
RUST_INTERPRETER := rust/target/debug/examples/conformance
RUST_FEATURES := --features native-tls,opentelemetry

demo-rust: $(CLUSTER) rust-examples ## kill an axum shop and its host under load, alone and in a group; needs Rust 1.100 or later
	@$(BIN)/python -m cluster.local.shop_demo rust $(ARGS)

rust-examples:
	@command -v cargo > /dev/null || { echo "the examples in Rust need Rust 1.100 or later"; exit 1; }
	@echo "building the examples in Rust"
	@cargo build $(EXAMPLES_CARGO)

test-rust: $(DEV) ## lint and test the Rust SDK against the real host, with the conformance scenarios; needs Rust 1.100
	@$(IN_RUST) cargo fmt --check
	@$(IN_RUST) cargo test -q --locked --no-run
	@$(MAKE) --no-print-directory -j 3 rust-tests rust-conformance rust-lint rust-manual

rust-tests:
	@$(IN_RUST) cargo test -q --locked -- --test-threads 4

rust-conformance:
	@$(RUST_CHECK) --mode standalone -- $(RUST_INTERPRETER)

rust-lint:
	@$(IN_RUST) cargo clippy -q --locked --all-targets -- -D warnings
	@$(BIN)/python -m pytest -q tests/rust/quick_checks.py

# Clippy also compiles the two whole programs, which tests/manual/start_checks.py runs.
rust-manual:
	@cd examples && MAKEFLAGS= cargo fmt --check -p manual
	@MAKEFLAGS= $(RUST_HOST) cargo test $(EXAMPLES_CARGO) --locked -p manual --lib -- --test-threads 4
	@MAKEFLAGS= cargo clippy $(EXAMPLES_CARGO) --locked -p manual --all-targets --no-deps -- -D warnings

docs-rust: ## build the API reference in build/api/rust
	@rm -rf rust/target/doc build/api/rust && mkdir -p build/api
	@$(IN_RUST) cargo rustdoc -q --locked $(RUST_FEATURES) -- -Dwarnings
	@cp -R rust/target/doc build/api/rust
	@echo '<!doctype html><title>Fusee for Rust</title><meta http-equiv="refresh" content="0; url=fusee/index.html">' > build/api/rust/index.html

test-rust-slow: $(DEV) ## test the Rust SDK's features, and its conformance in the other modes and on generated programs; also needs OpenSSL
	@$(IN_RUST) cargo test -q --locked $(RUST_FEATURES) --no-run
	@$(MAKE) --no-print-directory -j 3 rust-feature-tests rust-modes rust-checks

rust-feature-tests:
	@$(IN_RUST) cargo test -q --locked $(RUST_FEATURES) --test sdk -- --include-ignored http:: propagator:: traces:: frozen --test-threads 4

rust-modes:
	@$(RUST_CHECK) -- $(RUST_INTERPRETER)
	@$(RUST_CHECK) --seeds 0:20 -- $(RUST_INTERPRETER)

rust-checks: docs-rust
	@$(IN_RUST) cargo clippy -q --locked --all-targets $(RUST_FEATURES) -- -D warnings
	@$(BIN)/python -m pytest -q tests/rust/slow_checks.py tests/bench/rust_checks.py

test-manual-rust: $(DEV) ## check that the SDK's tests have the code of docs/languages/rust.md
	@$(BIN)/python -m pytest -q tests/rust/quick_checks.py -k manual

test-rust-libraries: $(DEV) ## test how the SDK stores the values of real libraries
	@$(call test_libraries,rust)

rust-example-checks: $(CLUSTER)
	@cd examples && MAKEFLAGS= cargo fmt --check -p shop -p worker -- --config-path ../rust/rustfmt.toml
	@MAKEFLAGS= cargo clippy $(EXAMPLES_CARGO) --locked --all-targets --no-deps -- -D warnings
	@FUSEE_COMMAND="$(CURDIR)/$(BIN)/fusee" MAKEFLAGS= cargo test $(EXAMPLES_CARGO)

rust-clean:
	rm -rf rust/target
