"""The generated files: the three schemas, what each emitter makes of them, and a manual page."""

from __future__ import annotations

import json
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

from protocol.emitters import go, java, rust, typescript
from protocol.reader import read_model
from protocol.sources.diagnostics import diagnostics_page
from protocol.sources.errors import error_list
from protocol.sources.host import host_schema
from protocol.sources.http_api import api_document

if TYPE_CHECKING:
    from collections.abc import Callable

    from protocol.model import Model

ROOT = Path(__file__).parent.parent
EMITTERS: dict[str, Callable[[Model], dict[str, str]]] = {
    "typescript/src/generated": typescript.emit,
    "go": go.emit,
    "rust/src/generated": rust.emit,
    "java/src/generated/fusee": java.emit,
}
"""By folder, the function that returns the text of each generated file in it."""
_PATTERNS = {"go": "**/*_gen.go", "java/src/generated/fusee": "**/*.java"}
"""Which files are generated, for each folder that also has others."""
_LINE_MAX = 100


def generated_files() -> dict[str, str]:
    """Return the text that each generated file must have, by its path below `ROOT`."""
    schemas = {
        "protocol/host.schema.json": host_schema(),
        "protocol/openapi.json": api_document(),
        "protocol/errors.json": error_list(),
    }
    files = {path: _json_text(_ordered(schema)) + "\n" for path, schema in schemas.items()}
    model = read_model(*map(json.loads, files.values()))  # Emitters see only what is published.
    files["docs/fix/diagnostic-codes.md"] = diagnostics_page()
    for folder, emit in EMITTERS.items():
        files |= {f"{folder}/{name}": text for name, text in emit(model).items()}
    return files


def stale_paths(files: dict[str, str], root: Path = ROOT) -> list[str]:
    """Return the paths of the files that are missing, differ, or are no longer generated."""
    emitted = (path for one in EMITTERS for path in (root / one).glob(_PATTERNS.get(one, "[!.]*")))
    paths = {*files, *(path.relative_to(root).as_posix() for path in emitted)}
    return [path for path in sorted(paths) if _text_of(root / path) != files.get(path)]


def _text_of(path: Path) -> str | None:
    return path.read_text(encoding="utf-8") if path.exists() else None


def _ordered(node: Any) -> Any:
    """Sort each union. Python caches annotations, so their order depends on earlier imports."""
    if isinstance(node, list):
        return [_ordered(one) for one in cast("list[object]", node)]
    if not isinstance(node, dict):
        return node
    found = {key: _ordered(one) for key, one in cast("dict[str, Any]", node).items()}
    if "anyOf" in found:
        found["anyOf"].sort(key=_place_in_union)
    return found


def _place_in_union(schema: dict[str, Any]) -> tuple[bool, str]:
    return schema.get("type") == "null", json.dumps(schema)


def _json_text(node: Any, indent: str = "", used: int = 0) -> str:
    """Write JSON with each part on one line if it fits, so that a change has a short diff."""
    line = json.dumps(node)
    if not isinstance(node, dict | list) or len(indent) + used + len(line) < _LINE_MAX:
        return line
    if isinstance(node, dict):
        members = [(f'"{key}": ', one) for key, one in cast("dict[str, Any]", node).items()]
    else:
        members = [("", one) for one in cast("list[object]", node)]
    inner = indent + "  "
    lines = ",\n".join(inner + key + _json_text(one, inner, len(key)) for key, one in members)
    return f"{line[0]}\n{lines}\n{indent}{line[-1]}"
