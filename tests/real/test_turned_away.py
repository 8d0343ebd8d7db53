"""The shop's client ends when a start is refused for lack of space, whichever start that is."""

from __future__ import annotations

import pytest

from fusee import Engine, StorageFull
from tests.support.aio import in_loop
from tests.support.apps.shop import Shop


class Service:
    def call(self, **given):
        return "done"


class FillsTheDisk:
    """A ledger that takes the space away once the first start is acknowledged."""

    def __init__(self, engine):
        self._engine = engine

    def on_started(self, workflow_id, ordinal):
        self._engine.runtime.core.note_space(True)


@in_loop
async def test_the_client_does_not_wait_for_orders_that_were_refused():
    shop = Shop()
    async with Engine.open(":memory:", workflows=shop.workflows(Service())) as engine:
        with pytest.raises(StorageFull):
            await shop.drive(engine, FillsTheDisk(engine))
