"""Which settings the replicas of a group compare (AD-21).

A setting must agree if a failover would otherwise change what runs do, lose data, or switch
something off. Each setting is in exactly one of the four collections below, and
`tests/runtime/test_shared_settings.py` fails for a new one until it is.
"""

import os
from collections.abc import Callable
from typing import Any

from fusee.base.checksum import hash128
from fusee.base.durations import seconds
from fusee.base.replica_settings import LISTEN, MODE, NOT_SET, ReplicaSettings
from fusee.runtime.config import BACKUP, SETTINGS, EngineConfig
lazy from fusee.record.encryption.cipher import Cipher
lazy from fusee.sdk.registry import Registry


def _plain(value: object) -> str:
    return NOT_SET if value is None else str(value).lower()


def _name(value: str | None) -> str:
    return NOT_SET if value is None else value


def _duration(value: Any) -> str:
    return f"{seconds(value):.15g} s"


def _whether_set(value: object) -> str:
    return NOT_SET if value is None else "set"


def _endpoint(value: str | None) -> str:
    """The check of this setting refuses a URL with credentials."""
    return NOT_SET if value is None else value.rstrip("/")


def _location(value: str | os.PathLike[str]) -> str:
    url = os.fspath(value).removeprefix("file://")
    location = url.rstrip("/") if "://" in url else os.path.abspath(url)
    return location.encode(errors="backslashreplace").decode()


COMPARED: dict[str, Callable[[Any], str]] = {
    "public_url": _whether_set,  # Each replica may name its own address, perhaps with a password.
    "journal_operations": _plain,
    "journal_bytes": _plain,
    "stream_bytes": _plain,
    "check_inputs": _plain,
    "open_children": _plain,
    "child_depth": _plain,
    "backup.url": _location,
    "backup.endpoint": _endpoint,
    "backup.interval": _duration,
    "backup.base_interval": _duration,
    "backup.retention": _duration,
    "backup.backlog_bytes": _plain,
}
"""The settings that must agree. Each function gives equal values the same text, without secrets."""
_BACKUP_KEYS = [key for key in COMPARED if key.startswith(f"{BACKUP}.")]

COMPARED_BY_SERVERS: dict[str, Callable[[Any], str]] = {LISTEN: _whether_set, "application": _name}
"""The settings that must agree and that only a server reads."""

COMPARED_BY_KEY_IDS = ("encryption_key_file", "defer_encryption")
"""These differ in each rotation, so `fusee.runtime.takeover_check` judges them by their effect."""

NOT_COMPARED = {
    "It concerns only this process, its machine or its own ports.": """
        dir health ui api on_stop systemd_notify telemetry wait drain blocked_after cluster.me
        cluster.listen web.actions web.decrypt web.token_file web.cert_file web.key_file
        web.client_ca_file web.proxy_header web.trusted_proxies web.trust_application web.hosts
        web.roles server.socket server.share_socket server.cert_file server.key_file
        server.ca_file server.plain deploy_check deploy_check_timeout cluster.hang_timeout
        step_process_setup
    """,
    "A rolling restart changes it, and no replay depends on it.": """
        strict diagnostics accept_unknown_workflows
    """,
    "It names the code of a deploy, which the replicas get one at a time.": """
        build accept_inputs_for
    """,
    "It fits the engine to its machine, and changes only the speed.": """
        sync_threads async_steps step_processes step_process_calls memory_bytes
    """,
    "Replicas that disagree cannot connect, which the status reports.": """
        cluster.name cluster.certificates cluster.cert_file cluster.key_file cluster.ca_file
        cluster.plain
    """,
    "The group's member table replaces it.": "cluster.replicas",
    "The protocol announces it, and is safe with different values (N-15).": """
        cluster.silence_timeout cluster.max_silence_timeout
    """,
    "The primary tells its workers the value that it uses.": """
        web.step_lease server.lease server.grace
    """,
    "Each replica reads the backup, and reports it if this keeps it from doing so.": """
        backup.region backup.path_style backup.credentials_file backup.ca_file
    """,
    "No replica reads it.": """
        worker.name worker.certificates worker.cert_file worker.key_file worker.ca_file worker.plain
        worker.exit_after fleet
    """,
}
"""The settings that may differ, by the reason."""


def settings_of(config: EngineConfig, registry: Registry, cipher: Cipher | None) -> ReplicaSettings:
    """Return what a replica that runs workflows announces to its peers and to operators."""
    own = [key for key in COMPARED if key not in _BACKUP_KEYS]
    values = {MODE: "embedded"} | _texts(config, own) | _backup_texts(config)
    return ReplicaSettings(
        values=values,
        key_ids=() if cipher is None else cipher.key_ids,
        wants_encryption=cipher is not None and not config.defer_encryption,
        code=hash128(repr(sorted(registry.code)).encode()).hex(),
        build=config.build,
        checks_deploy=bool(config.deploy_check) and not registry.is_empty,
    )


def settings_of_server(config: EngineConfig) -> ReplicaSettings:
    """Return what a replica of a server announces. Only its workers read the other settings."""
    own = {key: text(SETTINGS[key].value_in(config)) for key, text in COMPARED_BY_SERVERS.items()}
    return ReplicaSettings({MODE: "server"} | own | _backup_texts(config))


def _backup_texts(config: EngineConfig) -> dict[str, str]:
    return {"backup.url": NOT_SET} if config.backup is None else _texts(config, _BACKUP_KEYS)


def _texts(config: EngineConfig, keys: list[str]) -> dict[str, str]:
    return {key: COMPARED[key](SETTINGS[key].value_in(config)) for key in keys}
