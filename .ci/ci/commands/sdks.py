"""The checks that concern several SDKs, or compare one with the last release."""

from ci.commands import go, java, rust, typescript
from ci.commands.shell import PYTHON, SERIAL_PYTEST, in_order, in_parallel, make

_API_TOOLS = {
    "go": ("APIDIFF", "build/apidiff-v0.0.0-20261211212107-2c960c75c82f/apidiff"),
    "java": ("JAPICMP", "build/japicmp/japicmp-1.1.0.jar"),
    # Each version of this tool reads the documentation that only a few versions of Rust write.
    "rust": ("SEMVER_CHECKS", "build/semver-checks-0.51.0/bin/cargo-semver-checks"),
}
"""The variable from which a check reads the path of its tool, and that path."""


def compare_api(language: str) -> str:
    """Return the command that compares the API of a language with the released one."""
    check = f"{PYTHON} -m pytest -vv --tb=short tests/compat/api/{language}_checks.py"
    if language == "python":
        return check
    if language == "typescript":
        return in_order(typescript.install("typescript", typescript.SHOP), check)
    variable, tool = _API_TOOLS[language]
    return in_order(make(tool), f'{variable}="$PWD/{tool}" {check}')


def check_libraries(sdk: str) -> str:
    """Return the command that tests how an SDK stores the values of real libraries."""
    return f".ci/postgresql {PYTHON} -q 'tests/integrations/sdk_checks.py::test_libraries[{sdk}]'"


RELEASED = in_order(
    typescript.install("typescript"), f"{SERIAL_PYTEST} -n 2 tests/compat/sdk_checks.py"
)
EXAMPLES = in_order(
    make("tools-cluster"),
    in_parallel(2, java.EXAMPLES, rust.EXAMPLES),
    make("--assume-old java-examples demo-languages"),
    typescript.lint("examples/five_languages/typescript"),
    go.LINT_FIVE_LANGUAGES,
)
DEMOS = in_order(
    make("demo-java demo-rust"),
    f"{SERIAL_PYTEST} tests/cluster/java_demo_checks.py tests/cluster/rust_demo_checks.py",
)
