"""The processes in which an interpreter runs: alone, as the worker of a server, or as a group."""

from __future__ import annotations

import asyncio
import subprocess
import sys
import time
from abc import ABC, abstractmethod
from pathlib import Path
from typing import TYPE_CHECKING, Any, ClassVar

from cluster.local.bootstrap import found
from cluster.local.layout import plain_places
from cluster.local.ports import free_ports
from conformance.log import Log
from conformance.process import PATIENCE_S, POLL_S, Difference, InterpreterProcess
from fusee.admin.status.poll import ask
from fusee.base.addresses import join_address
from fusee.wire.admin_messages import GetStatus, StatusReply

if TYPE_CHECKING:
    from collections.abc import Sequence

    from conformance.scenario import Json, Scenario

_FUSEE = Path(sys.executable).with_name("fusee")


class Mode(ABC):
    """Starts and kills the interpreters of one engine, whose files are all in one folder."""

    name: ClassVar[str]

    def __init__(self, command: Sequence[str], folder: Path) -> None:
        folder.mkdir()
        self.log = Log(folder / "data")
        self.api = f"127.0.0.1:{free_ports(1)[0]}"
        self.processes: list[InterpreterProcess] = []
        """The first takes the calls of clients, and the last is the next to be killed."""
        self._command = command
        self._folder = folder

    @classmethod
    def suits(cls, scenario: Scenario) -> bool:
        """Return whether a scenario runs in this mode. A failover neither repeats nor deploys."""
        kills = [call for call in scenario.calls if call["call"] == "kill"]
        has_deploy = any("deploy" in call for call in kills)
        return len(kills) <= 1 and not has_deploy and cls.name not in scenario.not_in

    @abstractmethod
    def start(self, definitions: Json, *, has_api: bool) -> None:
        """Have an engine run the `code` and `queues` of `definitions`, at first or after a kill."""

    def ask(self, requests: list[Json]) -> list[Any]:
        """Return the answers to requests."""
        return self.processes[0].ask(requests)

    def look(self) -> list[Json]:
        """Return the answer of each interpreter to `look`."""
        return [process.ask([{"call": "look"}])[0] for process in self.processes]

    def kill(self) -> None:
        """Kill the interpreter that runs the workflows."""
        self.processes.pop().kill()

    def close(self) -> None:
        """End all processes."""
        while self.processes:
            self.kill()

    def _config(self, name: str, *settings: str, api: str | None = None) -> str:
        """Write a configuration file, and return its path."""
        path = self._folder / f"{name}.toml"
        # A step worker on a busy machine must not lose an attempt.
        web = [f'api = "{api}"', "web.step_lease = 60"] if api else []
        # A program with a mistake must have the same journal in every language too.
        path.write_text("\n".join(["strict = false", *web, *settings]), encoding="utf-8")
        return str(path)

    def _open(self, place: Path | str, config: str, definitions: Json) -> None:
        fields = {"config": config, **definitions}
        self.processes.append(InterpreterProcess(self._command, place, fields))


class Standalone(Mode):
    """One interpreter on its own directory."""

    name = "standalone"

    @classmethod
    def suits(cls, scenario: Scenario) -> bool:
        return True

    def start(self, definitions: Json, *, has_api: bool) -> None:
        config = self._config("engine", api=self.api if has_api else None)
        self._open(self.log.directory, config, definitions)


class Server(Mode):
    """One interpreter as the worker of `fusee server`. After a kill, another takes its shards."""

    name = "server"
    _server: subprocess.Popen[bytes] | None = None

    def start(self, definitions: Json, *, has_api: bool) -> None:
        directory = self.log.directory
        if self._server is None:
            config = self._config("server", api=self.api if has_api else None)
            options = ["--dir", str(directory), "--config", config, "--log-level", "error"]
            self._server = subprocess.Popen([_FUSEE, "server", *options])
        config = self._config("worker", 'wait = "ready"')
        self._open(f"fusee+unix://{directory}/server.sock", config, definitions)

    def close(self) -> None:
        super().close()
        if self._server is not None:
            with self._server:
                self._server.kill()


class Group(Mode):
    """Three interpreters as replicas. A backup replica takes the calls; the primary is killed."""

    name = "group"

    def __init__(self, command: Sequence[str], folder: Path) -> None:
        super().__init__(command, folder)
        self._places = plain_places(("a", "b", "c"), has_links=False)
        self._running: list[Json] = []
        """The waiting steps of each interpreter at the last look."""

    def start(self, definitions: Json, *, has_api: bool) -> None:
        if self.processes:
            return  # The other two replicas go on.
        found(self._places, self._folder)
        shared = [
            f'cluster.replicas.{place.name} = "{join_address(*place.group)}"'
            for place in self._places
        ]
        shared.append('cluster.silence_timeout = "20s"')  # A busy machine must cause no failover.
        for place in self._places:
            api = join_address(*place.web) if has_api else None
            config = self._config(place.name, f'cluster.me = "{place.name}"', *shared, api=api)
            self._open(self._folder / place.name, config, definitions)
        primary = asyncio.run(self._primary())
        self.processes.append(self.processes.pop(primary))
        backup = self._places[1 if primary == 0 else 0]
        self.log, self.api = Log(self._folder / backup.name), join_address(*backup.web)

    async def _primary(self) -> int:
        """Wait until all replicas are in the view of a primary, and return its index."""
        deadline = time.monotonic() + PATIENCE_S
        while time.monotonic() < deadline:
            answers = [
                await ask(join_address(*place.group), GetStatus(), timeout_s=PATIENCE_S)
                for place in self._places
            ]
            replies = [answer for answer in answers if isinstance(answer, StatusReply)]
            is_settled = len({(reply.view, reply.status) for reply in replies}) == 1
            for reply in replies:
                if is_settled and reply.is_leading:
                    return reply.slot
            await asyncio.sleep(POLL_S)
        raise Difference("the group has no primary")

    def look(self) -> list[Json]:
        answers = super().look()
        self._running = [answer["running"] for answer in answers]
        return answers

    def ask(self, requests: list[Json]) -> list[Any]:
        """Send each `finish` to the replica that runs its step."""
        owners = {key: index for index, running in enumerate(self._running) for key in running}
        targets = [owners.get(request.get("key", ""), 0) for request in requests]
        answers = [
            iter(process.ask([one for one, to in zip(requests, targets, strict=True) if to == n]))
            for n, process in enumerate(self.processes)
        ]
        return [next(answers[target]) for target in targets]


MODES: dict[str, type[Mode]] = {mode.name: mode for mode in (Standalone, Server, Group)}
