# The targets of the Rust SDK. The root Makefile includes this file, so run make in the root.

demo-rust: $(CLUSTER) rust-examples ## kill an axum shop and its host under load, alone and in a group; needs Rust 1.100 or later
	@$(BIN)/python -m cluster.local.shop_demo rust $(ARGS)

# The examples use the SDK's target folder.
rust-examples:
	@command -v cargo > /dev/null || { echo "the examples in Rust need Rust 1.100 or later"; exit 1; }
	@echo "building the examples in Rust"
	@cargo build -q --manifest-path examples/Cargo.toml --target-dir rust/target

# Cargo warns of a job server that make does not pass on.
docs-rust: # build the API reference in build/api/rust
	@rm -rf rust/target/doc build/api/rust && mkdir -p build/api
	@cd rust && MAKEFLAGS= cargo rustdoc -q --locked --features native-tls,opentelemetry -- -Dwarnings
	@cp -R rust/target/doc build/api/rust
	@echo '<!doctype html><title>Fusee for Rust</title><meta http-equiv="refresh" content="0; url=fusee/index.html">' > build/api/rust/index.html
