"""Turn the arguments of `Engine.open` into a checked configuration, before anything is opened."""

import os
import re
import sys
from collections.abc import Callable
from dataclasses import asdict, replace
from typing import Any

from msgspec import UNSET

from fusee.base.addresses import parse_server_url
from fusee.base.errors import ConfigError, EngineError
from fusee.embed.ignored_variables import BACKUP, KEY, refuse_ignored_variables
from fusee.io.encryption.keys import KeySource, cipher_of, load_keys, read_key_file
from fusee.runtime.config import (
    CLUSTER,
    MEMORY,
    SETTINGS,
    BackupConfig,
    EngineConfig,
    StrPath,
    check_config,
)
lazy from fusee.record.encryption.cipher import Cipher
lazy from fusee.runtime.cluster import Cluster
lazy from fusee.runtime.config_loader import LoadedConfig, load_config


def resolve_config(
    source: StrPath | EngineConfig | None,
    cluster: Cluster | None,
    *,
    lacks_key: bool = False,
    **arguments: Any,
) -> tuple[EngineConfig, Cluster | None]:
    """Return the configuration of an engine, and its cluster. Arguments win over `source`.

    `arguments` are fields of `EngineConfig`, each of them `UNSET` if the caller left it out. A
    caller that gives a directory and no source gets neither a file nor the environment, except for
    `FUSEE_BUILD` and the switches: the deploy sets those, and the program need not know of them.
    It is refused if that would drop a backup, a group, or with `lacks_key` a key.
    """
    _check_python()
    given = {name: value for name, value in arguments.items() if value is not UNSET}
    if "dir" in given and not os.fspath(given["dir"]):
        raise ValueError("the path of the engine's directory is empty")
    if isinstance(given.get("backup"), str | os.PathLike):
        given["backup"] = BackupConfig(url=given["backup"])
    if isinstance(source, EngineConfig) or (source is None and "dir" in given):
        config = with_build_variable(replace(source or EngineConfig(), **given))
        check_config(config)
        if source is None:
            is_chosen = {KEY: not lacks_key, BACKUP: BACKUP in given, CLUSTER: cluster is not None}
            refuse_ignored_variables(config.dir, [name for name in is_chosen if is_chosen[name]])
        if is_server_url(config):
            return _checking_deploys(_for_worker(config, cluster, given)), None
        _refuse_other_url(config)
        chosen = _checked_cluster(config, cluster)
        return (config, None) if chosen is None else (_checking_deploys(config), chosen)
    loaded = load_config(source)
    config = with_build_variable(replace(loaded.config, **given))
    check_config(config)
    loaded.report(config)
    if is_server_url(config):
        return _checking_deploys(_for_worker(config, cluster, given)), None
    _refuse_other_url(config)
    chosen = _checked_cluster(config, cluster or cluster_of(replace(loaded, config=config)))
    return (config, None) if chosen is None else (_checking_deploys(config), chosen)


def _checking_deploys(config: EngineConfig) -> EngineConfig:
    """Apply the default of a replica or a worker. Alone, an engine opens and holds the runs."""
    return replace(config, deploy_check=True) if config.deploy_check is None else config


def with_build_variable(config: EngineConfig) -> EngineConfig:
    """Return a configuration with the build of `FUSEE_BUILD`, unless it has one already."""
    setting = SETTINGS["build"]
    build = os.environ.get(setting.variable, "").strip()
    if config.build is not None or not build:
        return config
    try:
        setting.check(build)
    except ValueError as error:
        raise ConfigError(f"{setting.variable}: {error}") from None
    return replace(config, build=build)


def with_default_build(config: EngineConfig, digest: Callable[[], str | None]) -> EngineConfig:
    """Return a configuration whose build is the digest of the code, unless it names a build."""
    return config if config.build else replace(config, build=digest())


def is_server_url(config: EngineConfig) -> bool:
    """Return whether a checked configuration is that of a worker or client."""
    return parse_server_url(os.fspath(config.dir)) is not None


def _refuse_other_url(config: EngineConfig) -> None:
    """Refuse a misspelt URL, which would otherwise silently become a new standalone directory."""
    path = os.fspath(config.dir)
    if re.match(r"[A-Za-z][A-Za-z0-9+.-]+://", path) and not os.path.isdir(path):
        raise ConfigError(
            f"{path!r} is neither a directory nor the URL of a server; write fusee://HOST:PORT or"
            " fusee+unix:///path/to/server.sock"
        )


def _for_worker(
    config: EngineConfig, cluster: Cluster | None, given: dict[str, Any]
) -> EngineConfig:
    """Drop the server's tables, which a shared file may have. Refuse them as arguments."""
    if cluster is not None or given.get("backup") is not None:
        name = "backup" if cluster is None else "cluster"
        raise ConfigError(
            f"{name}= belongs to the process that has the data directory: configure it for"
            " `fusee server`, and not for an engine that is given the URL of a server"
        )
    return replace(config, cluster=None, backup=None)


def resolve_cipher(key: KeySource | None, config: EngineConfig) -> Cipher | None:
    """Return the cipher for `key` or else for the configured key file. Raises `ConfigError`."""
    if key is not None:
        return cipher_of(load_keys(key))
    if config.encryption_key_file is not None:
        return cipher_of(read_key_file(config.encryption_key_file))
    return None


def cluster_of(loaded: LoadedConfig) -> Cluster | None:
    """Return the cluster that a file or the environment describes. Raises `ConfigError`."""
    try:
        return _checked_cluster(loaded.config, None)
    except ValueError as error:
        origins = [place for key, place in loaded.origins.items() if key.startswith(f"{CLUSTER}.")]
        raise ConfigError(f"[{CLUSTER}] ({', '.join(dict.fromkeys(origins))}): {error}") from None


def _checked_cluster(config: EngineConfig, cluster: Cluster | None) -> Cluster | None:
    if cluster is None and config.cluster is not None:
        cluster = Cluster(**asdict(config.cluster))
    if cluster is not None and os.fspath(config.dir) == MEMORY:
        raise ValueError(
            "a replica of a cluster needs a directory, because its log must survive a restart;"
            " pass a path instead of ':memory:'"
        )
    return cluster


def _check_python() -> None:
    if sys.flags.optimize:
        raise EngineError(
            "Fusee refuses to run under python -O, which removes the assertions that protect its"
            " log; start Python without -O and without PYTHONOPTIMIZE"
        )
    if "free-threading build" in sys.version and os.environ.get("FUSEE_ALLOW_FREE_THREADED") != "1":
        raise EngineError(
            "free-threaded Python is not tested; set FUSEE_ALLOW_FREE_THREADED=1 to try it"
        )
