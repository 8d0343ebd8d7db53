"""The engines under comparison and the pinned packages that they need."""

from __future__ import annotations

import platform
from dataclasses import dataclass
from importlib.metadata import PackageNotFoundError, version
from typing import Literal


@dataclass(frozen=True)
class Component:
    """Packages from one registry, installed into `<cache>/<name>`."""

    name: str
    registry: Literal["PyPI", "npm", "conda-forge", "crates.io"]
    pins: tuple[str, ...]


@dataclass(frozen=True)
class Contender:
    """One engine in one configuration."""

    name: str
    """`<driver>-<variant>`: the module in `drivers/`, and the variant that it is asked to start."""
    title: str
    durability: str
    """Where a step's result is before the next step starts."""
    sdk: Component | None = None
    """The virtual environment of its trials, or its npm package. Fusee is this repository's."""
    server: Component | None = None
    nodes: int = 1

    @property
    def driver(self) -> str:
        """The first part of the name."""
        return self.name.partition("-")[0]

    @property
    def components(self) -> list[Component]:
        """Everything that must be installed."""
        return [component for component in (self.sdk, self.server) if component]


RESTATE_PLATFORM = "linux-arm64" if platform.machine() == "aarch64" else "linux-x64"
_PSYCOPG = "psycopg[binary]==3.3.11"


def _as_installed(name: str) -> str:
    """Pin a package. A trial imports this module in an SDK's environment, which may lack it."""
    try:
        return f"{name}=={version(name)}"
    except PackageNotFoundError:
        return name


def _sdk(name: str, *pins: str) -> Component:
    """Return an SDK's environment. It gets the version of pydantic that Fusee is measured with."""
    return Component(name, "PyPI", (*pins, _as_installed("pydantic")))


DBOS_SDK = _sdk("dbos-sdk", "dbos==3.9.0", "sqlalchemy==2.1.11", _PSYCOPG)
DBOS_AGENTS_SDK = Component(
    "dbos-agents-sdk",
    "PyPI",
    (
        *DBOS_SDK.pins,
        "dbos-openai-agents==0.3.0",
        "openai-agents==0.30.0",
        "pydantic-ai-slim==2.85.0",
    ),
)
"""DBOS with the agent frameworks, at the versions of the group `agents` in pyproject.toml."""
LANGGRAPH_SDK = _sdk(
    "langgraph-sdk",
    "langgraph==1.3.7",
    "langgraph-checkpoint-sqlite==3.2.0",
    "langgraph-checkpoint-postgres==3.3.1",
    _PSYCOPG,
    *map(_as_installed, ("click", "cronsim", "msgspec")),
)
"""LangGraph with its checkpointers. It has Fusee's dependencies too, so that all use one Python."""
ABSURD_SDK = _sdk("absurd-sdk", "absurd-sdk==0.5.1", "absurdctl==0.5.1", _PSYCOPG)
RESTATE_SDK = _sdk("restate-sdk", "restate-sdk==1.5.5", "hypercorn==0.18.0")
TEMPORAL_SDK = _sdk("temporal-sdk", "temporalio==1.39.0")
CELERY_SDK = _sdk(
    "celery-sdk", "celery[redis]==5.7.0", "kombu==5.7.0", "redis==8.2.1", "hiredis==3.5.0"
)
DJANGO_SDK = _sdk(
    "django-sdk", "django==6.1.4", _PSYCOPG, *map(_as_installed, ("click", "cronsim", "msgspec"))
)
"""Django, with Fusee's dependencies."""
DBOS_NODE_SDK = Component("dbos-node-sdk", "npm", ("@dbos-inc/dbos-sdk@5.3.0",))
RESTATE_NODE_SDK = Component("restate-node-sdk", "npm", ("@restatedev/restate-sdk@1.18.4",))
POSTGRESQL = Component("postgresql", "conda-forge", ("postgresql=18.6",))
REDIS = Component("redis", "conda-forge", ("redis-server=8.8.0",))
TEMPORAL = Component("temporal", "conda-forge", ("temporalio-cli=1.7.0",))
# Restate's platform packages hold only the programs. Its wrapper packages add install telemetry.
# The control tool only lists the logs, so its version may be older than that of the server.
RESTATE = Component(
    "restate",
    "npm",
    (
        f"@restatedev/restate-server-{RESTATE_PLATFORM}@1.8.1",
        f"@restatedev/restatectl-{RESTATE_PLATFORM}@1.7.12",
    ),
)
OBELISK_TOOLS = Component(
    "obelisk-tools",
    "conda-forge",
    ("rust=1.96.0", "rust-std-wasm32-unknown-unknown=1.96.0", "libprotobuf=7.35.1"),
)
"""These compile Obelisk and its workflows."""
OBELISK = Component("obelisk", "crates.io", ("obelisk@0.41.5",))

_IN_POSTGRESQL = "PostgreSQL, `synchronous_commit=on`"
_IN_SQLITE_WAL = "SQLite WAL, `synchronous=FULL`"
_IN_QUORUM = "its log, flushed on two of three nodes"

CONTENDERS = (
    Contender("fusee-local", "Fusee, local", "its log, flushed"),
    Contender("dbos-sqlite", "DBOS, SQLite", _IN_SQLITE_WAL, DBOS_SDK),
    Contender("dbos-postgresql", "DBOS, PostgreSQL", _IN_POSTGRESQL, DBOS_SDK, POSTGRESQL),
    Contender("absurd-postgresql", "Absurd", _IN_POSTGRESQL, ABSURD_SDK, POSTGRESQL),
    Contender("restate-single", "Restate, one node", "its log, flushed", RESTATE_SDK, RESTATE),
    Contender("obelisk-sqlite", "Obelisk", _IN_SQLITE_WAL, server=OBELISK),
    Contender("temporal-tuned", "Temporal, tuned", _IN_SQLITE_WAL, TEMPORAL_SDK, TEMPORAL),
    Contender(
        "temporal-default",
        "Temporal, default",
        "SQLite rollback journal, `synchronous=FULL`",
        TEMPORAL_SDK,
        TEMPORAL,
    ),
    Contender("fusee-replicated", "Fusee, three replicas", _IN_QUORUM, nodes=3),
    Contender("restate-cluster", "Restate, three nodes", _IN_QUORUM, RESTATE_SDK, RESTATE, nodes=3),
)

GRAPH_CONTENDERS = (
    Contender("fusee-graph", "Fusee, local", "its log, flushed", LANGGRAPH_SDK),
    Contender("langgraph-memory", "in memory", "nowhere", LANGGRAPH_SDK),
    Contender("langgraph-sqlite", "SQLite", _IN_SQLITE_WAL, LANGGRAPH_SDK),
    Contender("langgraph-postgresql", "PostgreSQL", _IN_POSTGRESQL, LANGGRAPH_SDK, POSTGRESQL),
)
"""The checkpointers of `bench/engines/graph_trial.py`."""

_IN_REDIS = "Redis, `appendfsync always`"

TASK_CONTENDERS = (
    Contender("fusee-served", "Fusee, a served pool", "its log, flushed"),
    Contender("celery-prefork", "Celery, prefork", _IN_REDIS, CELERY_SDK, REDIS),
    Contender("fusee-unpooled", "Fusee, without a pool", "its log, flushed"),
    Contender("celery-solo", "Celery, solo", _IN_REDIS, CELERY_SDK, REDIS),
    Contender("fusee-group", "Fusee, a pool of three replicas", _IN_QUORUM, nodes=3),
    Contender("django-tasks", "Fusee, Django's tasks", _IN_POSTGRESQL, DJANGO_SDK, POSTGRESQL),
)
"""Their drivers are in `bench/placement/`."""

PYTHON = Contender("fusee-python", "Fusee in Python", "its log, flushed")
"""What the SDK of each other language is compared with."""

TYPESCRIPT_CONTENDERS = (
    Contender("fusee-typescript", "Fusee", "its log, flushed"),
    Contender("dbos-typescript", "DBOS", _IN_POSTGRESQL, DBOS_NODE_SDK, POSTGRESQL),
    Contender("restate-typescript", "Restate", "its log, flushed", RESTATE_NODE_SDK, RESTATE),
)
"""Their drivers are in `typescript/bench/`."""


def _with_restate_and_temporal(language: str) -> tuple[Contender, ...]:
    return (
        Contender(f"fusee-{language}", "Fusee", "its log, flushed"),
        Contender(f"restate-{language}", "Restate", "its log, flushed", server=RESTATE),
        Contender(f"temporal-{language}", "Temporal", _IN_SQLITE_WAL, server=TEMPORAL),
    )


GO_CONTENDERS = _with_restate_and_temporal("go")
"""Their drivers are in `go/bench/`, where `rivals/go.mod` pins the other SDKs."""

JAVA_CONTENDERS = _with_restate_and_temporal("java")
"""Their drivers are in `java/bench/`, where `rivals/pom.xml` pins the other SDKs."""

RUST_CONTENDERS = _with_restate_and_temporal("rust")
"""Their drivers are in `rust/bench/`, where `rivals/Cargo.lock` pins the other SDKs."""
