"""The checks of the Go SDK, and of the other Go code."""

from ci import ROOT
from ci.commands.shell import SERIAL_PYTEST, WITH_HOST, in_order, in_parallel, inside, make

_STATICCHECK = "build/staticcheck-v0.8.2/staticcheck"
_GOTESTSUM = "build/gotestsum-v1.13.0/gotestsum"
_EXAMPLES = ("examples/go_shop", "examples/five_languages/go", "examples/manual/go")
_MODULES = (
    "go",
    *sorted(f"go/{path.parent.name}" for path in ROOT.glob("go/*/go.mod")),
    *_EXAMPLES,
)
_LARGE = ("go/libraries", "go/fuseeproto")
"""These have large dependencies, as go/bench/rivals has. The stage `go-libraries` tests them."""
_SLOW_TESTS = "'^Example|TestGeneratedPrograms|TestTheSuiteCatchesPlantedBugs'"
"""Examples cannot run in parallel, and each starts a host."""


def _modules(*left_out: str) -> list[str]:
    return [module for module in _MODULES if module not in left_out]


def _test(folder: str, options: str = "") -> str:
    """Return a command that runs `go test` through gotestsum, which reports each test's time."""
    # Go's cache of results does not know the host's code, hence -count=1. `VET` runs vet.
    report = f"$OLDPWD/build/junit/{folder.replace('/', '-')}.xml"
    return inside(
        folder,
        f'"$OLDPWD/{_GOTESTSUM}" --format standard-quiet --hide-summary skipped'
        f' --junitfile "{report}" -- -count=1 -vet=off {options}',
    )


def _staticcheck(folder: str, packages: str) -> str:
    return inside(folder, f'"$OLDPWD/{_STATICCHECK}" {packages}')


def _gofmt(*folders: str) -> str:
    return f"! gofmt -l {' '.join(folders)} | sed 's/$/ needs gofmt/' | grep ."


VET = in_order(
    _gofmt("go", *_EXAMPLES),
    *(f"go -C {module} vet ./..." for module in _modules(*_LARGE, "go/fuseevet")),
)
# The linters compute while the tests mostly wait for their hosts.
QUICK = in_order(
    WITH_HOST,
    make(_GOTESTSUM),
    in_parallel(
        2,
        VET,
        in_order(
            *(
                _test(module, f"-race -skip {_SLOW_TESTS} ./...")
                for module in _modules(*_LARGE, "go/bench", "go/fuseevet")
            )
        ),
    ),
)
SLOW = in_order(
    WITH_HOST,
    make(_STATICCHECK, _GOTESTSUM),
    in_parallel(
        2,
        in_order(
            "go -C go/fuseevet vet ./...",
            *(_staticcheck(module, "./...") for module in _modules("go/libraries")),
        ),
        in_order(
            _test("go", "-race -run '^Example' . ./fuseetest"),
            _test("go/internal/conformance"),
            f"{SERIAL_PYTEST} tests/cluster/go_demo_checks.py tests/bench/go_checks.py",
            _test("go/fuseevet"),  # It starts no goroutine, so it needs no race detector.
        ),
        make("docs-go"),
    ),
)
MANUAL = in_order(
    WITH_HOST,
    make(_GOTESTSUM),
    _test("go", "-run TestTheGuidesCode ."),
    _test("go/fuseevet", "-run TestTheGuidesCode"),
)
LINT_FIVE_LANGUAGES = inside("examples/five_languages/go", "! gofmt -d . | grep .", "go vet")

_CHECKER = "cluster/linearizable/checker"
LINEARIZABILITY_CHECKER = in_order(
    make(_STATICCHECK),
    _gofmt(_CHECKER),
    _staticcheck(_CHECKER, "."),
    inside(_CHECKER, "go vet .", "go test ."),
)
