"""Rows that this release has written stay readable. Never change these bytes."""

from fusee import Engine
from fusee.api.requests import NamespaceRequest
from tests.encryption.canaries import KEY
from tests.integrations.apps import calling, on_sqlite, with_one_driver
from tests.integrations.test_outbox import cart
from tests.integrations.test_steps import entering
from tests.support.aio import in_loop

START = (
    "009ea57374617274a161a463617274a131c4197b226f776e6572223a22616e6e61222c2273697a65223a317dc410"
    "9317e7f552ee00689c4ab2d99b0dfcafa46661696cb1616c6c6f775f6661696c65645f6f6e6c7980ce00093a80c3"
    "80970000ce01c9c380c4077b226e223a317dc00000c0"
)
ENCRYPTED_SIGNAL = (
    "0103fd8614f4acbdb3bed9743ad5645262837f0ece7aa1caf6e5827a8b680de2b39641f2959ab8f9c90d4c0eabad"
    "b579ffb3b370a8adea6caf0920c8b41299c011e64baa6a84bf8f54f5f9ed77d514416be944c3e1a75d74b01443f1"
    "cba2cd73a9450e6e9937"
)
RESULT = "003673f1be58bbc5fb307bfdc843d7eb2f2261203122"


@on_sqlite
@with_one_driver
@in_loop
async def test_stored_requests_are_delivered_and_a_stored_result_is_returned(app):
    for request in (START, ENCRYPTED_SIGNAL):
        values = f"NULL, 'default', 'a', '', x'{request}', 0, 0, '', 0, '', false"
        app.query(f"INSERT INTO fusee_outbox VALUES ({values})")
    workflow = calling(entering(app, []))

    async with Engine.open(":memory:", workflows=[cart, workflow], strict=False) as engine:
        namespace = await engine.runtime.client.call(NamespaceRequest())
        app.query(f"INSERT INTO fusee_results VALUES ('{namespace}', 'b/1/1', x'{RESULT}', 0, 0)")

        assert (await engine.run(workflow, "b", "a"), app.entries()) == ("a 1", [])
        await app.database(key=KEY).relay(engine).drain()
        assert await engine.get(cart, "a").result() == ["anna", "tea"]
