"""The stages of CI, in the order of their priority. Each one needs only `SETUP` before it."""

from __future__ import annotations

from ci.commands import go, java, packages, python, rust, sdks, simulator, typescript
from ci.commands.python import ADDON_TESTS, COMPAT_TESTS, ENGINE_TESTS, PURE_TESTS
from ci.commands.shell import PYTEST, PYTHON, SERIAL_PYTEST, WORKERS, below, in_order
from ci.stage import Stage

_PAGES = "*.md docs"
_BOTH_SIDES = "bench cluster examples go java protocol rust typescript"
_REPLAY = below("fusee", "base engine journal loop sdk") + " tests/embed"
_DURABILITY = below("fusee", "io log node store vr wire")
_SIMULATED = f"sim tests/sim {_DURABILITY} " + below(
    "fusee", "api archive client engine journal replay runtime server testing worker"
)
_SIMULATOR = "fusee sim"
_INTERPRETER = "fusee/loop fusee/values fusee/sdk tests/loop tests/values"
_LOOPS = f"{_INTERPRETER} fusee/embed fusee/executor fusee/io fusee/runtime"
_HOSTED = "conformance fusee/host fusee/step_worker fusee/web/api protocol"
_PUBLIC = "tests/support/release.py tests/compat/targets.mk .ci/ci/commands/sdks.py"
_MAVEN = "java .ci/maven-examples .ci/ci/commands/java.py examples/pom.xml examples/*/pom.xml"
_CARGO = "rust .ci/ci/commands/rust.py examples/Cargo.* examples/rust_shop examples/*/rust"
_TYPESCRIPT_PAGES = "docs/languages/typescript*.md docs/reference/ai-sdk.md"
_SDK_PAGES = (
    f"docs/languages/go.md docs/languages/java.md docs/languages/rust.md {_TYPESCRIPT_PAGES}"
)
_SPRING_PAGE = "docs/integrate/spring-boot.md"
_OWN_STAGES = "!tests/compat !tests/sim !tests/*_checks.py"
"""The tests that only stages of their own run."""

_GO, _JAVA, _ALL_SDKS = "go cc", "java maven", "node go cc java maven rust"
_BROWSER = "chromium nginx"
_POSTGRESQL = "postgresql .venv-conda-postgresql/* .venv-pgbouncer"
_ONE_KILL = "export CONFORMANCE_ONE_KILL=1"
"""Each SDK's slow stage checks all kill points of the conformance suite."""
_SDK_TOOLS = {"typescript": "node", "go": _GO, "java": _JAVA, "rust": "rust cc"}


def _api(sdk: str, minutes: float, reads: str = "") -> Stage:
    paths = f"{sdk} {_PUBLIC} tests/compat/api"
    return Stage(f"api-{sdk}", minutes, sdks.compare_api(sdk), paths, reads, _SDK_TOOLS[sdk])


def _libraries(sdk: str, minutes: float) -> Stage:
    return Stage(
        f"{sdk}-libraries",
        minutes,
        sdks.check_libraries(sdk),
        f"{sdk} tests/integrations/sdk_checks.py",
        "fusee bench .ci/postgresql .ci/pgbouncer",
        f"{_SDK_TOOLS[sdk]} {_POSTGRESQL}",
    )


def _loops(part: str, minutes: float, command: str) -> Stage:
    tests = f"{ENGINE_TESTS} {python.LOOP_ENGINE_TESTS} {python.LOOP_SYSTEM_TESTS}"
    return Stage(
        f"loops-{part}", minutes, command, _LOOPS, f"{tests} {_PAGES} cluster/deploy/prometheus"
    )


SETUP = Stage("setup", 1.3, ".ci/setup", "")

ALWAYS = (
    # Its linters read all Python code, and its tests compare the SDKs with the engine's lists.
    Stage(
        "test",
        8.0,
        "make test",
        "*.py fusee tests protocol Makefile pyproject.toml .gitignore LICENSE-* .ci/ci",
        "*",
    ),
    Stage("demo", 0.2, "make demo", "fusee examples/checkout"),
)

_REAL_PROCESSES = (
    Stage(
        "processes",
        6.0,
        python.PROCESSES,
        f"fusee tests {_OWN_STAGES} bench cluster/crashtest cluster/local conformance examples"
        " Makefile .ci/ci .ci/run .ci/setup .ci/missing .ci/chromium .ci/nginx"
        " .ci/*-python !examples/*_shop !examples/manual",
        f"{_PAGES} {_BOTH_SIDES} .ci .github .gitignore",
        f"cc curl node strace {_BROWSER}",
    ),
)

_COMPATIBILITY = (
    Stage("compat", 4.0, f"{PYTEST} {COMPAT_TESTS}", f"fusee {COMPAT_TESTS}"),
    Stage(
        "api-python",
        0.5,
        sdks.compare_api("python"),
        f"fusee {_PUBLIC} tests/compat/api",
        "docs/api",
    ),
    _api("typescript", 0.5, "examples/typescript_shop"),
    _api("go", 0.5),
    _api("java", 1.0),
    _api("rust", 6.0),
    Stage(
        "released-sdks",
        5.0,
        sdks.RELEASED,
        f"{_HOSTED} tests/compat/sdk_checks.py",
        "typescript/package*.json",
        _ALL_SDKS,
    ),
)

_PARTS = (
    Stage(
        "addons",
        4.4,
        python.ADDONS,
        f"fusee {ADDON_TESTS} tests/support tests/conftest.py bench cluster/*.py"
        " cluster/deploy/grafana cluster/deploy/prometheus",
        f"{_PAGES} {_BOTH_SIDES}",
        "cc",
    ),
    Stage("fixed-seeds", 2.7, simulator.campaigns("all --seeds 1000:1002"), _SIMULATOR),
    Stage(
        "typescript",
        5.5,
        in_order(_ONE_KILL, typescript.QUICK),
        "typescript .ci/ci/commands/typescript.py examples/typescript_shop"
        f" examples/manual/typescript {_HOSTED}",
        _TYPESCRIPT_PAGES,
        "node",
    ),
    Stage(
        "go",
        3.5,
        in_order(_ONE_KILL, go.QUICK),
        f"go .ci/ci/commands/go.py examples/go_shop examples/*/go {_HOSTED}",
        "docs/languages/go.md",
        _GO,
    ),
    Stage(
        "java",
        3.5,
        in_order(_ONE_KILL, java.QUICK),
        f"{_MAVEN} examples/manual/java {_HOSTED}",
        "docs/languages/java.md",
        _JAVA,
    ),
    Stage(
        "rust",
        2.3,
        in_order(_ONE_KILL, rust.QUICK),
        f"{_CARGO} tests/rust {_HOSTED}",
        "docs/languages/rust.md",
        "rust cc",
    ),
)

_MANUAL = (
    Stage(
        "manual",
        1.0,
        python.MANUAL,
        f"{_PAGES} mkdocs.yml examples/manual fusee/embed fusee/sdk fusee/testing bench/results",
        "*",
        ".venv-docs",
    ),
    Stage(
        "manual-python",
        2.5,
        f"{PYTEST} -m 'manual and (slow or real)'",
        "fusee examples/manual/python README.md docs/*.md !docs/internals/*.md !docs/start/*.md"
        f" !{_SPRING_PAGE} {' '.join(f'!{page}' for page in _SDK_PAGES.split())} "
        + below("tests", "examples integrations manual testing web support"),
        "*",
        f"curl {_BROWSER}",
    ),
    Stage(
        "manual-typescript",
        1.5,
        typescript.MANUAL,
        _TYPESCRIPT_PAGES,
        "fusee typescript examples/manual/typescript docs/start/quickstart.md",
        "node",
    ),
    Stage("manual-go", 0.7, go.MANUAL, "docs/languages/go.md", "fusee go", _GO),
    Stage("manual-java", 0.7, java.MANUAL, "docs/languages/java.md", "fusee java", _JAVA),
    Stage("manual-rust", 0.1, rust.MANUAL, "docs/languages/rust.md", "rust tests/rust"),
    Stage(
        "start",
        4.0,
        f"{SERIAL_PYTEST} -n 2 tests/manual/start_checks.py",
        "docs/start/*.md tests/manual examples/manual",
        f"fusee {_BOTH_SIDES} README.md bundle",
        _ALL_SDKS,
    ),
)

_ENGINE = (
    Stage("eviction", 0.4, python.EVICTION, _REPLAY),
    Stage("server", 0.5, python.SERVER, "fusee/client fusee/server fusee/worker tests/embed"),
    Stage("levels", 0.6, python.LEVELS, _REPLAY, "tests/test_run_level_option.py"),
    Stage("scenarios", 2.0, simulator.SCENARIOS, _SIMULATED),
    Stage("bugs", 3.7, simulator.BUGS, _SIMULATOR, "tests/sim"),
    Stage(
        "slow-engine",
        6.4,
        python.SLOW_ENGINE,
        f"{_REPLAY} {ENGINE_TESTS} "
        + below("fusee", "cli embed executor replay runtime server step_worker store worker"),
    ),
    Stage(
        "slow-system",
        6.5,
        python.SLOW_SYSTEM,
        f"{_DURABILITY} fusee/archive fusee/cli fusee/host fusee/web bench cluster/crashtest"
        f" cluster/local conformance examples/*.py .ci/collector tests {_OWN_STAGES} "
        + " ".join(f"!{folder}" for folder in ENGINE_TESTS.split()),
        f"{_PAGES} {_BOTH_SIDES}",
        f"cc node strace {_BROWSER} .venv-collector",
    ),
    Stage(
        "simulator",
        4.2,
        simulator.SLOW,
        f"{_SIMULATED} fusee/lint fusee/record fusee/values fusee/search {PURE_TESTS}",
        f"{_PAGES} examples tla tests/test_*.py",
        "java",
    ),
    Stage("fresh-seeds", 2.6, simulator.FRESH_SEEDS, _SIMULATED, is_repeatable=False),
    Stage("more-seeds", 2.7, simulator.campaigns("all --seeds 1002:1004"), _SIMULATED),
    Stage("group-seeds", 5.0, simulator.GROUP_SEEDS, _SIMULATED),
    Stage("feature-seeds", 4.7, simulator.FEATURE_SEEDS, f"{_REPLAY} fusee/integrations sim"),
    Stage("tla", 4.0, simulator.TLA, "tla fusee/log fusee/vr", tools="java"),
)

_INTEGRATIONS = (
    Stage(
        "postgresql",
        4.0,
        f".ci/postgresql {PYTHON} {WORKERS} tests/integrations",
        "fusee/integrations tests/integrations .ci/postgresql .ci/pgbouncer",
        "bench docs/reference/database.md examples/ledger",
        _POSTGRESQL,
    ),
    Stage(
        "manual-recipes",
        1.5,
        f".ci/recipes {PYTHON} {WORKERS}",
        "docs/integrate/recipes.md tests/manual/recipes .ci/recipes",
        "*",
        "micromamba .venv-conda-redis .venv-conda-minio",
    ),
    Stage(
        "ai-chat",
        1.0,
        typescript.AI_CHAT,
        "examples/ai_chat typescript/src tests/examples/ai_chat_checks.py",
        _HOSTED,
        "node chromium",
    ),
    Stage(
        "djangos",
        2.0,
        python.DJANGOS,
        "fusee/integrations/django .ci/djangos "
        + below("tests/integrations", "*django*.py tasks_project wagtail_checks.py"),
        "fusee bench .ci/postgresql .ci/pgbouncer",
        f"{_POSTGRESQL} .venv-wagtail .venv-django-5",
    ),
    Stage(
        "s3",
        0.6,
        f".ci/s3 {PYTHON}",
        "fusee/archive tests/archive .ci/s3",
        tools="s3 .venv-conda-minio .venv-moto",
    ),
    Stage(
        "alerts",
        1.2,
        ".ci/alerts",
        "fusee/admin cluster/deploy/grafana cluster/deploy/prometheus tests/metrics .ci/alerts",
        "tests/admin/scrapes.py",
        "prometheus .venv/prometheus",
    ),
    Stage(
        "helm",
        1.0,
        ".ci/helm",
        "cluster/deploy/helm cluster/deploy/prometheus cluster/deploy/grafana tests/helm .ci/helm"
        " docs/run/kubernetes.md",
        "docs/reference/metrics.md",
        "helm .venv-conda-helm-*",
    ),
    Stage(
        "ansible",
        3.7,
        python.ANSIBLE,
        "ansible cluster/deploy/compose cluster/deploy/kubernetes examples/shop",
        "fusee docs/reference/metrics.md README.md ansible/*.md bundle/description.py",
        ".venv-ansible",
    ),
    Stage(
        "actionlint",
        0.3,
        ".ci/actionlint",
        ".github .ci/actionlint",
        tools="actionlint .venv-conda-actionlint",
    ),
    Stage(
        "demos",
        2.0,
        "make demo-cluster demo-server demo-agent demo-typescript demo-go",
        "cluster/local go typescript fusee/host fusee/node fusee/server fusee/worker "
        + below("examples", "agent checkout go_shop shop typescript_shop"),
        tools="node go",
    ),
    Stage(
        "fleets",
        2.0,
        in_order("make demo-fleets", f"{SERIAL_PYTEST} tests/cluster/fleets_demo_checks.py"),
        "cluster/local tests/cluster/fleets_demo_checks.py examples/typescript_shop "
        + below("fusee", "cli/fleet.py executor server step_worker worker"),
        "fusee typescript examples/checkout",
        "node",
    ),
)

_SDKS = (
    Stage(
        "typescript-slow",
        4.0,
        typescript.SLOW,
        f"typescript tests/*/typescript_*checks.py {_HOSTED}",
        f"{_TYPESCRIPT_PAGES} examples/typescript_shop examples/manual/typescript",
        "node",
    ),
    Stage(
        "node-frameworks",
        1.4,
        typescript.FRAMEWORKS,
        "typescript docs/languages/typescript-tools.md",
        f"fusee {_TYPESCRIPT_PAGES} examples/manual/typescript",
        "node",
    ),
    Stage(
        "go-slow",
        4.0,
        go.SLOW,
        f"go .ci/ci/commands/go.py examples/go_shop examples/*/go"
        f" tests/*/go_*checks.py bench/engines {_HOSTED}",
        "docs/languages/go.md",
        _GO,
    ),
    Stage(
        "java-slow",
        5.0,
        java.SLOW,
        f"java tests/bench/java_checks.py bench/engines {_HOSTED}",
        f"{_MAVEN} docs/languages/java.md",
        _JAVA,
    ),
    Stage(
        "java-spring",
        1.5,
        java.SPRING,
        f"java fusee/host {_SPRING_PAGE}",
        _MAVEN,
        _JAVA,
    ),
    Stage(
        "rust-slow",
        6.0,
        rust.SLOW,
        f"rust tests/rust tests/bench/rust_checks.py bench/engines {_HOSTED}",
        tools="rust cc",
    ),
    _libraries("typescript", 1.0),
    _libraries("go", 2.0),
    _libraries("java", 1.5),
    _libraries("rust", 3.0),
    Stage(
        "sdk-examples",
        4.0,
        sdks.EXAMPLES,
        f"{_MAVEN} {_CARGO} examples/five_languages examples/java_shop",
        "go typescript",
        _ALL_SDKS,
    ),
    Stage(
        "sdk-demos",
        5.0,
        sdks.DEMOS,
        f"{_MAVEN} {_CARGO} examples/java_shop cluster/local fusee/host"
        " tests/cluster/java_demo_checks.py tests/cluster/rust_demo_checks.py",
        "examples/five_languages",
        f"{_JAVA} rust cc",
    ),
)

_PLATFORMS = (
    Stage("traced", 0.5, python.TRACED, _INTERPRETER, "tests/embed tests/testing"),
    _loops("engine", 4.5, python.LOOPS_ENGINE),
    _loops("system", 5.5, python.LOOPS_SYSTEM),
    Stage(
        "floors",
        5.4,
        f".ci/floors {PYTHON} {WORKERS}",
        "pyproject.toml .ci/floors fusee/store",
        f"tests {_PAGES} cluster/deploy/prometheus examples",
        "cc micromamba .venv-floors .venv-conda-sqlite-*",
    ),
    Stage(
        "agent-floors",
        2.9,
        f".ci/agent-floors {PYTHON} {WORKERS}",
        "pyproject.toml .ci/agent-floors fusee/integrations tests/agents",
        tools=".venv-agent-floors",
    ),
    Stage(
        "newest-agents",
        1.5,
        f".ci/newest-agents {PYTHON} {WORKERS}",
        ".ci/newest-agents fusee/integrations/frameworks.py",
        "tests/agents",
        is_repeatable=False,
    ),
    Stage(
        "chat-model",
        3.0,
        typescript.CHAT_MODEL,
        "tests/chat_model .ci/chat-model",
        "fusee typescript",
        "node micromamba .venv-chat-model .venv-conda-llama-*",
        is_repeatable=False,
    ),
    Stage(
        "bundle",
        9.0,
        packages.BUNDLE,
        "bundle tests/bundle typescript/package.json typescript/src/host/command.ts"
        f" go/internal/host java/pom.xml rust/Cargo.toml {java.STARTER}"
        " java/src/main/java/fusee/Bundle.java",
        f"fusee {_BOTH_SIDES} {_PAGES}",
        f"{_ALL_SDKS} micromamba openssl",
    ),
    Stage(
        "bundle-arm",
        7.0,
        packages.BUNDLE_ARM,
        "bundle tests/bundle",
        f"fusee {_BOTH_SIDES} {_PAGES}",
        f"{_ALL_SDKS} micromamba openssl",
    ),
    Stage(
        "linearizable",
        6.0,
        in_order(go.LINEARIZABILITY_CHECKER, ".ci/linearizable"),
        "cluster/lab cluster/linearizable .ci/linearizable",
        tools="go root",
    ),
    Stage(
        "release",
        17.0,
        "make release",
        "bundle/release.py tests/bundle/release_checks.py",
        "*",
        f"{_ALL_SDKS} micromamba openssl .venv-docs .venv-ansible",
    ),
    Stage(
        "rename",
        25.0,
        f"{SERIAL_PYTEST} tests/bundle/rename_checks.py",
        "bundle/rename.py bundle/replacements.py bundle/tag.py tests/bundle/rename_checks.py",
        "*",
        f"{_ALL_SDKS} micromamba openssl",
    ),
    Stage(
        "kubernetes",
        20.0,
        ".ci/kubernetes",
        "cluster/kubernetes_lab cluster/deploy/helm fusee/cli/kubernetes .ci/kubernetes",
        "examples/shop cluster README.md bundle/description.py",
    ),
)

STAGES = (
    *ALWAYS,
    *_REAL_PROCESSES,
    *_COMPATIBILITY,
    *_PARTS,
    *_MANUAL,
    *_ENGINE,
    *_INTEGRATIONS,
    *_SDKS,
    *_PLATFORMS,
)

ON_REQUEST = (
    Stage("eviction-all", 10.0, python.EVICTION_ALL, ""),
    Stage("levels-all", 15.0, python.LEVELS_ALL, ""),
    Stage("sim-groups", 35.0, simulator.FRESH_GROUPS, "", is_repeatable=False),
    Stage("sim-model", 20.0, simulator.FRESH_MODEL, "", is_repeatable=False),
    Stage("sim-files", 10.0, simulator.FRESH_FILES, "", is_repeatable=False),
    Stage("fuzz-host", 10.0, python.FUZZ_HOST, "", is_repeatable=False),
    Stage("tla-nightly", 240.0, simulator.TLA_NIGHTLY, "", tools="java"),
)
"""These run only by name. They take long, or may find a bug that is unrelated to the change.

The times of those without a limit of their own are estimates.
"""
