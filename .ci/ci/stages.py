"""The stages of CI, in the order of their priority. Each one needs only `SETUP` before it."""

from __future__ import annotations

from ci.changes import LAST_RELEASE
from ci.stage import Stage


def _below(folder: str, names: str) -> str:
    return " ".join(f"{folder}/{name}" for name in names.split())


_PAGES = "*.md docs"
_BOTH_SIDES = "bench cluster examples go java protocol rust typescript"
_REPLAY = _below("fusee", "base engine journal loop sdk") + " tests/embed"
_DURABILITY = _below("fusee", "io log node store vr wire")
_SIMULATED = f"sim tests/sim {_DURABILITY} " + _below(
    "fusee", "api archive client engine journal replay runtime server testing worker"
)
_SIMULATOR = "fusee sim"
_INTERPRETER = "fusee/loop fusee/record fusee/sdk tests/loop tests/record"
_LOOPS = f"{_INTERPRETER} fusee/embed fusee/executor fusee/io fusee/runtime"
_HOSTED = "conformance fusee/host fusee/step_worker fusee/web/api protocol"
_PUBLIC = "tests/support/release.py tests/compat/targets.mk"
_STARTER = "java/spring-boot-starter"
_MAVEN = "java examples/pom.xml examples/*/pom.xml"
_CARGO = "rust examples/Cargo.* examples/rust_shop examples/*/rust"
_TYPESCRIPT_PAGES = "docs/languages/typescript*.md docs/reference/ai-sdk.md"
_SDK_PAGES = (
    f"docs/languages/go.md docs/languages/java.md docs/languages/rust.md {_TYPESCRIPT_PAGES}"
)
_SPRING_PAGE = "docs/integrate/spring-boot.md"
_ENGINE_TESTS = _below(
    "tests",
    "across_workers admin agents api cli client embed encryption engine executor loop offline"
    " runtime sdk store worker",
)
_ADDON_TESTS = _below(
    "tests", "admin agents archive bench cli cluster integrations metrics offline telemetry web"
)
_OWN_STAGES = "!tests/compat !tests/sim !tests/*_checks.py"
"""The tests that only stages of their own run."""

_GO, _JAVA, _ALL_SDKS = "go cc", "java maven", "node go cc java maven rust"
_BROWSER = "chromium nginx"
_POSTGRESQL = "postgresql .venv-conda-postgresql/* .venv-pgbouncer"
_ONE_KILL = "CONFORMANCE_ONE_KILL=1"
"""Each SDK's slow stage checks all kill points of the conformance suite."""
_SDK_TOOLS = {"typescript": "node", "go": _GO, "java": _JAVA, "rust": "rust cc"}


def _api(sdk: str, minutes: float, reads: str = "") -> Stage:
    paths = f"{sdk} {_PUBLIC} tests/compat/api"
    return Stage(f"api-{sdk}", minutes, f"make test-api-{sdk}", paths, reads, _SDK_TOOLS[sdk])


def _released_sdks(name: str, minutes: float, releases: str) -> Stage:
    command = f"make test-released-sdks RELEASES='{releases}'"
    paths = f"{_HOSTED} tests/compat/sdk_checks.py"
    return Stage(name, minutes, command, paths, "typescript/package*.json", _ALL_SDKS)


def _libraries(sdk: str, minutes: float) -> Stage:
    return Stage(
        f"{sdk}-libraries",
        minutes,
        f"make test-{sdk}-libraries",
        f"{sdk} tests/integrations/sdk_checks.py",
        "fusee bench .ci/postgresql .ci/pgbouncer",
        f"{_SDK_TOOLS[sdk]} {_POSTGRESQL}",
    )


def _loops(part: str, minutes: float) -> Stage:
    return Stage(
        f"loops-{part}",
        minutes,
        f"make test-loops-{part}",
        _LOOPS,
        f"{_ENGINE_TESTS} {_PAGES} cluster/deploy/prometheus "
        + _below("tests", "compat io node telemetry test_loop_option.py"),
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
        "make test-real",
        f"fusee tests {_OWN_STAGES} bench cluster/crashtest cluster/local conformance examples"
        " Makefile .ci/ci .ci/run .ci/setup .ci/missing .ci/chromium .ci/nginx"
        " .ci/*-python !examples/*_shop !examples/manual",
        f"{_PAGES} {_BOTH_SIDES} .ci .github .gitignore",
        f"cc curl node strace {_BROWSER}",
    ),
)

_COMPATIBILITY = (
    Stage("compat", 2.3, "make test-compat-quick", "fusee tests/compat tests/agents/journals"),
    Stage(
        "api-python", 0.5, "make test-api-python", f"fusee {_PUBLIC} tests/compat/api", "docs/api"
    ),
    _api("typescript", 0.5, "examples/typescript_shop"),
    _api("go", 0.5),
    _api("java", 1.0),
    _api("rust", 6.0),
    Stage(
        "older-releases",
        2.5,
        "make test-compat-slow",
        f"tests/compat tests/agents/journals fusee/record fusee/server fusee/worker {_DURABILITY}",
    ),
    _released_sdks("released-sdks", 5.0, LAST_RELEASE),
    _released_sdks("older-sdks", 10.0, f"not {LAST_RELEASE}"),
)

_PARTS = (
    Stage(
        "addons",
        4.4,
        "make test-addons",
        f"fusee {_ADDON_TESTS} tests/support tests/conftest.py bench cluster/*.py"
        " cluster/deploy/grafana cluster/deploy/prometheus",
        f"{_PAGES} {_BOTH_SIDES}",
        "cc",
    ),
    Stage("fixed-seeds", 2.7, "make sim-quick", _SIMULATOR),
    Stage(
        "typescript",
        5.5,
        f"make test-typescript {_ONE_KILL}",
        f"typescript examples/typescript_shop examples/manual/typescript {_HOSTED}",
        _TYPESCRIPT_PAGES,
        "node",
    ),
    Stage(
        "go",
        3.5,
        f"make test-go {_ONE_KILL}",
        f"go examples/go_shop examples/*/go {_HOSTED}",
        "docs/languages/go.md",
        _GO,
    ),
    Stage(
        "java",
        3.5,
        f"make test-java {_ONE_KILL}",
        f"{_MAVEN} examples/manual/java {_HOSTED}",
        "docs/languages/java.md",
        _JAVA,
    ),
    Stage(
        "rust",
        2.3,
        f"make test-rust {_ONE_KILL}",
        f"{_CARGO} tests/rust {_HOSTED}",
        "docs/languages/rust.md",
        "rust cc",
    ),
)

_MANUAL = (
    Stage(
        "manual",
        1.0,
        "make test-manual",
        f"{_PAGES} mkdocs.yml examples/manual fusee/embed fusee/sdk fusee/testing bench/results",
        "*",
        ".venv-docs",
    ),
    Stage(
        "manual-python",
        2.5,
        "make test-manual-python",
        "fusee examples/manual/python README.md docs/*.md !docs/internals/*.md !docs/start/*.md"
        f" !{_SPRING_PAGE} {' '.join(f'!{page}' for page in _SDK_PAGES.split())} "
        + _below("tests", "examples integrations manual testing web support"),
        "*",
        f"curl {_BROWSER}",
    ),
    Stage(
        "manual-typescript",
        1.5,
        "make test-manual-typescript",
        _TYPESCRIPT_PAGES,
        "fusee typescript examples/manual/typescript docs/start/quickstart.md",
        "node",
    ),
    Stage("manual-go", 0.7, "make test-manual-go", "docs/languages/go.md", "fusee go", _GO),
    Stage(
        "manual-java", 0.7, "make test-manual-java", "docs/languages/java.md", "fusee java", _JAVA
    ),
    Stage("manual-rust", 0.1, "make test-manual-rust", "docs/languages/rust.md", "rust tests/rust"),
    Stage(
        "start",
        4.0,
        "make test-start",
        "docs/start/*.md tests/manual examples/manual",
        f"fusee {_BOTH_SIDES} README.md bundle",
        _ALL_SDKS,
    ),
)

_ENGINE = (
    Stage("eviction", 0.4, "make test-evict", _REPLAY),
    Stage("server", 0.5, "make test-server", "fusee/client fusee/server fusee/worker tests/embed"),
    Stage("levels", 0.6, "make test-levels", _REPLAY, "tests/test_run_level_option.py"),
    Stage("scenarios", 2.0, "make test-sim", _SIMULATED),
    Stage("bugs", 3.7, "make test-bugs", _SIMULATOR, "tests/sim"),
    Stage(
        "slow-engine",
        6.4,
        "make test-slow-engine",
        f"{_REPLAY} {_ENGINE_TESTS} "
        + _below("fusee", "cli embed executor replay runtime server step_worker store worker"),
    ),
    Stage(
        "slow-system",
        6.5,
        "make test-slow-system",
        f"{_DURABILITY} fusee/archive fusee/cli fusee/host fusee/web bench cluster/crashtest"
        f" cluster/local conformance examples/*.py tests {_OWN_STAGES} "
        + " ".join(f"!{folder}" for folder in _ENGINE_TESTS.split()),
        f"{_PAGES} {_BOTH_SIDES}",
        f"cc node strace {_BROWSER}",
    ),
    Stage(
        "simulator",
        4.2,
        "make test-sim-slow",
        f"{_SIMULATED} fusee/lint fusee/record fusee/search "
        + _below("tests", "base journal lint log programs record search testing vr wire"),
        f"{_PAGES} examples tla tests/test_*.py",
        "java",
    ),
    Stage("fresh-seeds", 2.6, "make sim-fresh", _SIMULATED, is_repeatable=False),
    Stage("more-seeds", 2.7, "make sim-quick SEEDS=1002:1004", _SIMULATED),
    Stage("group-seeds", 5.0, "make sim-fixed-groups", _SIMULATED),
    Stage("feature-seeds", 4.7, "make sim-fixed-features", f"{_REPLAY} fusee/integrations sim"),
    Stage("tla", 4.0, "make tla", "tla fusee/log fusee/vr", tools="java"),
)

_INTEGRATIONS = (
    Stage(
        "postgresql",
        4.0,
        "make test-postgresql",
        "fusee/integrations tests/integrations .ci/postgresql .ci/pgbouncer",
        "bench docs/reference/database.md examples/ledger",
        _POSTGRESQL,
    ),
    Stage(
        "manual-recipes",
        1.5,
        "make test-recipes",
        "docs/integrate/recipes.md tests/manual/recipes .ci/recipes",
        "*",
        "micromamba .venv-conda-redis .venv-conda-minio",
    ),
    Stage(
        "ai-chat",
        1.0,
        "make test-ai-chat",
        "examples/ai_chat typescript/src tests/examples/ai_chat_checks.py",
        _HOSTED,
        "node chromium",
    ),
    Stage(
        "djangos",
        2.0,
        "make test-djangos",
        "fusee/integrations/django .ci/djangos "
        + _below("tests/integrations", "*django*.py tasks_project wagtail_checks.py"),
        "fusee bench .ci/postgresql .ci/pgbouncer",
        f"{_POSTGRESQL} .venv-wagtail .venv-django-5",
    ),
    Stage(
        "s3",
        0.6,
        "make test-s3",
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
        "make test-helm",
        "cluster/deploy/helm cluster/deploy/prometheus cluster/deploy/grafana tests/helm .ci/helm"
        " docs/run/kubernetes.md",
        "docs/reference/metrics.md",
        "helm .venv-conda-helm-*",
    ),
    Stage(
        "ansible",
        3.7,
        "make test-ansible",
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
        + _below("examples", "agent checkout go_shop shop typescript_shop"),
        tools="node go",
    ),
    Stage(
        "fleets",
        2.0,
        "make test-demo-fleets",
        "cluster/local tests/cluster/fleets_demo_checks.py examples/typescript_shop "
        + _below("fusee", "cli/fleet.py executor server step_worker worker"),
        "fusee typescript examples/checkout",
        "node",
    ),
)

_SDKS = (
    Stage(
        "typescript-slow",
        4.0,
        "make test-typescript-slow",
        f"typescript tests/*/typescript_*checks.py {_HOSTED}",
        f"{_TYPESCRIPT_PAGES} examples/typescript_shop examples/manual/typescript",
        "node",
    ),
    Stage(
        "node-frameworks",
        1.4,
        "make test-typescript-frameworks",
        "typescript docs/languages/typescript-tools.md",
        f"fusee {_TYPESCRIPT_PAGES} examples/manual/typescript",
        "node",
    ),
    Stage(
        "go-slow",
        4.0,
        "make test-go-slow",
        f"go examples/go_shop examples/*/go tests/*/go_*checks.py bench/engines {_HOSTED}",
        "docs/languages/go.md",
        _GO,
    ),
    Stage(
        "java-slow",
        5.0,
        "make test-java-slow",
        f"java tests/bench/java_checks.py bench/engines {_HOSTED}",
        f"{_MAVEN} docs/languages/java.md",
        _JAVA,
    ),
    Stage(
        "java-spring",
        1.5,
        "make test-java-spring",
        f"java fusee/host {_SPRING_PAGE}",
        _MAVEN,
        _JAVA,
    ),
    Stage(
        "rust-slow",
        6.0,
        "make test-rust-slow",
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
        "make test-sdk-examples",
        f"{_MAVEN} {_CARGO} examples/five_languages examples/java_shop",
        "go typescript",
        _ALL_SDKS,
    ),
    Stage(
        "sdk-demos",
        5.0,
        "make test-sdk-demos",
        f"{_MAVEN} {_CARGO} examples/java_shop cluster/local fusee/host"
        " tests/cluster/java_demo_checks.py tests/cluster/rust_demo_checks.py",
        "examples/five_languages",
        f"{_JAVA} rust cc",
    ),
)

_PLATFORMS = (
    Stage("traced", 0.5, "make test-traced", _INTERPRETER, "tests/embed tests/testing"),
    _loops("engine", 4.5),
    _loops("system", 5.5),
    Stage(
        "native",
        2.0,
        "make test-native",
        "fusee/record/codec tests/record bundle/native.py .ci/native",
        "fusee pyproject.toml",
        "cc .venv-oldest-pydantic",
    ),
    Stage(
        "floors",
        5.4,
        "make test-core-floors",
        "pyproject.toml .ci/floors fusee/store",
        f"tests {_PAGES} cluster/deploy/prometheus examples",
        "cc micromamba .venv-floors .venv-conda-sqlite-*",
    ),
    Stage(
        "agent-floors",
        2.9,
        "make test-agent-floors",
        "pyproject.toml .ci/agent-floors fusee/integrations tests/agents",
        tools=".venv-agent-floors",
    ),
    Stage(
        "newest-agents",
        1.5,
        "make test-newest-agents",
        ".ci/newest-agents fusee/integrations/frameworks.py",
        "tests/agents",
        is_repeatable=False,
    ),
    Stage(
        "chat-model",
        3.0,
        "make test-chat-model",
        "tests/chat_model .ci/chat-model",
        "fusee typescript",
        "node micromamba .venv-chat-model .venv-conda-llama-*",
        is_repeatable=False,
    ),
    Stage(
        "bundle",
        9.0,
        "make test-bundle",
        "bundle tests/bundle typescript/package.json typescript/src/host/command.ts"
        f" go/internal/host java/pom.xml rust/Cargo.toml {_STARTER}"
        " java/src/main/java/fusee/Bundle.java",
        f"fusee {_BOTH_SIDES} {_PAGES}",
        f"{_ALL_SDKS} micromamba openssl",
    ),
    Stage(
        "bundle-arm",
        7.0,
        "make test-bundle-arm",
        "bundle tests/bundle",
        f"fusee {_BOTH_SIDES} {_PAGES}",
        f"{_ALL_SDKS} micromamba openssl",
    ),
    Stage(
        "linearizable",
        6.0,
        ".ci/linearizable",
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
        "make test-rename",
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
