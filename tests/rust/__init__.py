"""Checks of the Rust SDK that need more than `cargo test`."""
