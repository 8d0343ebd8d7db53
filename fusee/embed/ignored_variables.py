"""Refuse to ignore a variable that asks for encryption, a backup or a group.

A program that gives a directory reads neither the variables nor a file. Its operator would
otherwise believe in a protection that the data does not have.
"""

import os
from collections.abc import Collection
from typing import Final

from fusee.base.addresses import parse_server_url
from fusee.base.errors import ConfigError
from fusee.base.language import worded
from fusee.runtime.config import CLUSTER, MEMORY, SETTINGS, StrPath
lazy from fusee.runtime.config_loader import keys_in_file

KEY: Final = "encryption_key_file"
BACKUP: Final = "backup"
_CONFIG_VARIABLE: Final = "FUSEE_CONFIG"
_PROTECTIONS: Final = {
    KEY: (KEY, "store plain text", "key"),
    "backup.url": (BACKUP, "have no backup", "backup"),
    "cluster.me": (CLUSTER, "keep the only copy of its data", "cluster"),
    "cluster.replicas": (CLUSTER, "keep the only copy of its data", "cluster"),
}
"""By setting: its table or its own name, the result of ignoring it, and the argument for it."""


def refuse_ignored_variables(directory: StrPath, chosen: Collection[str]) -> None:
    """Raise `ConfigError` for such a variable, unless `chosen` has its table or its setting."""
    path = os.fspath(directory)
    if path == MEMORY:
        return
    if parse_server_url(path) is not None:
        chosen = {*chosen, BACKUP, CLUSTER}  # They belong to the server.
    wanted = [key for key, (name, _, _) in _PROTECTIONS.items() if name not in chosen]
    in_file = _settings_of_named_file() if wanted else ()
    for key in wanted:
        name, result, argument = _PROTECTIONS[key]
        if os.environ.get(variable := SETTINGS[key].variable, "").strip():
            source = variable
        elif key in in_file:
            source = f"{key} in the file of {_CONFIG_VARIABLE}"
        else:
            continue
        advice = worded(
            f"Leave the path out of Engine.open and set FUSEE_DIR={path}, or pass `{argument}=`."
            " To ignore the environment on purpose, as in a test, pass config=fusee.EngineConfig()",
            f"Leave the directory out and set FUSEE_DIR={path}, or pass the setting `{name}`. To"
            " ignore the variable on purpose, as in a test, unset it",
        )
        raise ConfigError(
            f"an engine that is given {path!r} reads no settings from the environment, so it would"
            f" ignore {source} and {result}. {advice}"
        )


def _settings_of_named_file() -> Collection[str]:
    if not (file := os.environ.get(_CONFIG_VARIABLE, "").strip()):
        return ()
    return keys_in_file(file)
