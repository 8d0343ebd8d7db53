"""The faults and the differences of configuration that the health level draws.

None says whether it is harmful. That depends on the others and on the group's data, and only the
trial (`sim.health.trial`) finds out.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from fusee.base.limits import STORAGE_RESERVE_BYTES
from sim.checkers.facts import OTHER_KEYS
from sim.health.application import unused, waits

if TYPE_CHECKING:
    from collections.abc import Callable

    from sim.health.application import ConfiguredMachine

OLD_KEY, KEY, NEW_KEY, *STRANGE_KEYS = OTHER_KEYS
FOR_GOOD_US: Final = 10**10


def _others(machine: ConfiguredMachine) -> list[ConfiguredMachine]:
    return [one for one in machine.witness.machines if one is not machine]  # type: ignore[misc]


def _configure(**settings: object) -> Callable[[ConfiguredMachine], None]:
    return lambda machine: machine.config.update(settings)


def _strange_key(machine: ConfiguredMachine) -> None:
    machine.set_keys(STRANGE_KEYS[machine.slot])


def _spare_key(machine: ConfiguredMachine) -> None:
    """The first round of a rotation, or of turning encryption on, has reached this machine."""
    machine.config["defer_encryption"] = not machine.settings.keys
    machine.set_keys(*dict.fromkeys((*machine.settings.keys, NEW_KEY)))


def _activate_key(machine: ConfiguredMachine) -> None:
    """The second round has reached this machine, although the first may not have ended."""
    machine.config["defer_encryption"] = False
    machine.set_keys(*dict.fromkeys((NEW_KEY, *machine.settings.keys)))


def _second_round(machine: ConfiguredMachine) -> None:
    for other in _others(machine):
        _spare_key(other)
    _activate_key(machine)


def _without_old_key(machine: ConfiguredMachine) -> None:
    machine.set_keys(*(key for key in machine.settings.keys if key != OLD_KEY))


def _less_code(machine: ConfiguredMachine) -> None:
    machine.workflows = tuple(one for one in machine.workflows if one is not waits)


def _more_code(machine: ConfiguredMachine) -> None:
    machine.workflows = tuple(dict.fromkeys((*machine.workflows, unused)))


DIFFERENCES: Final[dict[str, Callable[[ConfiguredMachine], None]]] = {
    "strange-key": _strange_key,
    "no-key": lambda machine: machine.set_keys(),
    "spare-key": _spare_key,
    "early-key": _activate_key,
    "second-round": _second_round,
    "without-old-key": _without_old_key,
    "less-code": _less_code,
    "more-code": _more_code,
    "child-depth": _configure(child_depth=1),
    "threads": _configure(sync_threads=1),
}
"""Each changes the files of a machine, and takes effect at its next restart."""


def _pause(time_us: int) -> Callable[[ConfiguredMachine], None]:
    def pause(machine: ConfiguredMachine) -> None:
        if machine.process is not None:
            machine.process.pause(time_us, app=True, node=False)

    return pause


def _fill_disk(machine: ConfiguredMachine) -> None:
    machine.disk.free_bytes = STORAGE_RESERVE_BYTES - 1


def _cut(machine: ConfiguredMachine, others: list[ConfiguredMachine]) -> None:
    links = {(machine.slot, other.slot) for other in others}
    machine.network.change(machine.network.cut | links | {(to, at) for at, to in links})


FAULTS: Final[dict[str, Callable[[ConfiguredMachine], None]]] = {
    "blocked": _pause(FOR_GOOD_US),
    "blocked-for-a-while": _pause(6_500_000),
    "crash": lambda machine: machine.crash(),
    "away": lambda machine: machine.leave(),
    "full-disk": _fill_disk,
    "isolated": lambda machine: _cut(machine, _others(machine)),
    "one-link": lambda machine: _cut(machine, _others(machine)[:1]),
}
"""Each happens to a machine that is running."""
