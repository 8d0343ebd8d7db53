"""A replica that serves the pool with one slot. It takes the requests of `bench.harness.worker`."""

from __future__ import annotations

from bench.harness.worker import Worker, main
from bench.placement.workflows import POOL, STEPS, Span, fan_out
from fusee import Engine


class Replica(Worker):
    more_workflows = (fan_out,)

    def __init__(self, engine: Engine) -> None:
        super().__init__(engine)
        engine.serve(POOL, steps=STEPS, slots=1)

    async def spans(self, pool: str | None, steps: int, seconds: float) -> list[Span]:
        """Run the parallel steps of one run."""
        return await self._engine.run(fan_out, next(self._ids), pool, steps, seconds)


if __name__ == "__main__":
    main(Replica)
