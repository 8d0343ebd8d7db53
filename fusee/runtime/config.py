"""`EngineConfig`: every setting of an engine, wherever its value comes from.

To add a setting, add a field here and a row to docs/reference/configuration.md. The file, the
environment, `fusee config` and the JSON Schema all follow from the fields.
"""

import os
from collections.abc import Callable, Mapping, Sequence
from dataclasses import MISSING, dataclass, field, fields
from pathlib import Path
from typing import Any, Literal

import msgspec

from fusee.base.addresses import parse_server_url
from fusee.base.diagnostics.entry import Action
from fusee.base.diagnostics.policy import Policy
from fusee.base.durations import seconds
from fusee.base.errors import ConfigError
from fusee.base.limits import (
    ARCHIVE_BACKLOG_BYTES,
    ARCHIVE_BASES_MAX,
    ASYNC_STEPS_MAX,
    BLOCKED_AFTER_S,
    BLOCKED_AFTER_S_MIN,
    CHILD_DEPTH_MAX,
    HANDOVER_GRACE_S,
    JOURNAL_BYTES_MAX,
    JOURNAL_BYTES_MAX_MIN,
    LEASE_S,
    LEASE_S_MIN,
    MEMORY_BYTES,
    OPEN_CHILDREN_MAX,
    OPERATIONS_MAX,
    OPERATIONS_MAX_MIN,
    STEP_LEASE_S,
    STREAM_BYTES,
    STREAM_BYTES_MAX,
    SYNC_THREADS_MAX,
)
from fusee.runtime import setting_types as types
from fusee.runtime.setting_types import SettingType
from fusee.sdk.retry import Duration

CLUSTER = "cluster"
"""The table of a file that holds `ClusterConfig`."""
BACKUP = "backup"
"""The table that holds `BackupConfig`."""
MEMORY = ":memory:"
StrPath = str | os.PathLike[str]
OnStop = Literal["raise", "exit"]
Wait = Literal["listening", "ready"]


def _setting(kind: SettingType, description: str, default: object = MISSING) -> Any:
    return field(default=default, metadata={"type": kind, "description": description})


class _Table:
    """Compares, hashes and prints the fields of a table, as `dataclass` would.

    `dataclass` compiles these methods for each class, which every process would pay for.
    """

    def __eq__(self, other: object) -> bool:
        if type(other) is not type(self):
            return NotImplemented
        return _values_of(self) == _values_of(other)

    def __hash__(self) -> int:
        return hash(tuple(_values_of(self).values()))

    def __repr__(self) -> str:
        shown = ", ".join(f"{name}={value!r}" for name, value in _values_of(self).items())
        return f"{type(self).__qualname__}({shown})"


def _values_of(table: Any) -> dict[str, Any]:
    return {one.name: getattr(table, one.name) for one in fields(table)}


@dataclass(frozen=True, kw_only=True, eq=False, repr=False)
class ClusterConfig(_Table):
    """The `[cluster]` table of a configuration. Its fields are the arguments of `Cluster`."""

    me: str = _setting(types.TEXT, "The name of this replica.")
    replicas: Mapping[str, str] = _setting(
        types.REPLICAS, "The names and addresses of all one, three or five replicas."
    )
    name: str = _setting(types.TEXT, "The name of the cluster.", "fusee")
    listen: str | None = _setting(
        types.ADDRESS, "The address to bind, if not this replica's own.", None
    )
    certificates: StrPath | None = _setting(
        types.PATH,
        "A directory with ca.pem, <me>.pem and <me>.key, or with ca.crt, tls.crt and tls.key.",
        None,
    )
    cert_file: StrPath | None = _setting(types.PATH, "This replica's certificate (PEM).", None)
    key_file: StrPath | None = _setting(types.PATH, "The certificate's private key (PEM).", None)
    ca_file: StrPath | None = _setting(
        types.PATH, "The cluster's certificate authority (PEM).", None
    )
    plain: bool = _setting(types.BOOLEAN, "Talk to other machines and users without TLS.", False)
    silence_timeout: Duration = _setting(
        types.duration(),
        "How long the other replicas wait for a silent primary before they replace it.",
        "1s",
    )
    max_silence_timeout: Duration | None = _setting(
        types.duration(), "The limit for back-off of silence_timeout; by default 60 s.", None
    )
    hang_timeout: Duration | None = _setting(
        types.duration(),
        "A primary whose application hangs this long hands over; by default 10 s, except in steps.",
        None,
    )

    def tls_files(self) -> tuple[Path, Path, Path] | None:
        """Return the certificate, its key and the authority, or None without TLS."""
        files = self.cert_file, self.key_file, self.ca_file
        return tls_files_of(self.me, self.certificates, *files)


def tls_files_of(
    me: str,
    certificates: StrPath | None,
    cert_file: StrPath | None,
    key_file: StrPath | None,
    ca_file: StrPath | None,
) -> tuple[Path, Path, Path] | None:
    """Return a replica's certificate, key and authority; a named file wins over the directory.

    In the directory, Fusee's file names win over those of a Kubernetes TLS Secret, which
    cert-manager writes. A replica makes this choice only when it starts. Returns None without TLS.
    Raises `ConfigError` if only some of the files are known.
    """
    if certificates is not None:
        place = Path(certificates)
        cert_file = cert_file or _find_file(place, f"{me}.pem", "tls.crt")
        key_file = key_file or _find_file(place, f"{me}.key", "tls.key")
        ca_file = ca_file or _find_file(place, "ca.pem", "ca.crt")
    if cert_file and key_file and ca_file:
        return Path(cert_file), Path(key_file), Path(ca_file)
    if cert_file or key_file or ca_file:
        raise ConfigError("cert_file, key_file and ca_file belong together: give all three")
    return None


def _find_file(directory: Path, *names: str) -> Path:
    """Return the first of the files that exists, or the first one if none does."""
    paths = [directory / name for name in names]
    return next(filter(os.path.exists, paths), paths[0])


@dataclass(frozen=True, kw_only=True, eq=False, repr=False)
class WebConfig(_Table):
    """The `[web]` table of a configuration: who may use the web UI and the HTTP API, and how."""

    actions: bool = _setting(
        types.BOOLEAN, "Let users of the web UI take the actions that their roles allow.", False
    )
    decrypt: bool = _setting(
        types.BOOLEAN, "Show encrypted values in the web UI and the HTTP API.", False
    )
    token_file: StrPath | None = _setting(
        types.PATH, "A file of tokens, one on each line. A client must send one of them.", None
    )
    cert_file: StrPath | None = _setting(types.PATH, "Serve HTTPS with this certificate.", None)
    key_file: StrPath | None = _setting(types.PATH, "That certificate's private key (PEM).", None)
    client_ca_file: StrPath | None = _setting(
        types.PATH, "A client must present a certificate of this authority (PEM).", None
    )
    proxy_header: str | None = _setting(
        types.TEXT, "The header in which a trusted proxy names the authenticated user.", None
    )
    trusted_proxies: Sequence[str] = _setting(
        types.NETWORKS, "The addresses or networks from which proxy_header is believed.", ()
    )
    trust_application: bool = _setting(
        types.BOOLEAN, "The application that mounts the UI or the API authenticates clients.", False
    )
    hosts: Sequence[str] = _setting(
        types.TEXTS, "The host names that clients use, besides localhost and IP addresses.", ()
    )
    roles: Mapping[str, Sequence[str]] | None = _setting(
        types.ROLES, "The roles of each client's name, and under * those of all other names.", None
    )
    step_lease: Duration = _setting(
        types.duration(LEASE_S_MIN), "How long a silent step worker keeps its steps.", STEP_LEASE_S
    )


@dataclass(frozen=True, kw_only=True, eq=False, repr=False)
class BackupConfig(_Table):
    """The `[backup]` table of a configuration: continuous backup to an object store.

    docs/run/backup.md describes the settings. Give every replica of a group the same ones.
    """

    url: StrPath = _setting(
        types.STORE_URL, "s3://bucket/prefix, gs://bucket/prefix, az://container/prefix or a path."
    )
    endpoint: str | None = _setting(
        types.HTTP_URL, "The object store's URL, if it is not the cloud provider's own.", None
    )
    region: str | None = _setting(types.TEXT, "The region of an S3 bucket.", None)
    path_style: bool = _setting(
        types.BOOLEAN, "Name an S3 bucket in the path of a request, not in its host name.", True
    )
    credentials_file: StrPath | None = _setting(
        types.PATH, "A TOML file with the store's credentials, if not from the environment.", None
    )
    ca_file: StrPath | None = _setting(
        types.PATH, "A certificate authority to trust for the endpoint (PEM).", None
    )
    interval: Duration = _setting(
        types.duration(0.01), "How often newly committed batches are uploaded.", "2s"
    )
    base_interval: Duration = _setting(
        types.duration(1.0), "How often a complete copy of the run store is uploaded.", "1d"
    )
    retention: Duration = _setting(
        types.duration(1.0), "How far back a restore can go. Older backups are deleted.", "7d"
    )
    backlog_bytes: int = _setting(
        types.size(1),
        "The most log that is kept on disk because it is not uploaded yet.",
        ARCHIVE_BACKLOG_BYTES,
    )


@dataclass(frozen=True, kw_only=True, eq=False, repr=False)
class ServerConfig(_Table):
    """The `[server]` table of a configuration. Only `fusee server` reads it."""

    listen: str | None = _setting(
        types.ADDRESS,
        "Also accept workers over TCP at this address; the default port is 7002.",
        None,
    )
    socket: StrPath | None = _setting(
        types.PATH, "The Unix socket for workers; by default server.sock in the directory.", None
    )
    share_socket: bool = _setting(
        types.BOOLEAN, "Let the socket's group connect, and not only the server's user.", False
    )
    cert_file: StrPath | None = _setting(
        types.PATH, "The certificate for TCP (PEM); by default that of [cluster].", None
    )
    key_file: StrPath | None = _setting(types.PATH, "That certificate's private key (PEM).", None)
    ca_file: StrPath | None = _setting(
        types.PATH, "The authority of the server's and the workers' certificates (PEM).", None
    )
    plain: bool = _setting(
        types.BOOLEAN, "Accept other machines and users over TCP without TLS.", False
    )
    lease: Duration = _setting(
        types.duration(LEASE_S_MIN), "How long a silent worker keeps its shards.", LEASE_S
    )
    grace: Duration = _setting(
        types.duration(),
        "How long a worker may take to give up a moving shard, in addition to one lease period.",
        HANDOVER_GRACE_S,
    )


@dataclass(frozen=True, kw_only=True, eq=False, repr=False)
class WorkerConfig(_Table):
    """The `[worker]` table of a configuration: how a worker or client connects to its server."""

    name: str | None = _setting(
        types.TEXT, "The name that operators see; by default the host name and process ID.", None
    )
    certificates: StrPath | None = _setting(
        types.PATH,
        "A directory with ca.pem, worker.pem and worker.key, or with ca.crt, tls.crt and tls.key.",
        None,
    )
    cert_file: StrPath | None = _setting(types.PATH, "This worker's certificate (PEM).", None)
    key_file: StrPath | None = _setting(types.PATH, "That certificate's private key (PEM).", None)
    ca_file: StrPath | None = _setting(
        types.PATH, "The server's certificate authority (PEM).", None
    )
    plain: bool = _setting(types.BOOLEAN, "Connect to other machines without TLS.", False)
    exit_after: Duration | None = _setting(
        types.or_none(types.duration(BLOCKED_AFTER_S_MIN)),
        "Exit with code 70 if the event loop is blocked for this long, and for a lease period.",
        None,
    )


@dataclass(frozen=True, kw_only=True, eq=False, repr=False)
class EngineConfig(_Table):
    """The settings of an engine; docs/reference/configuration.md describes each one.

    `Engine.open` builds it from its arguments, the `FUSEE_*` variables and `fusee.toml`. Pass one
    as `config=` to use it instead of the variables and the file.
    """

    dir: StrPath = _setting(
        types.PATH, 'The data directory, ":memory:", or the URL of a server.', ".fusee"
    )
    health: str | bool = _setting(
        types.SERVER_ADDRESS, "Where probes and metrics are served; true is 127.0.0.1:7003.", False
    )
    ui: str | bool = _setting(
        types.SERVER_ADDRESS, "Where the web UI is served; true is 127.0.0.1:7118.", False
    )
    api: str | bool = _setting(
        types.SERVER_ADDRESS, "Where the HTTP API is served; true is 127.0.0.1:7118.", False
    )
    on_stop: OnStop = _setting(
        types.choice("raise", "exit"),
        "What happens when the engine stops: calls and the `async with` block raise, or the process"
        " exits with code 70.",
        "raise",
    )
    systemd_notify: bool = _setting(
        types.BOOLEAN, "Report readiness and feed the watchdog if NOTIFY_SOCKET is set.", False
    )
    accept_unknown_workflows: bool = _setting(
        types.BOOLEAN,
        "As primary, accept a start of a workflow or version that only the sending replica has,"
        " and hold the run until a replica with that code leads.",
        True,
    )
    public_url: str | None = _setting(
        types.URL,
        "The base URL at which others reach the HTTP API. Completion.url is built from it.",
        None,
    )
    telemetry: bool = _setting(
        types.BOOLEAN, "Report to OpenTelemetry if the application has set up a provider.", True
    )
    wait: Wait = _setting(
        types.choice("listening", "ready"),
        "Whether opening a replica or worker returns at once, or when it can get answers to calls.",
        "listening",
    )
    drain: Duration = _setting(
        types.duration(), "How long closing waits for running step functions.", 10.0
    )
    sync_threads: int = _setting(
        types.whole_number(1), "How many sync step functions run at a time.", SYNC_THREADS_MAX
    )
    async_steps: int = _setting(
        types.whole_number(1), "How many async step functions run at a time.", ASYNC_STEPS_MAX
    )
    step_processes: int | None = _setting(
        types.whole_number(1),
        "How many step processes run steps with process=True; by default one for each CPU, within"
        " the container's CPU quota.",
        None,
    )
    step_process_calls: int | None = _setting(
        types.whole_number(1),
        "A step process is replaced after this many calls; by default never.",
        None,
    )
    step_process_setup: str | Callable[[], object] | None = _setting(
        types.FUNCTION,
        "The function, as MODULE:ATTR, that each new step process calls first.",
        None,
    )
    memory_bytes: int = _setting(
        types.size(1),
        "Waiting runs leave memory when the estimated size of all runs exceeds this."
        " Parked runs may keep an eighth of it.",
        MEMORY_BYTES,
    )
    journal_operations: int = _setting(
        types.whole_number(OPERATIONS_MAX_MIN),
        "A run with more operations is held.",
        OPERATIONS_MAX,
    )
    journal_bytes: int = _setting(
        types.size(JOURNAL_BYTES_MAX_MIN), "A run with a larger journal is held.", JOURNAL_BYTES_MAX
    )
    stream_bytes: int = _setting(
        types.size(1, STREAM_BYTES_MAX), "The most that the streams of one run hold.", STREAM_BYTES
    )
    application: str | None = _setting(
        types.APPLICATION,
        "The application's name. A server refuses workers and clients of another.",
        None,
    )
    fleet: str | None = _setting(
        types.FLEET,
        "The fleet of this worker: the workers with which it shares its workflows.",
        None,
    )
    build: str | None = _setting(
        types.BUILD,
        "The name of the deployed code, such as a commit; by default a digest, if one is certain.",
        None,
    )
    check_inputs: bool = _setting(
        types.BOOLEAN, "Hold a run whose code passes a recorded input at another position.", True
    )
    accept_inputs_for: Sequence[str] = _setting(
        types.TEXTS, "The builds that may move or change the inputs that earlier ones recorded.", ()
    )
    strict: bool | None = _setting(
        types.or_none(types.BOOLEAN),
        "Make an error of every diagnostic that can mean a wrong result. If it is not set, it is"
        " true, except for the replays of runs that began below format level 9.",
        None,
    )
    diagnostics: Mapping[str, Action] | None = _setting(
        types.ACTIONS, "The action for each code of a diagnostic: ignore, warn or error.", None
    )
    deploy_check: bool | None = _setting(
        types.or_none(types.BOOLEAN),
        "Replay the open runs at each start, before this build gets any work. If it is not set, it"
        " is true for a replica or a worker.",
        None,
    )
    deploy_check_timeout: Duration = _setting(
        types.duration(0.1), "How long that check may take. It covers a sample by then.", "20s"
    )
    blocked_after: Duration | None = _setting(
        types.or_none(types.duration(BLOCKED_AFTER_S_MIN)),
        "How long code may block the event loop before a warning shows its stack.",
        BLOCKED_AFTER_S,
    )
    encryption_key_file: StrPath | None = _setting(
        types.PATH, "The keys that encrypt payloads, one on each line; the first is active.", None
    )
    defer_encryption: bool = _setting(
        types.BOOLEAN,
        "Use the keys only if encryption is already on, while other replicas still lack them.",
        False,
    )
    open_children: int = _setting(
        types.whole_number(1, OPEN_CHILDREN_MAX),
        "How many open children a run may have.",
        OPEN_CHILDREN_MAX,
    )
    child_depth: int = _setting(
        types.whole_number(1),
        "How deeply children may be nested. An abandoned child begins a new count.",
        CHILD_DEPTH_MAX,
    )
    cluster: ClusterConfig | None = None
    """Makes the engine one replica of a group."""
    backup: BackupConfig | None = None
    """Turns continuous backup on."""
    web: WebConfig = WebConfig()
    """The settings of the web UI and the HTTP API."""
    server: ServerConfig = ServerConfig()
    """The settings of `fusee server`."""
    worker: WorkerConfig = WorkerConfig()
    """The settings of an engine whose `dir` is the URL of a server."""


_INPUT_CHECKS = "moved-input", "reordered-calls", "renamed-parameter"


def policy_of(config: EngineConfig) -> Policy:
    """Return what the settings make of each diagnostic."""
    # Without `check_inputs`, the user has asked for warnings about these instead of holds.
    unchecked = () if config.check_inputs else _INPUT_CHECKS
    actions: dict[str, Action] = dict.fromkeys(unchecked, "warn")
    actions |= config.diagnostics or {}
    return Policy(config.strict is not False, actions, spares_older_runs=config.strict is None)


TABLES: dict[str, type[Any]] = {
    CLUSTER: ClusterConfig,
    BACKUP: BackupConfig,
    "web": WebConfig,
    "server": ServerConfig,
    "worker": WorkerConfig,
}
"""The tables of a file. Each is a field of `EngineConfig`."""


class Setting(msgspec.Struct, frozen=True):
    """One key of the configuration."""

    key: str
    """The key as it is written in a file, with its table: "cluster.me"."""
    type: SettingType
    description: str
    default: Any

    @property
    def is_required(self) -> bool:
        """Whether it has no default, and must be set if its table is used."""
        return self.default is MISSING

    @property
    def variable(self) -> str:
        """The environment variable that sets it."""
        return "FUSEE_" + self.key.upper().replace(".", "_")

    def value_in(self, config: EngineConfig) -> Any:
        """Return its value, or its default where the configuration has no such table."""
        table, _, name = self.key.rpartition(".")
        return getattr(getattr(config, table) if table else config, name, self.default)

    def check(self, value: object) -> None:
        """Raise ValueError, or TypeError for a duration of another type, if a value is wrong."""
        if value is self.default:
            return
        try:
            self.type.check(value)
        except ValueError as error:
            raise ValueError(f"{self.key}={value!r}: {error}") from None
        except TypeError as error:
            raise TypeError(f"{self.key}={value!r}: {error}") from None


SETTINGS = {
    prefix + one.name: Setting(
        prefix + one.name, one.metadata["type"], one.metadata["description"], one.default
    )
    for prefix, table in (("", EngineConfig), *((f"{n}.", table) for n, table in TABLES.items()))
    for one in fields(table)
    if one.metadata
}


def check_config(config: EngineConfig) -> None:
    """Check each value on its own. `Cluster` checks that the cluster's values fit together."""
    for name, table in TABLES.items():
        given = getattr(config, name)
        if not isinstance(given, table) and not (
            given is None and getattr(EngineConfig, name) is None
        ):
            raise TypeError(f"{name}={given!r}: expected a fusee.{table.__name__}")
    for setting in SETTINGS.values():
        value = setting.value_in(config)
        if value is not MISSING:
            setting.check(value)
    try:
        parse_server_url(os.fspath(config.dir))
    except ValueError as error:
        raise ConfigError(str(error)) from None
    check_backup(config)


def check_backup(config: EngineConfig) -> None:
    """Raise `ConfigError` if the backup's settings do not fit each other or the directory."""
    backup = config.backup
    if backup is None:
        return
    if os.fspath(config.dir) == MEMORY:
        raise ConfigError("an engine in memory cannot be backed up; give it a directory")
    if parse_server_url(os.fspath(config.dir)) is not None:
        return  # Only the server reads this table, from a file that it may share with its workers.
    url = os.fspath(backup.url).removeprefix("file://")
    if "://" not in url and Path(url).resolve().is_relative_to(Path(config.dir).resolve()):
        raise ConfigError(
            f"backup.url ({url}) is inside the data directory, and would be lost with it; choose"
            " a path on another disk"
        )
    if seconds(backup.retention) > ARCHIVE_BASES_MAX * seconds(backup.base_interval):
        raise ConfigError(
            f"the backup would keep more than {ARCHIVE_BASES_MAX:,} bases; shorten"
            " backup.retention or lengthen backup.base_interval"
        )


def json_schema() -> dict[str, Any]:
    """Return the JSON Schema of `fusee.toml`."""

    def table(prefix: str) -> dict[str, Any]:
        properties: dict[str, Any] = {}
        for key, one in SETTINGS.items():
            owner, _, name = key.rpartition(".")
            if owner == prefix:
                default = {} if one.default in (None, MISSING, ()) else {"default": one.default}
                properties[name] = {"description": one.description, **one.type.schema, **default}
        # Nothing is required: the environment may supply any key.
        return {"type": "object", "properties": properties, "additionalProperties": False}

    schema = table("")
    schema["properties"] |= {name: table(name) for name in TABLES}
    dialect = "https://json-schema.org/draft/2020-12/schema"
    return {"$schema": dialect, "title": "fusee.toml", **schema}
