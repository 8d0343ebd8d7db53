"""Combine shell commands, and name the programs that several of them use."""

import shlex

PYTHON = ".venv/bin/python"
FAST_PYTHON = ".ci/fast-python"
WORKERS = "-q -n ${JOBS:-3} --dist worksteal"
"""Three workers keep two cores busy, because many tests wait for a process or a disk."""
PYTEST = f"{PYTHON} -m pytest {WORKERS}"
FAST_PYTEST = f"{FAST_PYTHON} -m pytest {WORKERS}"
SERIAL_PYTEST = f"{PYTHON} -m pytest -q"
WITH_HOST = 'export FUSEE_COMMAND="$PWD/.venv/bin/fusee"'
"""Makes the tests of an SDK start the host of this tree."""


def in_order(*commands: str) -> str:
    """Return a command that runs these in order, and stops at the first failure."""
    return " &&\n".join(commands)


def both(first: str, second: str) -> str:
    """Return a command that runs the second also if the first fails, and fails if either does."""
    return f"({first}; code=$?\n{second} && exit $code)"


def in_parallel(jobs: int, *commands: str) -> str:
    """Return a command that runs `jobs` of these at a time, and fails if any does."""
    # The shell's own `&` would make the commands ignore Ctrl-C.
    quoted = " \\\n".join(map(shlex.quote, commands))
    return f"printf '%s\\0' {quoted} | xargs -0 -n 1 -P {jobs} bash -c"


def inside(folder: str, *commands: str) -> str:
    """Return a command that runs these in order in a folder."""
    return f"(cd {folder} && {in_order(*commands)})"


def make(*targets: str) -> str:
    """Return a command that makes these targets."""
    return f"make --silent {' '.join(targets)}"


def below(folder: str, names: str, suffix: str = "") -> str:
    """Return the paths of the names in a folder, separated by spaces."""
    return " ".join(f"{folder}/{name}{suffix}" for name in names.split())
