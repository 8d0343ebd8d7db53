"""The pools that an open engine serves (`Engine.serve`)."""

import asyncio
from collections.abc import Sequence
from itertools import product

from fusee.base.deploy_verdict import rank_of
from fusee.step_worker.served import ServedWorker, ServingEngine
lazy from fusee.record.encryption.cipher import Cipher
lazy from fusee.runtime.backends.interface import Backend, Controller
lazy from fusee.runtime.parts import EngineParts
lazy from fusee.step_worker.serving import Serving


class ServedPools:
    """One step worker for each call of `Engine.serve`. Use it on the application's loop."""

    def __init__(
        self, parts: EngineParts, backend: Backend, controller: Controller, cipher: Cipher | None
    ) -> None:
        chain, check = parts.registry.interceptors, parts.deploy_check
        self._runner = parts.runner
        self._has_pools = parts.environment.has_pools
        self._engine = ServingEngine(
            parts.loop,
            parts.environment,
            controller.router,
            cipher,
            chain if chain is not None and chain.of_steps else None,
            parts.runner.measure_lag,
            open_processes=None
            if parts.config.step_processes == 0
            else parts.runner.open_processes,
            has_broker=lambda: controller.local.broker is not None,
            is_drained=None if backend.status() is None else backend.is_drained,
            is_unchecked=lambda: check is not None and bool(rank_of(check.verdict)),
            on_bug=backend.node.stop,
            routes=backend.routes,
        )
        self._workers: list[ServedWorker] = []
        self._count = 0

    def follow(self, servings: Sequence[Serving]) -> None:
        """Begin to serve those that have been appended since the last call."""
        while self._count < len(servings):
            serving, self._count = servings[self._count], self._count + 1
            self._runner.open_pools().note_served(serving.pools, serving.specs)
            if serving.slots and self._has_pools:
                self._workers.append(worker := ServedWorker(serving, self._engine))
                keys = product(serving.pools, serving.steps)
                self._runner.open_pools().own_workers.update(dict.fromkeys(keys, worker))
                worker.start()

    async def drain(self, drain_s: float) -> None:
        """Take no more attempts, and wait until the running ones have ended and are recorded."""
        await asyncio.gather(*(worker.drain(drain_s) for worker in self._workers))

    def close(self) -> None:
        """Stop serving. Idempotent."""
        for worker in self._workers:
            worker.close()
