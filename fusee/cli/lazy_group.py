"""A command group that imports only the subcommand that runs."""

from __future__ import annotations

import importlib
from collections.abc import Iterator, Mapping
from typing import Any, cast

import click


class LazyGroup(click.Group):
    """A group whose subcommands are imported when they are chosen.

    Importing all of them would import the engine, which doubles the time of a command that only
    asks a question.
    """

    def __init__(self, *args: Any, homes: Mapping[str, str] | None = None, **kwargs: Any) -> None:
        """`homes` gives each subcommand's module, or "module:attribute" if the names differ."""
        super().__init__(*args, **kwargs)
        self.commands = cast("dict[str, click.Command]", _Commands(homes or {}))


class _Commands(Mapping[str, click.Command]):
    """The subcommands by name. Click also reads the names to correct a misspelt one."""

    def __init__(self, homes: Mapping[str, str]) -> None:
        self._homes = homes

    def __getitem__(self, name: str) -> click.Command:
        module, _, attribute = self._homes[name].partition(":")
        home = importlib.import_module(module)
        command: click.Command = getattr(home, attribute or name.replace("-", "_"))
        return command

    def __iter__(self) -> Iterator[str]:
        return iter(self._homes)

    def __len__(self) -> int:
        return len(self._homes)
