"""Obelisk, on SQLite.

Obelisk has no Python SDK. Its server runs the WebAssembly components of `rust/bench/obelisk/`.
Their steps read the wall clock, and each workflow returns those times, which this driver records.
"""

from __future__ import annotations

import shutil
import sys
from functools import partial
from time import perf_counter, time

from bench.engines.drivers import Driver
from bench.engines.json_client import JsonClient
from bench.engines.servers import HOST, ServerError, Servers, isolate, run_tool
from bench.engines.step import recording
from cluster.local.ports import free_ports

SERVER = """
api.listening_addr = "{address}"
webui.enabled = false
external.enabled = false
database.sqlite.pragma = {{ journal_mode = "wal", synchronous = "FULL" }}
workflows.max_events_per_run = 1000000
log.console.level = "error"
"""
COMPONENT = """
[[{table}]]
name = "{name}"
location = "{name}.wasm"
exec.batch_size = 200
exec.lock_expiry.seconds = 60
logs_store_min_level = "off"
"""
TABLES = {"activities": "activity_wasm", "workflows": "workflow_wasm"}


class ObeliskDriver(Driver):
    """The only variant is `sqlite`."""

    async def start(self, variant: str, servers: Servers) -> dict[str, str]:
        isolate()
        home, (port,) = servers.cache / "obelisk", free_ports(1)
        built = home / "programs" / "wasm32-unknown-unknown" / "release" / "examples"
        for name in TABLES:
            shutil.copy(built / f"{name}.wasm", servers.directory)
        server, deployment = servers.directory / "server.toml", servers.directory / "app.toml"
        server.write_text(SERVER.format(address=f"{HOST}:{port}"))
        deployment.write_text("".join(COMPONENT.format(name=n, table=t) for n, t in TABLES.items()))
        program = home / "bin" / "obelisk"
        files = "--server-config", server, "--deployment", deployment
        servers.start("obelisk", [program, "server", "run", "--no-auth", *files])
        self._client = JsonClient(port)
        await servers.until_ready(partial(self.run, -1, 1))
        return {"version": await run_tool(program, "--version")}

    async def run(self, number: int, steps: int) -> int:
        return await self._execute("chain", number, steps)

    async def run_order(self, number: int, steps: int) -> int:
        return await self._execute("order-chain", number, steps)

    async def _execute(self, workflow: str, number: int, steps: int) -> int:
        offset_s = time() - perf_counter()
        deadline = min(recording.deadline + offset_s, sys.float_info.max)  # JSON has no infinity.
        request = {"ffqn": f"fusee:bench/chains.{workflow}", "params": [steps, deadline]}
        answer = await self._client.post("/v1/executions?follow=true", request)
        if "ok" not in answer:
            raise ServerError(f"the workflow has failed: {answer}")
        stamps = [stamp - offset_s for stamp in answer["ok"]]
        recording.stamps += stamps
        recording.last_step_at[number] = stamps[-1]
        return len(stamps)


DRIVER = ObeliskDriver
