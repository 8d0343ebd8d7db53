import asyncio
from dataclasses import dataclass, field

import fusee
from examples.manual.python.services import price, ship


@dataclass
class Bank:
    """Stands for the client of a payment service. It loses its first `outages` answers."""

    outages: int = 0
    payments: dict[str, int] = field(default_factory=dict[str, int])

    async def charge(self, cents: int, idempotency_key: str) -> str:
        self.payments[idempotency_key] = cents
        if self.outages:
            self.outages -= 1
            raise ConnectionError("the bank does not answer")
        return f"payment-{cents}"


bank = Bank()


# begin steps/key
async def charge(cents: int) -> str:
    return await bank.charge(cents, idempotency_key=fusee.current_step().key)


# end steps/key


# begin steps/retry
@fusee.workflow
async def pay(ctx: fusee.Context, cents: int) -> str:
    retry = fusee.Retry(5, initial="1s", max="1m")
    try:
        return await ctx.options(retry=retry, timeout="30s").step(charge, cents)
    except fusee.RetriesExhausted:
        return "needs attention"


# end steps/retry


# begin steps/errors
class Declined(fusee.NonRetryable):
    pass


async def authorize(cents: int) -> str:
    if cents > 50_000:
        raise Declined("over the card's limit")
    return "authorized"


@fusee.workflow
async def deposit(ctx: fusee.Context, cents: int) -> str:
    try:
        return await ctx.options(retry=fusee.Retry(5)).step(authorize, cents)
    except Declined:
        return "declined"


# end steps/errors


# begin steps/parallel
@fusee.workflow
async def total(ctx: fusee.Context) -> int:
    tea, milk = await asyncio.gather(ctx.step(price, "tea"), ctx.step(price, "milk"))
    return tea + milk


# end steps/parallel


# begin steps/map
@fusee.workflow
async def ship_all(ctx: fusee.Context, items: list[str]) -> list[str]:
    return await ctx.map(ship, items, max_parallel=8)


# end steps/map


async def import_page(page: int) -> None:
    if page == 2 and fusee.current_step().attempt == 1:
        raise ConnectionError("the database does not answer")
    print("importing", page)


# begin steps/heartbeat
async def import_pages(count: int) -> int:
    step = fusee.current_step()
    for page in range(step.details or 0, count):
        await import_page(page)
        step.heartbeat(page + 1)
    return count


@fusee.workflow
async def catalog(ctx: fusee.Context, count: int) -> int:
    return await ctx.options(heartbeat="30s", retry=fusee.Retry(3)).step(import_pages, count)


# end steps/heartbeat
