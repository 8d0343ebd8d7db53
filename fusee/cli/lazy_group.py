"""A command group that imports only the subcommand that runs."""

import importlib
import importlib.util
from collections.abc import Iterator, Mapping
from typing import Any, cast

import click


class LazyGroup(click.Group):
    """A group whose subcommands are imported when they are chosen.

    Importing all of them would import the engine, which doubles the time of a command that only
    asks a question.
    """

    def __init__(
        self, *args: Any, homes: Mapping[str, str] | None = None, package: str = "", **kwargs: Any
    ) -> None:
        """`homes` gives each subcommand's module, or "module:attribute" if the names differ.

        A subcommand needs no entry there if its module in `package` has its name.
        """
        super().__init__(*args, **kwargs)
        self.commands = cast("dict[str, click.Command]", _Commands(homes or {}, package))


class _Commands(Mapping[str, click.Command]):
    """The subcommands by name. Click also reads the names to correct a misspelt one."""

    def __init__(self, homes: Mapping[str, str], package: str) -> None:
        self._homes = homes
        self._package = package

    def __getitem__(self, name: str) -> click.Command:
        identifier = name.replace("-", "_")
        home = self._homes.get(name) or self._home_in_package(identifier)
        module, _, attribute = home.partition(":")
        command = getattr(importlib.import_module(module), attribute or identifier, None)
        if not isinstance(command, click.Command):
            raise KeyError(name)
        return command

    def _home_in_package(self, identifier: str) -> str:
        module = f"{self._package}.{identifier}"
        if not (self._package and identifier.isidentifier() and importlib.util.find_spec(module)):
            raise KeyError(identifier)
        return module

    def __iter__(self) -> Iterator[str]:
        yield from self._homes
        if self._package:
            import pkgutil  # Only the help and a misspelt name need the list.

            for module in pkgutil.iter_modules(importlib.import_module(self._package).__path__):
                name = module.name.replace("_", "-")
                if name not in self._homes and name in self:
                    yield name

    def __len__(self) -> int:
        return sum(1 for _ in self)
