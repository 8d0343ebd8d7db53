"""The checks of the Rust SDK and its examples."""

from ci.commands.shell import PYTHON, SERIAL_PYTEST, WITH_HOST, in_order, in_parallel, inside, make

_EXAMPLES = "-q --manifest-path examples/Cargo.toml --target-dir rust/target"
_FEATURES = "--features native-tls,opentelemetry"


def _conformance(options: str = "") -> str:
    return f"{PYTHON} -m conformance check {options} -- rust/target/debug/examples/conformance"


QUICK = in_order(
    WITH_HOST,
    inside("rust", "cargo fmt --check", "cargo test -q --locked --no-run"),
    in_parallel(
        3,
        inside("rust", "cargo test -q --locked -- --test-threads 4"),
        _conformance("--mode standalone"),
        in_order(
            inside("rust", "cargo clippy -q --locked --all-targets -- -D warnings"),
            f"{SERIAL_PYTEST} tests/rust/quick_checks.py",
        ),
        in_order(
            inside("examples", "cargo fmt --check -p manual"),
            f"cargo test {_EXAMPLES} --locked -p manual --lib -- --test-threads 4",
            # Clippy also compiles the two whole programs, which tests/manual/start_checks.py runs.
            f"cargo clippy {_EXAMPLES} --locked -p manual --all-targets --no-deps -- -D warnings",
        ),
    ),
)
SLOW = in_order(
    WITH_HOST,
    inside("rust", f"cargo test -q --locked {_FEATURES} --no-run"),
    in_parallel(
        3,
        inside(
            "rust",
            f"cargo test -q --locked {_FEATURES} --test sdk --"
            " --include-ignored http:: propagator:: traces:: frozen --test-threads 4",
        ),
        in_order(_conformance(), _conformance("--seeds 0:20")),
        in_order(
            make("docs-rust"),
            inside("rust", f"cargo clippy -q --locked --all-targets {_FEATURES} -- -D warnings"),
            f"{SERIAL_PYTEST} tests/rust/slow_checks.py tests/bench/rust_checks.py",
        ),
    ),
)
MANUAL = f"{SERIAL_PYTEST} tests/rust/quick_checks.py -k manual"
EXAMPLES = in_order(
    WITH_HOST,
    inside("examples", "cargo fmt --check -p shop -p worker -- --config-path ../rust/rustfmt.toml"),
    f"cargo clippy {_EXAMPLES} --locked --all-targets --no-deps -- -D warnings",
    f"cargo test {_EXAMPLES}",
)
