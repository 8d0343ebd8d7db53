"""The tests of the Python package: which folders there are, and the commands that run them."""

from ci.commands.shell import (
    FAST_PYTEST,
    PYTEST,
    PYTHON,
    SERIAL_PYTEST,
    WORKERS,
    below,
    both,
    in_order,
    in_parallel,
    make,
)

PURE_TESTS = below(
    "tests",
    "base journal lint log programs record search testing values vr wire test_docs.py"
    " test_rules_have_bugs.py test_tidy.py",
)
"""These compute and never wait for a real clock, so they may share the cores with other work."""
ENGINE_TESTS = below(
    "tests",
    "across_workers admin agents api cli client embed encryption engine executor loop offline"
    " runtime sdk store worker",
)
ADDON_TESTS = below(
    "tests", "admin agents archive bench cli cluster integrations metrics offline telemetry web"
)
"""These parts build on the engine. Their quick tests are a stage, to keep `make test` short."""
COMPAT_TESTS = "tests/compat tests/agents/journals"

_QUICK = "not slow and not real"


def _ignoring(paths: str) -> str:
    return " ".join(f"--ignore {path}" for path in paths.split())


def _without(paths: str, others: str) -> str:
    return " ".join(path for path in paths.split() if path not in others.split())


def run_pure(marks: str) -> str:
    """Return the command for the tests with these marks in the pure folders."""
    return f"{FAST_PYTEST} -m '{marks}' {PURE_TESTS}"


def _run_engine(marks: str, folders: str = ENGINE_TESTS) -> str:
    return f"{FAST_PYTEST} -m '{marks}' {folders} {_ignoring(COMPAT_TESTS)}"


def _run_system(marks: str, left_out: str = "") -> str:
    """Return the command for the folders that no list has, except those of the simulator."""
    listed = f"{PURE_TESTS} {ENGINE_TESTS} tests/sim {COMPAT_TESTS}"
    return f"{PYTEST} -m '{marks}' {_ignoring(f'{listed} {_without(left_out, listed)}')}"


_CORE_TESTS = _without(ENGINE_TESTS, ADDON_TESTS)
QUICK = in_order(
    in_parallel(2, make("types"), run_pure(_QUICK)),
    both(_run_engine(_QUICK, _CORE_TESTS), _run_system(_QUICK, left_out=ADDON_TESTS)),
)
ADDONS = both(
    _run_engine(_QUICK, _without(ENGINE_TESTS, _CORE_TESTS)),
    f"{PYTEST} -m '{_QUICK}' {_without(ADDON_TESTS, ENGINE_TESTS)}",
)
_REAL = "real and not slow and not manual"
PROCESSES = both(_run_engine(_REAL), _run_system(_REAL))
SLOW_ENGINE = _run_engine("slow and not manual")
SLOW_SYSTEM = in_order(f".ci/collector {PYTHON}", _run_system("slow and not manual"))
MANUAL = in_parallel(2, make("docs"), f"{SERIAL_PYTEST} -m 'manual and {_QUICK}'")


def _embed(**files: str) -> str:
    """Return the paths of test files in tests/embed, given by folder and without "test_"."""
    return " ".join(
        f"tests/embed/{folder}/test_{name}.py"
        for folder, names in files.items()
        for name in names.split()
    )


_EVICTED = _embed(
    hooks="headers",
    runs="continue_as_new ends search_attributes starts",
    messages="queries signals undelivered_outcomes",
    replay="asyncio evicted_runs",
    streams="code_writes",
    steps="retries slots steps timeouts",
)
"""These cover most workflow features."""
EVICTION = f"{FAST_PYTEST} --evict {_EVICTED}"
EVICTION_ALL = f"{PYTEST} --evict -m '{_QUICK} and not style'"

_SERVED = _embed(
    hooks="interceptors",
    runs="delete ends lists reset starts",
    messages="completions queries updates",
    steps="heartbeats retries steps timeouts",
    children="children",
    control="cancel",
    replay="nondeterminism",
)
SERVER = f"{FAST_PYTEST} --server -m '{_QUICK}' {_SERVED}"

_AT_LEVEL = {
    1: _embed(
        messages="completions message_targets signal_handlers updates",
        control="cancel cleanup memo_and_status",
        children="children",
        runs="reset search_attributes",
        steps="heartbeats limits",
        replay="patches",
    ),
    3: _embed(hooks="answers", children="control", messages="updates_and_continuing", runs="retry"),
    4: _embed(control="cleanup", messages="finishing_runs"),
    5: _embed(replay="nondeterminism", steps="unusual_values"),
}
"""Level 1 differs most. Level 3 has today's values, but none of the later features."""
LEVELS = in_order(
    *(
        f"{FAST_PYTEST} --run-level {level} -m '{_QUICK}' tests/test_run_level_option.py {files}"
        for level, files in _AT_LEVEL.items()
    )
)
_PUBLIC_API = (
    below(
        "tests/embed",
        "children control group hooks messages misuse replay runs schedules steps streams",
    )
    + " tests/encryption tests/worker tests/test_run_level_option.py"
)
LEVELS_ALL = in_order(
    *(f"{PYTEST} --run-level {level} -m '{_QUICK}' {_PUBLIC_API}" for level in range(1, 7)),
    f"{PYTEST} --run-level 1 --server -m '{_QUICK}' {_SERVED}",
)

# The tests of the store and of the log's writer create no event loop.
LOOP_ENGINE_TESTS = below(
    "tests", "client embed engine executor runtime telemetry test_loop_option.py"
)
LOOP_SYSTEM_TESTS = below("tests", "admin cli compat io node offline")
_GROUP_TESTS = below(
    "tests",
    "node cli/cluster/test_real_processes.py embed/group/test_replicas.py test_loop_option.py",
)
LOOPS_ENGINE = in_order(
    f"{PYTEST} -m 'not slow' --loop uvloop {LOOP_ENGINE_TESTS}",
    f"{PYTEST} -m 'not slow' --loop asyncio {_GROUP_TESTS}",
)
LOOPS_SYSTEM = f"{PYTEST} -m 'not slow' --loop uvloop {LOOP_SYSTEM_TESTS} --ignore tests/io/wal"

TRACED = (
    f"{PYTHON} -m coverage run --data-file=build/coverage --source=fusee"
    f" -m pytest -q -m '{_QUICK}' "
    + below(
        "tests", "loop/test_loop_asyncgens loop/test_loop_asyncio testing/test_simulator", ".py"
    )
    + f" {_embed(replay='async_generators', runs='ends', steps='steps')}"
)

DJANGOS = in_order(
    f".ci/djangos {PYTHON} wagtail {WORKERS} tests/integrations/wagtail_checks.py",
    f".ci/djangos {PYTHON} django-5 {WORKERS} "
    + below("tests/integrations", "test_django_steps.py test_django_tasks.py"),
)
ANSIBLE = in_order(
    make("tools-ansible"),
    ".venv-ansible/bin/python -m pytest -q -n 2 --dist loadfile --no-loadscope-reorder"
    " -p tests.support.durations ansible/tests",
)
FUZZ_HOST = in_order(
    f"{PYTHON} -m tests.protocol.fuzz seeds $ARGS", f"{PYTHON} -m tests.protocol.fuzz sweep"
)
