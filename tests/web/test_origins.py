"""Only an idempotency key of the caller's own tells starts apart after a restore."""

from cluster.local.ports import free_ports
from fusee import Engine
from fusee.api.requests import StartRequest
from tests.support.web import WORKFLOWS, Client


def test_a_generated_key_is_no_origin():
    async def note(handler, request):
        given[request.workflow_id] = request.is_id_given
        return await handler(request)

    given, (port,) = {}, free_ports(1)
    with Engine.open(":memory:", workflows=WORKFLOWS, api=f"127.0.0.1:{port}") as engine:
        engine.runtime.local.wrap(note, StartRequest)
        api = Client(port)

        api.start_cart("none")
        api.start_cart("sdk", Idempotency_Key="generated-1")
        api.start_cart("own", Idempotency_Key="order-7")

    assert given == {"none": False, "sdk": False, "own": True}
