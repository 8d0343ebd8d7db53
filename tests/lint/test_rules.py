"""Each rule of `fusee check` finds its mistakes, and leaves correct code alone.

In the programs below, a comment `# ! rule` marks each line that must be reported.
"""

from __future__ import annotations

import re
import textwrap
from pathlib import Path

import pytest

from fusee.lint.checker import check_paths

ROOT = Path(__file__).parents[2]
HEAD = """
import asyncio, datetime as dt, functools, os, random, secrets, time, uuid
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from time import monotonic as clock
import anyio, collections, fusee, httpx, requests
from fusee import Context, workflow
from shop.models import Customer

client = httpx.AsyncClient()
COLOURS = {"red", "green"}
slots = asyncio.Semaphore(3)
limiter = anyio.CapacityLimiter(1)
ready = asyncio.Event()
jobs: asyncio.Queue[str] = asyncio.Queue()
locks = collections.defaultdict(asyncio.Lock)
warm_up: asyncio.Task | None = None
few_jobs = asyncio.Queue(1)
events = {}

class Pool:
    def __init__(self):
        self.free = asyncio.Semaphore(2)

pool = Pool()

class Account:
    of_all = asyncio.Lock()
    of_each: asyncio.Lock = field(default_factory=asyncio.Lock)

@dataclass
class Order:
    tags: set[str]
    sizes: set[int]

@fusee.step(timeout="1s")
async def charge(amount):
    return requests.post("/", json=time.time())

async def fetch(url):
    return open(url).read()

async def pause(ctx):
    await ctx.sleep(1)

@workflow
async def flow(ctx: Context, order: Order, names: list[str], labels: "frozenset[str]"):
"""
BODIES = {
    "clocks that are only logged": """
        began = time.monotonic()
        ctx.log.info("at %s", datetime.now().isoformat())
        logging.getLogger(__name__).info(f"took {round(time.monotonic() - began, 2)} s")
        print(time.time())
        if not ctx.is_replaying:
            DURATION.observe(time.monotonic() - began)
            names.append(time.time())  # ! clock
        started = time.time()  # ! clock
        took = time.time() - started  # ! clock
        ctx.log.info("took %s", took)
        if took > 5:
            await ctx.step(charge, 1)
        ctx.log.info("%s", await ctx.step(charge, time.time()))  # ! clock
        ctx.log.info("%s", time.sleep(1))  # ! clock
        order.info(time.time())  # ! clock
        due = names.append(time.time())  # ! clock
        ctx.log.info("%s", due)
        DURATION.observe(time.time())  # ! clock
        return datetime.now()  # ! clock
    """,
    "uses of a set whose order cannot matter": """
        total, text, seen, by_tag, ordered = 0, "", set(), {}, {}
        count = 0
        for tag in labels:
            if tag.startswith("_"):
                continue
            total += len(tag)
            seen.add(tag.lower())
            by_tag[tag] = len(tag)
            ctx.log.info("tag %s", tag)
        ctx.log.info("tags: %s", ", ".join(labels))
        sizes = {tag: len(tag) for tag in labels}
        lower = [tag.lower() for tag in labels]
        firsts = {tag[0]: tag for tag in labels}  # ! set-order
        listed = [tag for tag in labels]  # ! set-order
        passed = {tag: 1 for tag in labels}  # ! set-order
        for tag in labels:  # ! set-order
            text += tag
        for tag in labels:  # ! set-order
            if count < 2:
                count += len(tag)
        for tag in labels:  # ! set-order
            ordered[tag] = 1
        for tag in labels:  # ! set-order
            total += await ctx.step(charge, tag)
        for tag in labels:  # ! set-order
            names.append(tag)
        for last in labels:  # ! set-order
            total += 1
        ctx.log.info("%s", order.tags.pop())  # ! set-order
        await ctx.step(charge, [passed, list(ordered), listed[0], firsts["a"], last])
        return total + sizes.get("a", 0) + sum(sizes.values()) + by_tag["a"], "a" in lower
    """,
    "steps that change the workflow's state": """
        class Booking:
            def __init__(self):
                self.charge_id = self.session = None
                self.seats = []
            async def charge(self): self.charge_id = "ch_1"
            async def refund(self): return self.charge_id
            async def reserve(self): self.seats.append(1)
            async def connect(self): self.session = self.session or object()
        undo, total, seen, tries, table = [], 0, {}, 0, Customer()
        trip = Booking()
        done = []
        async def book(): done.append("flight")
        async def count():
            nonlocal total
            total += 1
        async def note(): seen["a"] = 1
        async def harmless(undo: list[str]):
            nonlocal tries
            tries += 1
            done = []
            done.append(1)
            undo.append(1)
            table.insert(1)
            events["a"] = 1
        await ctx.step(book)  # ! step-state
        await ctx.step(count)  # ! step-state
        await ctx.step("note", functools.partial(note))  # ! step-state
        await ctx.step("pop", lambda: names.pop())  # ! step-state
        await ctx.step(trip.charge)  # ! step-state
        await ctx.step("reserve", lambda: trip.reserve())  # ! step-state
        await ctx.step(trip.refund)
        await ctx.step(trip.connect)
        await ctx.step(harmless, undo)
        return done, total, seen, names, table, trip.seats
    """,
    "validators that change the workflow's state": """
        seen = set()
        total = calls = 0
        @ctx.on_update("add")
        def add(n): names.append(n)
        @add.validator  # ! step-state
        def counts(n):
            nonlocal total
            total += n
        @add.validator  # ! step-state
        def only_once(n):
            if n in seen: raise fusee.Reject("again")
            seen.add(n)
        @add.validator
        def harmless(n):
            nonlocal calls
            calls += 1
            total = [len(names)]
            total.append(n)
        def note(n): names.append(n)
        add.validator(note)  # ! step-state
        ctx.on_update("b")(note).validator(lambda n: names.pop())  # ! step-state
        Customer().validator(note)
        return total, seen
    """,
    "waits that are discarded before continuing": """
        lost = ctx.wait_for("a")
        gathered = ctx.wait_for("a")
        asked = ctx.wait_for("a")
        read = ctx.wait_for("a")
        awaited = ctx.wait_for("a")
        timer = ctx.sleep(1)
        await asyncio.wait([gathered, asked, timer])
        await ctx.step(charge, 1)
        if asked.done(): names.append(asked.result())
        asked.cancel()
        await asyncio.gather(asked, return_exceptions=True)
        gathered.cancel(); timer.cancel(); read.cancel(); lost.cancel()
        await asyncio.gather(timer, gathered, return_exceptions=True)  # ! missing-await
        await lost  # ! missing-await
        await asyncio.gather(read, timer, return_exceptions=True)
        if not read.cancelled(): names.append(read.result())
        await awaited
        return ctx.continue_as_new(order, names, labels)
    """,
    "a wait that is discarded before the end": """
        wait = ctx.wait_for("a")
        await ctx.step(charge, 1)
        wait.cancel()
        await asyncio.gather(wait, return_exceptions=True)
    """,
    "sources of sets": """
        class Batch(Order):
            orders: list[Order]
        class Row(TypedDict):
            tags: set[str]
        async def due() -> set[str]: ...
        async def numbers() -> set[int]: ...
        async def load() -> Batch | None: ...
        def split() -> tuple[list[str], set[str]]: ...
        PICKED = fusee.Signal[set[str]]("picked")
        groups: dict[str, set[str]] = {}
        maybe: Optional[set[str]] = None
        row: Row = {}
        batch = await ctx.step(load)
        list(await ctx.step(due))  # ! set-order
        list(await ctx.child(due))  # ! set-order
        list(await ctx.step(numbers))
        list(await ctx.wait_for(PICKED))  # ! set-order
        list(batch.tags)  # ! set-order
        list(batch.orders[0].tags)  # ! set-order
        list(row["tags"])  # ! set-order
        list(groups["a"])  # ! set-order
        list(groups.get("a", ()))  # ! set-order
        list(maybe or [])  # ! set-order
        for one in batch.orders:
            list(one.tags)  # ! set-order
            list(one.sizes)
        for key, members in groups.items():
            list(key), list(groups), groups.pop(key)
            list(members)  # ! set-order
        first, second = split()
        list(first)
        list(second)  # ! set-order
        accounts = await ctx.step(due)
        accounts = sorted(accounts)
        list(accounts)
        cycle = cycle.next or cycle[0] or cycle | cycle
        list(cycle)
        sorted(labels, key=len)  # ! set-order
        max(set(names), key=names.count)  # ! set-order
        sorted(sorted(labels), key=len), sorted(labels, key=lambda label: (len(label), label))
        max(labels, COLOURS, key=len)
    """,
    "hidden randomness": """
        class Payment:
            id: uuid.UUID = field(default_factory=uuid.uuid4)
            notes: list[str] = field(default_factory=list)
        class Refund(Payment):
            at: datetime = Field(default_factory=lambda: datetime.now(dt.UTC), alias="At")
        Payment()  # ! randomness
        Refund(ctx.uuid4())  # ! clock
        Payment(ctx.uuid4()), Refund(id=ctx.uuid4(), At=ctx.now()), Payment(**order)
        hash(names[0])  # ! randomness
        hash(len(names))
    """,
    "indirectly shared objects": """
        lock = locks["a"]
        async with lock: ...  # ! shared-object
        await events.setdefault("a", asyncio.Event()).wait()  # ! shared-object
        await few_jobs.put("a")  # ! shared-object
        await jobs.put("a")
        async with pool.free: ...  # ! shared-object
        own = Pool()
        async with own.free: ...
    """,
    "patches": """
        FEE = "fee"
        def has_tax():
            return ctx.patched("tax")
        async def capture():
            if ctx.patched("capture"):
                await pause(ctx)
        if ctx.patched("fee") and ctx.patched("capture") and has_tax():
            await pause(ctx)
        ctx.patched(FEE)  # ! repeated-patch
        ctx.patch_retired(patch_id="fee")  # ! repeated-patch
        await capture()  # ! repeated-patch
        has_tax()  # ! repeated-patch
    """,
    "shared objects": """
        async with slots: pass  # ! shared-object
        async with limiter: pass  # ! shared-object
        async with locks[names[0]]: pass  # ! shared-object
        await slots.acquire()  # ! shared-object
        await jobs.get()  # ! shared-object
        await asyncio.wait_for(ready.wait(), 1)  # ! shared-object
        await warm_up  # ! shared-object
        await asyncio.wait([warm_up])  # ! shared-object
        account = Account()
        own = asyncio.Semaphore(3)
        async with account.of_all: pass  # ! shared-object
        async with own, account.of_each: pass
        async def limited():
            async with slots: pass
        await ctx.step(limited)
        await ctx.step(ready.wait)
        locks.get("a")
    """,
    "writes to streams": """
        tokens = fusee.Stream[str]("tokens")
        await tokens.write("a")
        tokens.write_sync("b")
    """,
    "branches on a replay": """
        if not ctx.is_replaying:  # ! replay-branch
            await ctx.step(fetch, "a")
        began = None if ctx.is_replaying else ctx.now()  # ! replay-branch
        if not ctx.is_replaying:
            print(began)
            ctx.set_status_text("began")
        def count():
            if fusee.current_context().is_replaying:
                return
            print("counted")
        if ctx.is_replaying:  # ! replay-branch
            return
        await pause(ctx)
    """,
    "correct patches": """
        async def bill():
            if ctx.patched("fee"):
                await pause(ctx)
        await bill()
        await bill()
        for name in names:
            if ctx.patched("loop") or ctx.patched(name):
                await pause(ctx)
        ctx.patch_retired("old")
        ctx.patch_retired("old")
    """,
    "clocks": """
        datetime.now()  # ! clock
        dt.date.today()  # ! clock
        clock()  # ! clock
        time.sleep(1)  # ! clock
        time.strftime("%Y")  # ! clock
        time.strftime("%Y", ctx.now().timetuple())
        datetime(2026, 1, 1), ctx.now(), asyncio.get_running_loop().time()
    """,
    "operations as tasks": """
        async with asyncio.TaskGroup() as group:
            group.create_task(ctx.step(fetch, "a"))
            later = ctx.sleep(1)
            group.create_task(later)
            ctx.step(fetch, "b")  # ! missing-await
        await asyncio.create_task(ctx.wait_for("go"))
    """,
    "randomness": """
        random.choice(names)  # ! randomness
        uuid.uuid4()  # ! randomness
        secrets.token_hex()  # ! randomness
        random.Random()  # ! randomness
        random.Random(7), uuid.uuid5(uuid.NAMESPACE_DNS, "a"), ctx.rng.choice(names)
    """,
    "io": """
        open("f")  # ! io
        Path("f").read_text()  # ! io
        requests.get("/")  # ! io
        await client.post("/")  # ! io
        Customer.objects.filter(name="a").first()  # ! io
        await asyncio.to_thread(print)  # ! thread
        os.environ["MODE"]  # ! environment
        os.getenv("MODE")  # ! environment
        os.path.join("a", "b"), httpx.URL("/"), {}.get("a")
    """,
    "steps": """
        await charge(1)  # ! direct-step
        await ctx.step(charge, 1)
        await ctx.step(fetch, "a")
        await ctx.step("read", lambda: open("f").read())
        await ctx.options(timeout=1).step(functools.partial(lambda tz: datetime.now(tz), None))
        async def ask(completion):
            requests.post("/")
        await ctx.await_completion("approval", bool, ask)
        @ctx.on_query("age")
        def age():
            return time.time()  # ! clock
    """,
    "shadowed names": """
        random, open = ctx.rng, print
        random.choice(names), open("f")
    """,
    "sets": """
        for name in set(names): pass  # ! set-order
        for name in order.tags: pass  # ! set-order
        for name in labels: pass  # ! set-order
        unique = {name.lower() for name in names}
        list(unique - COLOURS)  # ! set-order
        ",".join(COLOURS)  # ! set-order
        unique.pop()  # ! set-order
        [*({}.keys() - names)]  # ! set-order
        sum([await ctx.step(fetch, name) for name in unique])  # ! set-order
        await ctx.map(fetch, unique)  # ! set-order
        for name in sorted(unique): pass
        sorted(name.upper() for name in unique), sorted(list(unique)), "a" in unique, len(unique)
        for size in order.sizes: pass
        for size in {1, 2}: pass
        again = set(names)
        again = sorted(again)
        for name in again: pass
    """,
    "sets of tasks": """
        done, pending = await asyncio.wait({ctx.step(fetch, name) for name in names})
        for task in pending: task.cancel()
        tasks = set()
        tasks.add(asyncio.create_task(pause(ctx)))
        await asyncio.gather(*tasks)
    """,
    "awaits": """
        ctx.sleep("1h")  # ! missing-await
        asyncio.sleep(1)  # ! missing-await
        pause(ctx)  # ! missing-await
        careful = ctx.options(timeout=1)
        careful.step(fetch, "a")  # ! missing-await
        approved = ctx.wait_for("review")  # ! missing-await
        if approved: pass
        quote = ctx.step(fetch, "a")  # ! missing-await
        await ctx.step(charge, quote)
        unused = ctx.step(fetch, "a")  # ! missing-await
        if ctx.wait_for("review") == "yes": pass  # ! missing-await
        later = ctx.step(fetch, "a")
        timer = ctx.sleep(1)
        timer.cancel()
        _ = ctx.step(fetch, "in the background")
        ctx.child(flow, "detached")
        await asyncio.gather(later, ctx.sleep(1), pause(ctx))
        ctx.continue_as_new(order)  # ! missing-return
        if names:
            return ctx.continue_as_new(order)
        return ctx.step(fetch, "a")  # ! missing-await
    """,
    "loop variables": """
        await asyncio.gather(*[ctx.step("get", lambda: fetch(n)) for n in names])  # ! loop-variable
        ops = []
        for name in names:
            url = f"/{name}"
            def get():
                return fetch(url)  # ! loop-variable
            ops.append(ctx.step(get))
            ops.append(ctx.step("bound", lambda name=name: fetch(name)))
            ops.append(ctx.step("constant", lambda: fetch(order)))
            await ctx.step("at once", lambda: fetch(name))
    """,
    "comments": """
        time.time()  # fusee: ignore
        time.time(), open("f")  # Fusee:ignore [clock, io]
        time.time()  # fusee: ignore[io]  # ! clock
    """,
}


def marked(path):
    lines = enumerate(path.read_text().splitlines(), start=1)
    return [(str(path), n, m[1]) for n, line in lines if (m := re.search(r"# ! (\S+)", line))]


def found(*paths):
    return [(one.path, one.line, one.rule) for one in check_paths(paths).findings]


@pytest.mark.parametrize("topic", BODIES)
def test_exactly_the_marked_lines_are_reported(tmp_path, topic):
    path = tmp_path / "app.py"
    path.write_text(HEAD + textwrap.indent(textwrap.dedent(BODIES[topic]), "    "))

    assert found(path) == marked(path)


def test_calls_are_followed_into_other_files_and_methods(tmp_path):
    files = {
        "__init__.py": "from .ids import new_id",
        "flows.py": """
            import fusee as durable
            from shop import new_id, pricing
            from .pricing import Basket

            @durable.workflow(version="2")
            async def flow(c):
                c.sleep(1)  # ! missing-await
                basket = Basket()
                return new_id(), pricing.discount(), basket.total(), await c.step(pricing.load)
        """,
        "ids.py": """
            from uuid import uuid4
            def new_id():
                return new_id() or uuid4()  # ! randomness
        """,
        "pricing.py": """
            import datetime, os
            def discount():
                return datetime.date.today()  # ! clock
            def load():
                return open("prices")
            class Basket:
                def __init__(self):
                    self.at = datetime.datetime.now()  # ! clock
                def total(self):
                    return self.tax()
                def tax(self):
                    return os.getenv("TAX")  # ! environment
                def save(self):
                    open("basket", "w")
        """,
    }
    (tmp_path / "shop").mkdir()
    for name, text in files.items():
        (tmp_path / "shop" / name).write_text(textwrap.dedent(text))

    assert found(tmp_path) == [one for name in files for one in marked(tmp_path / "shop" / name)]


def test_nothing_is_reported_on_the_examples():
    report = check_paths([ROOT / "examples"])

    assert report.findings == []
    assert report.functions >= 5
