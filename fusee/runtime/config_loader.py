"""Read an `EngineConfig` from `fusee.toml` and the `FUSEE_*` variables.

A variable wins over the file, and the file over the default. Every error names the line or the
variable, and what to write instead.
"""

import os
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, cast

import msgspec

from fusee.base.diagnostics.entry import Finding
from fusee.base.errors import ConfigError
from fusee.base.logging import logger
from fusee.base.patterns import lazy_pattern
from fusee.base.text import decode_text
from fusee.runtime.config import (
    CLUSTER,
    MEMORY,
    SETTINGS,
    TABLES,
    ClusterConfig,
    EngineConfig,
    Setting,
    StrPath,
    policy_of,
)

CONFIG_VARIABLE = "FUSEE_CONFIG"
DEFAULT_FILES = (Path("fusee.toml"), Path("/etc/fusee/fusee.toml"))
"""Without `config=` and `FUSEE_CONFIG`, the first of these that exists is read."""
DEFAULT_ORIGIN = "default"
_COMMAND_VARIABLES = {
    CONFIG_VARIABLE,
    "FUSEE_SEED",
    "FUSEE_TEST_SEED",
    "FUSEE_TLS_CERT",
    "FUSEE_TLS_KEY",
    "FUSEE_TLS_CA",
}
_WRAPPING_TABLES = {"fusee": "fusee", "engine": "engine", "tool": "tool.fusee"}
"""By their first key, the headers that people put above the settings out of habit."""
_LONG_DURATIONS = ("backup.retention", "backup.base_interval")
"""The settings that people think of in days."""
_TABLE_HEADER = lazy_pattern(r"\s*\[+([^\]]*)\]")


@dataclass(frozen=True, slots=True)
class LoadedConfig:
    """A configuration, and where it came from."""

    config: EngineConfig
    file: Path | None
    origins: Mapping[str, str]
    """For each key that was set, its variable, or its file and line."""
    findings: tuple[Finding, ...]
    """Misspelt variables, and numbers that probably lack a unit."""

    def report(self, config: EngineConfig | None = None) -> None:
        """Log the findings, and raise `ConfigError` for one that `config` makes an error."""
        policy = policy_of(config or self.config)
        for one in self.findings:
            logger("fusee").diagnose_or_refuse(one.code, one.text, policy=policy)


class _Entry(msgspec.Struct, frozen=True):
    setting: Setting
    value: Any
    origin: str


def load_config(
    file: StrPath | None = None,
    environment: Mapping[str, str] = os.environ,
    *,
    for_client: bool = False,
    overrides: Mapping[str, Any] | None = None,
) -> LoadedConfig:
    """Read the configuration; `file` replaces the one that would be found. Raises `ConfigError`.

    `for_client` is for a program that talks to a group without being a replica: `cluster.me` may
    then be missing, and is empty in that case. `overrides` has the form of the file, and wins
    over the variables.
    """
    path = _find_file(file, environment)
    entries = [*(_file_entries(path) if path else ()), *_environment_entries(environment)]
    entries += _given_entries(overrides or {})
    winners = {entry.setting.key: entry for entry in entries}
    for entry in winners.values():
        _check_entry(entry)
    values = {key: entry.value for key, entry in winners.items() if "." not in key}
    for name, table in TABLES.items():
        if name != CLUSTER and (own := _values_of_table(winners, name)):
            _check_required(name, winners)
            values[name] = table(**own)
    config = EngineConfig(**values, cluster=_cluster_of(winners, for_client))
    origins = {key: entry.origin for key, entry in winners.items()}
    findings = [Finding("misspelt-variable", text) for text in _misspelt_variables(environment)]
    findings += [Finding("duration-without-unit", text) for text in _bare_numbers(winners)]
    return LoadedConfig(config, path, origins, tuple(findings))


def keys_in_file(file: StrPath) -> set[str]:
    """Return the keys that a file sets, which variables may complete. Raises `ConfigError`."""
    return {entry.setting.key for entry in _file_entries(Path(file).expanduser())}


def _check_entry(entry: _Entry) -> None:
    try:
        entry.setting.check(entry.value)
    except (ValueError, TypeError) as error:
        raise ConfigError(f"{entry.origin}: {error}") from None


def load_process_config(overrides: Mapping[str, Any] | None = None) -> EngineConfig:
    """Return the few settings of a process that has no engine, and so reads no file."""
    keys = "strict", "diagnostics", "step_processes", "step_process_calls", "step_process_setup"
    variables = {SETTINGS[key].variable: os.environ.get(SETTINGS[key].variable, "") for key in keys}
    given = {key: value for key, value in (overrides or {}).items() if key in keys}
    return load_config(os.devnull, variables, overrides=given).config


def _bare_numbers(entries: Mapping[str, _Entry]) -> Iterator[str]:
    for key in _LONG_DURATIONS:
        if (entry := entries.get(key)) and isinstance(entry.value, int | float):
            number = str(entry.value).removesuffix(".0")
            yield (
                f"{entry.origin}: {key} = {number} has no unit, so it means {number} seconds; write"
                f' "{number}d" for days, or "{number}s" if you mean seconds'
            )


def _find_file(file: StrPath | None, environment: Mapping[str, str]) -> Path | None:
    named = file or environment.get(CONFIG_VARIABLE, "").strip()
    if named:
        return Path(named).expanduser()
    return next((path for path in DEFAULT_FILES if os.path.exists(path)), None)


def _cluster_of(entries: Mapping[str, _Entry], for_client: bool) -> ClusterConfig | None:
    own = {key: entry for key, entry in entries.items() if key.startswith(f"{CLUSTER}.")}
    if not own:
        return None
    if for_client:
        me = SETTINGS[f"{CLUSTER}.me"]
        own.setdefault(me.key, _Entry(me, "", DEFAULT_ORIGIN))
    _check_required(CLUSTER, own)
    return ClusterConfig(**_values_of_table(own, CLUSTER))


def _check_required(table: str, entries: Mapping[str, _Entry]) -> None:
    """Raise `ConfigError` if a table that is used lacks a setting that has no default."""
    own = {key: entry for key, entry in entries.items() if key.startswith(f"{table}.")}
    for setting in SETTINGS.values():
        if setting.is_required and setting.key.startswith(f"{table}.") and setting.key not in own:
            first = next(iter(own.values()))
            raise ConfigError(
                f"{first.origin} sets {first.setting.key}, so {setting.key} is needed too: add it"
                f" to the table [{table}], or set {setting.variable}"
            )


def _values_of_table(entries: Mapping[str, _Entry], table: str) -> dict[str, Any]:
    prefix = f"{table}."
    return {k.removeprefix(prefix): one.value for k, one in entries.items() if k.startswith(prefix)}


def _converted(setting: Setting, value: object, base: Path | None) -> Any:
    """Return a value in the type of its field. `base` is where relative paths start."""
    if not isinstance(value, str):
        return value
    if setting.type.is_path and value and value != MEMORY and ":/" not in value:
        path = os.path.expanduser(value)
        return path if base is None else str(base / path)
    return setting.type.parse(value.strip())


def _given_entries(document: Mapping[str, Any]) -> Iterator[_Entry]:
    for key, value in _flattened(document):
        if key not in SETTINGS:
            raise ConfigError(f"unknown setting {key!r}; {_advice_for(key, value)}")
        yield _Entry(SETTINGS[key], _converted(SETTINGS[key], value, None), "the program")


# ------------------------------------------------------------ the environment


def _environment_entries(environment: Mapping[str, str]) -> Iterator[_Entry]:
    for setting in SETTINGS.values():
        # An empty variable counts as unset, which is what shells and Compose files mean by it.
        if text := environment.get(setting.variable, "").strip():
            yield _Entry(setting, _converted(setting, text, None), setting.variable)


def _misspelt_variables(environment: Mapping[str, str]) -> Iterator[str]:
    """An unknown variable is no error: Kubernetes sets some for a service that is named fusee."""
    known = {setting.variable for setting in SETTINGS.values()} | _COMMAND_VARIABLES
    for name in sorted(environment):
        if name.startswith("FUSEE_") and name not in known:
            for nearest in _nearest(name, known, cutoff=0.88):
                yield f"the variable {name} is not a setting; did you mean {nearest}?"


def _nearest(word: str, known: Iterable[str], *, cutoff: float) -> list[str]:
    from difflib import get_close_matches  # Only a mistake needs it.

    return get_close_matches(word, known, n=1, cutoff=cutoff)


# ------------------------------------------------------------ the file


def _file_entries(path: Path) -> Iterator[_Entry]:
    import tomllib  # Many processes have no file.

    text = _read_text(path)
    lines = text.split("\n")
    try:
        document = tomllib.loads(text)
    except tomllib.TOMLDecodeError as error:
        raise ConfigError(_syntax_message(path, lines, str(error))) from None
    except RecursionError:
        raise ConfigError(f"{path}: a value is nested too deeply; no setting needs that") from None
    for key, value in _flattened(document):
        line = _line_of(key, lines)
        origin = f"{path}:{line}" if line else str(path)
        if key not in SETTINGS:
            raise ConfigError(f"{origin}: unknown key {key!r}; {_advice_for(key, value)}")
        setting = SETTINGS[key]
        yield _Entry(setting, _converted(setting, value, path.absolute().parent), origin)


def _read_text(path: Path) -> str:
    try:
        data = path.read_bytes()
    except OSError as error:
        raise ConfigError(
            f"cannot read the configuration file {path}: {error.strerror}. Correct the path or the"
            f" permissions, or name another file with {CONFIG_VARIABLE}"
        ) from None
    try:
        return decode_text(data).replace("\r\n", "\n")
    except UnicodeDecodeError as error:
        line = data.count(b"\n", 0, error.start) + 1
        raise ConfigError(f"{path}:{line}: this is not UTF-8; save the file as UTF-8") from None


def _flattened(document: Mapping[str, Any]) -> Iterator[tuple[str, Any]]:
    for key, value in document.items():
        if key in TABLES and isinstance(value, dict):
            table = cast("dict[str, Any]", value)
            yield from ((f"{key}.{name}", inner) for name, inner in table.items())
        else:
            yield key, value


def _line_of(key: str, lines: list[str]) -> int | None:
    """Return the first line that sets a key or its inline table; `tomllib` keeps no positions."""
    table = ""
    for number, line in enumerate(lines, 1):
        if header := _TABLE_HEADER.match(line):
            table = written = re.sub(r"[\s\"']", "", header[1])
        else:
            name = re.sub(r"[\s\"']", "", line.partition("=")[0])
            written = f"{table}.{name}" if table else name
        is_inline_table = not header and written == key.partition(".")[0]
        if written == key or written.startswith(f"{key}.") or is_inline_table:
            return number
    return None


def _advice_for(key: str, value: object) -> str:
    table, _, name = key.rpartition(".")
    if key in _WRAPPING_TABLES and isinstance(value, dict):
        return f"remove the line [{_WRAPPING_TABLES[key]}]: the settings are at the top level"
    if key in TABLES:
        return f"write it as a table, [{key}]"
    if table and name in SETTINGS:
        return f"move it above the line [{table}]"
    if homes := [f"[{one}]" for one in TABLES if f"{one}.{name}" in SETTINGS]:
        return f"move it below the line {' or '.join(homes)}"
    # If several tables have a key of one name, suggest that of the table in which it was written.
    known = sorted((*SETTINGS, *TABLES), key=lambda one: one.rpartition(".")[0] == table)
    by_name = {one.rpartition(".")[2]: one for one in known}
    nearest = _nearest(name.lower().replace("-", "_"), by_name, cutoff=0.5)
    if nearest:
        return f"did you mean {by_name[nearest[0]]!r}?"
    return "`fusee config schema` lists the keys"


def _syntax_message(path: Path, lines: list[str], error: str) -> str:
    found = re.search(r" \(at line (\d+), column \d+\)", error)
    number = int(found[1]) if found else len(lines)
    line, reason = lines[number - 1], error.partition(" (at ")[0]
    if re.search("[“”‘’]", line):
        fix = 'replace the typographic quotes with straight ones (")'
    elif re.search(r"=\s*(True|False)\b", line):
        fix = "write true and false in lower case"
    elif "overwrite" in reason or "twice" in reason:
        fix = "keep only one of the two definitions"
    elif "\\" in line:
        fix = "put text that has backslashes into single quotes"
    else:
        fix = 'write key = value, with text, durations and addresses in quotes: drain = "10s"'
    return f"{path}:{number}: invalid TOML ({reason}); {fix}"
