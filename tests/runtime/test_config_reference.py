"""The manual, the JSON Schema, `Engine.open` and `Cluster` have the same settings."""

from __future__ import annotations

import inspect
import json
import re
from pathlib import Path

import pytest

from fusee import Cluster, Engine
from fusee.runtime.config import SETTINGS, TABLES, json_schema
from fusee.runtime.config_loader import load_config

pytestmark = pytest.mark.manual

PAGE = (Path(__file__).parents[2] / "docs/reference/configuration.md").read_text()


def reference_rows():
    """Return the table that the page must have."""
    top = json_schema()["properties"]
    tables = {f"{t}.{key}": one for t in TABLES for key, one in top.pop(t)["properties"].items()}
    rows = []
    for key, entry in (top | tables).items():
        default = f"`{json.dumps(entry['default'])}`" if "default" in entry else "none"
        default = "required" if SETTINGS[key].is_required else default
        description = entry["description"].replace("<", "&lt;")
        rows.append(f"| `{key}` | {SETTINGS[key].type.label} | {default} | {description} |")
    return rows


def test_the_reference_lists_exactly_the_settings_of_the_schema():
    table = PAGE.partition("## Settings")[2].partition("\n## ")[0]

    assert re.findall(r"^\| `.*", table, re.MULTILINE) == reference_rows()


def test_the_example_of_the_page_is_a_valid_file(tmp_path):
    (tmp_path / "fusee.toml").write_text(PAGE.partition("```toml\n")[2].partition("```")[0])

    assert load_config(tmp_path / "fusee.toml", {}).config.cluster.replicas["c"] == "10.0.4.13:7001"


def test_each_setting_is_an_argument_of_the_same_name():
    of_open = set(inspect.signature(Engine.open).parameters) - {
        "workflows",
        "interceptors",
        "limits",
        "queues",
        "config",
    }
    renamed = {"path": "dir", "key": "encryption_key_file"}
    of_cluster = inspect.signature(Cluster).parameters

    assert {key.partition(".")[0] for key in SETTINGS} - {"server"} == {
        renamed.get(n, n) for n in of_open
    }
    assert {key for key in SETTINGS if "cluster." in key} == {f"cluster.{n}" for n in of_cluster}
    for name, parameter in of_cluster.items():
        setting = SETTINGS[f"cluster.{name}"]
        assert parameter.default == (parameter.empty if setting.is_required else setting.default)
