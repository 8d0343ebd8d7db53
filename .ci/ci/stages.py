"""The stages of CI. Each one needs only `SETUP` before it."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Sequence


class Stage(NamedTuple):
    """One check, which has the machine to itself while it runs."""

    name: str
    minutes: float
    """Its usual time in a clean clone on two cores. The summary of a run shows both times."""
    command: str
    paths: str = ""
    """The files and folders whose changes it is most likely to find a fault in."""

    def covers(self, changed: Sequence[str]) -> bool:
        """Return whether one of the changed paths is, or is below, one of `paths`."""
        prefixes = tuple(f"{path}/" for path in self.paths.split())
        return any(f"{path}/".startswith(prefixes) for path in changed)


SHARE_MINUTES = 4.0
"""The time that one run fills with rotating stages. The one that is due may take longer."""

STAGE_MINUTES_MAX = 7.0
"""The most that a rotating stage may take."""

SETUP = Stage("setup", 1.5, ".ci/setup")

_ONE_KILL = "CONFORMANCE_ONE_KILL=1"
"""Each SDK's slow stage checks all kill points of the conformance suite."""

ALWAYS = (
    Stage("test", 7.0, "make test"),
    Stage("addons", 4.0, "make test-addons"),
    Stage("compat", 2.9, "make test-compat-quick"),
    Stage("fixed-seeds", 2.7, "make sim-quick"),
    Stage("typescript", 4.0, f"make test-typescript {_ONE_KILL}"),
    Stage("go", 1.9, f"make test-go {_ONE_KILL}"),
    Stage("java", 2.3, f"make test-java {_ONE_KILL}"),
    Stage("rust", 2.3, f"make test-rust {_ONE_KILL}"),
    Stage("processes", 6.9, "make test-real"),
    Stage("demo", 0.2, "make demo"),
)

_REPLAY = "fusee/engine fusee/journal fusee/loop fusee/sdk tests/embed"
_INTERPRETER = "fusee/loop fusee/record tests/loop tests/record .ci/other-pythons"
_LOOPS = f"{_INTERPRETER} fusee/io fusee/runtime"
_SET_UP_LOOPS = "make test-pythons VERSIONS=3.14 SET_UP_ONLY=1"
_DURABILITY = "fusee/io fusee/log fusee/node fusee/store fusee/vr"
_SIMULATED = f"sim tests/sim fusee/engine fusee/server fusee/testing fusee/worker {_DURABILITY}"
_SPRING_PAGE = "docs/integrate/spring-boot.md"
_HOSTED = "bench/engines conformance fusee/host protocol"

ROTATING = (
    Stage("scenarios", 2.0, "make test-sim", _SIMULATED),
    Stage("more-seeds", 2.7, "make sim-quick SEEDS=1002:1004", _SIMULATED),
    Stage("older-releases", 2.5, "make test-compat-slow", f"tests/compat fusee/wire {_DURABILITY}"),
    Stage("manual", 0.8, "make docs", "docs mkdocs.yml"),
    Stage("actionlint", 0.3, ".ci/actionlint", ".github .ci/actionlint"),
    Stage("slow-engine", 6.4, "make test-slow-engine", f"{_REPLAY} fusee/store tests/engine"),
    Stage("eviction", 0.4, "make test-evict", _REPLAY),
    Stage("server", 0.5, "make test-server", "fusee/client fusee/server fusee/worker tests/embed"),
    Stage("levels", 0.6, "make test-levels", f"{_REPLAY} fusee/base/format_levels.py"),
    Stage("bugs", 3.7, "make test-bugs", _SIMULATED),
    Stage(
        "postgresql",
        4.0,
        "make test-postgresql",
        "fusee/integrations tests/integrations .ci/postgresql .ci/pgbouncer",
    ),
    Stage("s3", 0.6, "make test-s3", "fusee/archive tests/archive .ci/s3"),
    Stage(
        "alerts",
        1.2,
        ".ci/alerts",
        "fusee/admin cluster/grafana cluster/prometheus tests/metrics .ci/alerts",
    ),
    Stage(
        "demos",
        2.0,
        "make demo-cluster demo-server demo-agent demo-typescript demo-go",
        "cluster/local examples go typescript fusee/host fusee/node fusee/server fusee/worker",
    ),
    Stage(
        "node-frameworks",
        1.4,
        "make test-typescript-frameworks",
        "typescript/src typescript/tools/frameworks docs/typescript-tools.md",
    ),
    Stage("typescript-slow", 4.0, "make test-typescript-slow", f"typescript {_HOSTED}"),
    Stage("go-slow", 4.0, "make test-go-slow", f"go examples/go_shop examples/manual/go {_HOSTED}"),
    Stage("simulator", 4.2, "make test-sim-slow", _SIMULATED),
    Stage(
        "slow-system",
        6.5,
        "make test-slow-system",
        f"{_DURABILITY} fusee/host fusee/web bench examples tests/cluster tests/real tests/support",
    ),
    Stage("python-3.11", 0.5, "make test-pythons test-traced VERSIONS=3.11", _INTERPRETER),
    Stage("python-3.12", 4.0, "make test-pythons VERSIONS=3.12", _INTERPRETER),
    Stage("java-slow", 5.0, "make test-java-slow", f"java {_HOSTED}"),
    Stage("java-spring", 1.5, "make test-java-spring", f"java fusee/host {_SPRING_PAGE}"),
    Stage("rust-slow", 6.0, "make test-rust-slow", f"rust tests/rust {_HOSTED}"),
    Stage("typescript-libraries", 1.0, "make test-typescript-libraries", "typescript/libraries"),
    Stage("go-libraries", 2.0, "make test-go-libraries", "go/libraries go/fuseeproto"),
    Stage("java-libraries", 1.5, "make test-java-libraries", "java/libraries"),
    Stage("rust-libraries", 3.0, "make test-rust-libraries", "rust/libraries"),
    Stage("start", 4.0, "make test-start", "docs/start tests/manual"),
    Stage("sdk-examples", 4.0, "make test-sdk-examples", "examples java rust"),
    Stage("sdk-demos", 5.0, "make test-sdk-demos", "cluster/local examples fusee/host java rust"),
    Stage("released-sdks", 5.0, "make test-released-sdks", "conformance fusee/host protocol"),
    Stage("fresh-seeds", 2.6, "make sim-fresh", _SIMULATED),
    Stage("python-3.13", 4.0, "make test-pythons VERSIONS=3.13", _INTERPRETER),
    Stage("group-seeds", 5.0, "make sim-fixed-groups", _SIMULATED),
    Stage(
        "helm",
        1.0,
        "make test-helm",
        "cluster/helm cluster/prometheus cluster/grafana tests/helm docs/kubernetes.md .ci/helm",
    ),
    Stage("ansible", 3.7, "make test-ansible", "ansible"),
    Stage(
        "bundle",
        6.5,
        "if command -v micromamba && command -v cargo; then make test-bundle;"
        " else .ci/missing 'it needs micromamba and Cargo'; fi",
        "bundle tests/bundle typescript/package.json typescript/src/host/command.ts"
        " go/internal/host docs/go.md docs/java.md docs/rust.md java/pom.xml rust/Cargo.toml"
        f" java/spring-boot-starter {_SPRING_PAGE}",
    ),
    Stage("python-3.14", 2.5, "make test-pythons VERSIONS=3.14", _INTERPRETER),
    Stage("loops-engine", 4.5, f"{_SET_UP_LOOPS} && make test-loops-engine", _LOOPS),
    Stage("loops-system", 5.5, f"{_SET_UP_LOOPS} && make test-loops-system", _LOOPS),
    Stage("floors", 5.4, "make test-core-floors", "pyproject.toml .ci/floors"),
    Stage("agent-floors", 2.9, "make test-agent-floors", "pyproject.toml .ci/agent-floors"),
    Stage("feature-seeds", 4.7, "make sim-fixed-features", f"{_REPLAY} fusee/integrations sim"),
    Stage("python-3.15", 4.2, "make test-pythons VERSIONS=3.15", _INTERPRETER),
    Stage(
        "tla",
        4.0,
        "if command -v java; then make tla; else .ci/missing 'there is no Java'; fi",
        "tla fusee/log fusee/vr",
    ),
)

ON_REQUEST = (
    Stage("release", 10.0, "make release"),
    Stage("rename", 18.0, "make test-rename"),
    Stage("kubernetes", 20.0, ".ci/kubernetes"),
    Stage("linearizable", 6.0, ".ci/linearizable"),
    Stage("newest-agents", 1.5, "make test-newest-agents"),
)
"""Only `all` or their names run these. They take too long to rotate or need root, and a new
release of another project can fail the last."""
