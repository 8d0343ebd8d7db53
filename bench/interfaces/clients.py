"""An engine for each interface, and the translation of a feature's calls into that interface."""

from __future__ import annotations

import asyncio
import json
import os
import resource
import subprocess
import sys
import time
from collections.abc import Sequence
from contextlib import ExitStack, closing
from http.client import HTTPConnection
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

import fusee
from bench.engines import usage
from bench.harness.deployment import BenchmarkError, group_addresses
from bench.interfaces.features import Json
from conformance.process import InterpreterProcess
from conformance.python.interpreter import Interpreter, names_of, options_of
from conformance.python.steps import Steps

_TOKEN = "a-token-for-this-benchmark-only-0123456789"
_READY_S = 60


class Client:
    """Makes calls one at a time. Like an interpreter, it answers an error as `{"error": NAME}`."""

    repeats_max = sys.maxsize

    def __init__(self, place: Path, stack: ExitStack) -> None:
        self.directory, self.config = place / "data", place / "fusee.toml"
        address, tokens = group_addresses()["a"], place / "tokens"
        tokens.touch(0o600)
        tokens.write_text(_TOKEN)
        self.config.write_text(f'strict = false\napi = "{address}"\nweb.token_file = "{tokens}"')
        self._connection = stack.enter_context(closing(HTTPConnection(address)))
        self._pids = [os.getpid()]

    def call(self, request: Json) -> Any:
        """Make a call through the measured interface."""
        raise NotImplementedError

    def prepare(self, request: Json) -> Any:
        """Make a call that is not measured."""
        return self.call(request)

    def wait_until_ready(self, request: Json) -> None:
        """Wait until a run answers a query."""
        deadline = time.monotonic() + _READY_S
        while "error" in self.prepare(request | {"call": "query", "name": "get", "value": 0}):
            if time.monotonic() > deadline:
                raise BenchmarkError(f"{request['id']} answers no query")
            time.sleep(0.02)

    def settle(self) -> None:
        """Wait until the run store has everything (FR-2)."""
        self._connection.close()  # The server may have closed an idle connection.
        self.http("GET", "/count?query=id%3D%27none%27")

    def cpu_us(self) -> float:
        """Return the CPU time of the interface's processes, and of the commands that have ended."""
        ended = resource.getrusage(resource.RUSAGE_CHILDREN)
        return sum(map(usage.process_cpu_us, self._pids)) + (ended.ru_utime + ended.ru_stime) * 1e6

    def http(self, method: str, path: str, body: object = None) -> bytes:
        """Return the body of the HTTP API's answer."""
        data = json.dumps(body).encode() if method == "POST" else None
        headers = {"Authorization": f"Bearer {_TOKEN}"}
        self._connection.request(method, f"/api/v1{path}", data, headers)
        response = self._connection.getresponse()
        if response.status >= 400:
            raise BenchmarkError(f"{method} {path}: {response.read().decode()}")
        return response.read()


class Sdk(Client):
    """An SDK's interpreter of the conformance suite, and its host."""

    def __init__(
        self, command: Sequence[str], place: Path, stack: ExitStack, definitions: Json
    ) -> None:
        super().__init__(place, stack)
        fields = {"config": str(self.config), **definitions}
        self._process = InterpreterProcess(command, self.directory, fields)
        stack.callback(self._process.kill)
        self._pids = usage.with_descendants([self._process.pid])

    def call(self, request: Json) -> Any:
        return self._process.ask([request])[0]


class SyncPython(Client):
    """`engine.sync` of an engine in this process."""

    def __init__(self, place: Path, stack: ExitStack, definitions: Json) -> None:
        super().__init__(place, stack)
        code, steps = definitions["code"], Steps()

        def define(name: str) -> Any:
            async def run(ctx: fusee.Context, input: Any) -> Any:
                program = code[ctx.info.id.partition("-")[0]][name]
                return await Interpreter(ctx, steps, workflows).main(program, input)

            return fusee.workflow(name=name, version="1")(run)

        workflows = {name: define(name) for name in next(iter(code.values()))}
        self._main = workflows["main"]
        self._engine = fusee.Engine.open(
            self.directory,
            config=self.config,
            workflows=list(workflows.values()),
            queues=[fusee.Queue(**queue) for queue in definitions["queues"]],
        )
        self._open(stack)

    def _open(self, stack: ExitStack) -> None:
        stack.enter_context(self._engine)

    def call(self, request: Json) -> Any:
        try:
            answer = self._begin(self._engine.sync, request)
            return list(answer) if "count" in request else answer
        except fusee.FuseeError as error:
            return {"error": names_of(error)}

    def prepare(self, request: Json) -> Any:
        return SyncPython.call(self, request)

    def _begin(self, engine: Any, it: Json) -> Any:
        """Call the sync or the async API, which have the same names."""
        run = engine.get(self._main, it["id"])
        return {
            "start": lambda: engine.options(**options_of(it.get("options", {}))).start(
                self._main, it["id"], it["input"]
            ),
            "result": run.result,
            "signal": lambda: run.signal(it["signal"], it["value"]),
            "query": lambda: run.query(it["name"], it["value"]),
            "update": lambda: run.update(it["name"], it["value"]),
            "read": lambda: run.read("out"),
            "queue": lambda: getattr(engine.queues, it["action"])(it["name"]),
            "list": lambda: engine.runs(it["query"], limit=it["count"]),
            "describe": run.describe,
            "control": run.cancel,
            "reset": lambda: run.reset(to=it["to"], repeat_effects=True),
        }[it["call"]]()


class AsyncPython(SyncPython):
    """An engine on the event loop of this thread."""

    def _open(self, stack: ExitStack) -> None:
        self._wait = stack.enter_context(asyncio.Runner()).get_loop().run_until_complete
        self._wait(self._engine.__aenter__())
        stack.callback(lambda: self._wait(self._engine.close()))

    async def _call(self, request: Json) -> Any:
        try:
            answer = self._begin(self._engine, request)
            return [one async for one in answer] if "count" in request else await answer
        except fusee.FuseeError as error:
            return {"error": names_of(error)}

    def call(self, request: Json) -> Any:
        return self._wait(self._call(request))

    prepare = call

    def settle(self) -> None:
        self._wait(self._engine.count("id = 'none'"))


class Http(SyncPython):
    """The HTTP API of an engine in this process, on one connection."""

    def call(self, request: Json) -> Any:
        it, run = request.get, f"/runs/{request['id']}"
        start = {"id": it("id"), "workflow": "main", "input": {"input": it("input")}}
        search = urlencode({"query": it("query"), "limit": it("count")})
        answer = self.http(
            *{
                "start": ("POST", "/runs", start),
                "result": ("GET", f"{run}/result?wait=5m"),
                "signal": ("POST", f"{run}/signals/put", it("value")),
                "query": ("POST", f"{run}/queries/get", it("value")),
                "update": ("POST", f"{run}/updates/set", it("value")),
                "read": ("GET", f"{run}/streams/out"),
                "queue": ("POST", f"/queues/{it('name')}/resume", {}),
                "list": ("GET", f"/runs?{search}"),
                "describe": ("GET", run),
                "control": ("POST", f"{run}/cancel", {}),
                "reset": ("POST", f"{run}/reset", {"to": it("to"), "repeat_effects": True}),
            }[request["call"]]
        )
        if it("call") == "read":
            return answer.split(b"event: item")[1:]
        found = json.loads(answer or b"{}")
        if it("call") == "result" and found["status"] != "completed":
            return {"error": found["status"]}
        return found["runs"] if it("call") == "list" else [found]


class CommandLine(SyncPython):
    """A `fusee` process for each call to an engine in this process."""

    repeats_max = 1

    def call(self, request: Json) -> Any:
        it, run = request.get, request["id"]
        if it("call") == "result":
            return self.prepare(request)  # `runs watch` polls, so its cost depends on the wait.
        value = json.dumps(it("value"))
        words = {
            "start": ["runs", "start", "main", run, json.dumps({"input": it("input")})],
            "signal": ["runs", "signal", run, "put", value],
            "query": ["runs", "query", run, "get", value],
            "update": ["runs", "update", run, "set", value],
            "read": ["runs", "read", run, "out"],
            "queue": ["queue", "resume", it("name")],
            "list": ["runs", "list", "--query", it("query"), "--limit", it("count")],
            "describe": ["runs", "show", run],
            "control": ["runs", "cancel", run],
            "reset": ["runs", "reset", run, "--to", it("to"), "--repeat-effects"],
        }[request["call"]]
        command = [sys.executable, "-m", "fusee.cli", *words, "--dir", self.directory]
        done = subprocess.run(list(map(str, command)), capture_output=True, text=True, check=False)
        if done.returncode:
            raise BenchmarkError(f"fusee {words[0]} {words[1]}: {done.stderr}")
        return done.stdout.split("word" if it("call") == "read" else f"{run}-")[1:]
