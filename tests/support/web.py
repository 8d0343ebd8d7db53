"""An engine that serves HTTP on a free loopback port, a small shop for it, and a client."""

from __future__ import annotations

import http.client
import json
import queue
from contextlib import contextmanager
from dataclasses import dataclass
from decimal import Decimal
from urllib.parse import quote

from cluster.local.ports import free_ports
from fusee import Completion, Context, Engine, Query, Reject, Signal, Update, workflow
from tests.support.web_token import authorization


@dataclass
class Item:
    sku: str
    price: Decimal


paid = Signal[bool]("paid")
contents = Query[None, list[Item]]("contents")
add = Update[Item, int]("add")
check_out = Update[None, bool]("check-out")


@workflow
async def cart(ctx: Context, first: Item) -> Decimal:
    items, payments = [first], []
    ctx.on_query(contents)(lambda: items)

    @ctx.on_update(add)
    async def add_item(item: Item) -> int:
        items.append(item)
        return len(items)

    @add_item.validator
    def check(item: Item) -> None:
        if item.price <= 0:
            raise Reject("the price must be positive")

    @ctx.on_update(check_out)
    async def wait_for_payment() -> bool:
        await ctx.condition(lambda: bool(payments))
        return payments[0]

    payments.append(await ctx.wait_for(paid))
    if not payments[0]:
        raise LookupError("the payment was declined")
    return sum((item.price for item in items), Decimal(0))


completion_urls = queue.Queue()


async def ask(completion: Completion[Item]) -> None:
    completion_urls.put(completion.url)


@workflow
async def approval(ctx: Context) -> Item:
    return await ctx.await_completion("approval", Item, ask)


WORKFLOWS = [cart, approval]
TEA = {"sku": "tea", "price": "9.90"}


@dataclass
class Reply:
    status: int
    headers: http.client.HTTPMessage
    data: bytes

    @property
    def json(self):
        return json.loads(self.data)

    @property
    def error(self):
        """The status and the type of the error."""
        return self.status, self.json["error"]["type"]


class Client:
    """Sends exactly the path and the headers that it is given, and by default the user's token."""

    def __init__(self, port, prefix="/api/v1", tls=None, *, has_token=True):
        self.port, self.prefix, self._tls, self._has_token = port, prefix, tls, has_token

    def send(self, method, path, data=None, **headers):
        if self._tls is None:
            connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=300)
        else:
            connection = http.client.HTTPSConnection("127.0.0.1", self.port, context=self._tls)
        try:
            named = {name.replace("_", "-"): value for name, value in headers.items()}
            if self._has_token and "authorization" not in map(str.lower, named):
                named |= authorization()
            connection.request(method, self.prefix + path, data, named)
            response = connection.getresponse()
            return Reply(response.status, response.headers, response.read())
        finally:
            connection.close()

    def get(self, path, **headers):
        return self.send("GET", path, **headers)

    def post(self, path, value=None, **headers):
        return self.send("POST", path, json.dumps(value).encode(), **headers)

    def start_cart(self, workflow_id="cart-1", **headers):
        body = {"id": workflow_id, "workflow": "cart", "input": {"first": TEA}}
        return self.post("/runs", body, **headers)


def run_path(workflow_id):
    return f"/runs/{quote(workflow_id, safe='')}"


@contextmanager
def served_api(directory=":memory:", **settings):
    """Yield a client of an engine that serves the HTTP API."""
    (port,) = free_ports(1)
    address = f"127.0.0.1:{port}"
    settings = {"api": address, "public_url": f"http://{address}", **settings}
    with Engine.open(directory, workflows=WORKFLOWS, **settings):
        yield Client(port)
