"""Apply the variables that restore an earlier release's behaviour, however the engine is opened.

A program that gives a path reads no other setting from the environment, and these must need no
change of its code. What the program has set itself still wins.
"""

from __future__ import annotations

import os
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from fusee.runtime.config import SETTINGS

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

    from fusee.base.diagnostics.entry import Action
    from fusee.runtime.cluster import Cluster
    from fusee.runtime.config import EngineConfig

_NAN_CODE = "nan-text"


def with_switches(config: EngineConfig, given: Collection[str]) -> EngineConfig:
    """Return a configuration with the switches. `given` names the program's own arguments."""
    if "record_errors_on_close" not in given and _read("record_errors_on_close"):
        config = replace(config, record_errors_on_close=True)
    actions: Mapping[str, Action] = _read("diagnostics", containing=_NAN_CODE) or {}
    if _NAN_CODE in actions:
        diagnostics = {_NAN_CODE: actions[_NAN_CODE], **(config.diagnostics or {})}
        config = replace(config, diagnostics=diagnostics)
    return config


def with_hang_switch(cluster: Cluster | None) -> Cluster | None:
    """Return a cluster with the variable's `hang_timeout`, unless it has one already."""
    if (
        cluster is None
        or cluster.timing.hang_ns
        or (limit := _read("cluster.hang_timeout")) is None
    ):
        return cluster
    from fusee.runtime.cluster import with_hang_timeout  # A standalone engine does not load it.

    return with_hang_timeout(cluster, limit)


def _read(key: str, containing: str = "") -> Any:
    """Return the checked value of a setting's variable, or None. Raises `ConfigError`."""
    text = os.environ.get(SETTINGS[key].variable, "").strip()
    if not text or containing not in text:
        return None
    from fusee.runtime.config_loader import read_variable  # Few processes have such a variable.

    return read_variable(SETTINGS[key], text)
