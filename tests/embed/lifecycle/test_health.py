"""Probes of real engines, over real sockets: alone, blocked, and one of three."""

from __future__ import annotations

import asyncio
import json

import pytest

from cluster.local.ports import free_ports
from fusee import Cluster, Context, Engine, workflow
from fusee.admin.health.checks import PROBES
from fusee.admin.status import poll
from fusee.io.host.clock import SystemClock
from fusee.io.host.environment import Environment
from fusee.io.net.dev_certificates import Authority
from fusee.runtime.backends.standalone import open_memory_backend
from fusee.runtime.config import EngineConfig
from fusee.sdk.registry import Registry
from fusee.wire.admin_messages import Drain
from tests.admin.scrapes import Scrape
from tests.support.aio import in_loop, until
from tests.support.groups.clusters import NAMES, free_addresses, replicas
from tests.support.groups.probes import ask, probe, until_code, until_said


@workflow
async def doubled(ctx: Context, number: int) -> int:
    return 2 * number


class AheadClock(SystemClock):
    """The real clock, which can be put ahead."""

    def __init__(self) -> None:
        self.ahead_ns = 0

    def monotonic_ns(self) -> int:  # type: ignore[override]
        return SystemClock.monotonic_ns() + self.ahead_ns


@in_loop
async def test_a_lone_engine_is_ready_and_leads_until_it_closes(tmp_path):
    (port,) = free_ports(1)
    address = f"127.0.0.1:{port}"
    async with Engine.open(tmp_path, workflows=[doubled], health=address):
        for path, code in (("/livez", 200), ("/readyz", 200), ("/primary", 200), ("/backup", 503)):
            assert (await ask(address, path))[0] == code, path

    with pytest.raises(ConnectionRefusedError):
        probe(address, "/livez")


@in_loop
async def test_a_blocked_loop_is_told_while_it_is_blocked():
    (port,) = free_ports(1)
    address, clock = f"127.0.0.1:{port}", AheadClock()
    engine = Engine(
        open_memory_backend,
        Registry([doubled]),
        EngineConfig(health=f"127.0.0.1:{port}"),
        environment=Environment(clock=clock),
    )
    async with engine:
        # From here on the loop stands still: `probe` blocks it, as code that computes does.
        assert probe(address, "/livez")[0] == 200
        clock.ahead_ns += 6 * 10**9
        code, text = probe(address, "/livez")
        assert code == 503
        told = "[-]loop failed: the application's event loop has not answered for "
        assert float(text.partition(told)[2].partition(" s")[0]) >= 6

        await until_code(address, "/livez", 200)


@in_loop
async def test_an_engine_whose_log_has_failed_is_to_be_restarted(tmp_path):
    (port,) = free_ports(1)
    address = f"127.0.0.1:{port}"
    async with Engine.open(tmp_path, workflows=[doubled], health=address) as engine:
        engine.runtime.backend.node.stop(OSError(5, "no such luck"))

        code, text = await ask(address, "/livez")
        assert code == 503
        assert "no such luck" in text


@pytest.mark.real
@in_loop
async def test_a_replica_without_a_group_lives_and_is_not_ready(tmp_path, caplog):
    (port,) = free_ports(1)
    address = f"127.0.0.1:{port}"
    cluster = Cluster("a", free_addresses())
    async with Engine.open(tmp_path, workflows=[doubled], cluster=cluster, health=address):
        assert (await ask(address, "/startupz"))[0] == 200
        assert (await ask(address, "/livez"))[0] == 200
        code, text = await ask(address, "/readyz")
        assert code == 503
        assert "[-]founded failed: belongs to no group yet: run fusee cluster init" in text
    with pytest.raises(ConnectionRefusedError):
        probe(address, "/livez")


async def until_one_leads(health: dict[str, str]) -> str:
    """Ask until one replica says that it leads and all others that they follow; return it."""
    one_leads = [(200, 503)] + [(503, 200)] * (len(health) - 1)

    async def ask_all() -> dict[str, tuple[int, int]]:
        return {
            name: ((await ask(address, "/primary"))[0], (await ask(address, "/backup"))[0])
            for name, address in health.items()
        }

    codes = await until(ask_all, lambda codes: sorted(codes.values()) == one_leads)
    return min(codes, key=codes.__getitem__)


@pytest.mark.real
@in_loop
async def test_the_lead_moves_and_the_probes_with_it(tmp_path):
    health = free_addresses()
    async with replicas(tmp_path, doubled, health=health) as group:
        for name in NAMES:
            await until_code(health[name], "/readyz", 200)
        first = await until_one_leads(health)
        await group.engines[first].run(doubled, "order-1", 5)

        group.kill(first)

        await until_one_leads({name: health[name] for name in NAMES if name != first})
        await until_code(health[first], "/readyz", 503)
        assert (await ask(health[first], "/primary"))[0] == 503


@pytest.mark.real
@in_loop
async def test_without_a_quorum_nobody_is_ready_and_nobody_is_killed(tmp_path):
    health = free_addresses()
    async with replicas(tmp_path, doubled, health=health) as group:
        last = await group.primary()
        await until_code(health[last], "/readyz", 200)

        for name in set(NAMES) - {last}:
            group.kill(name)

        await until_code(health[last], "/readyz", 503)
        await until_code(health[last], "/primary", 503)
        assert (await ask(health[last], "/livez"))[0] == 200
        said = json.loads((await ask(health[last], "/status.json"))[1])
        assert said["replica"] == last
        passing = dict.fromkeys(("livez", "startupz", "deployz"), True)
        assert said["probes"] == dict.fromkeys(PROBES, False) | passing


@pytest.mark.real
@in_loop
async def test_a_replica_that_comes_back_is_not_ready_before_the_data_is_there(tmp_path):
    health = free_addresses()

    @workflow
    async def measured(ctx: Context, text: str) -> int:
        return len(text)

    async with replicas(tmp_path, measured, health=health) as group:
        first = await group.primary()
        late = next(name for name in NAMES if name != first)
        await group.close(late)
        for number in range(20):
            await group.engines[first].run(measured, f"order-{number}", "x" * 900_000)

        await group.open(late)

        # The loop stands still meanwhile, and its last iterations were too few for so much.
        code, text = probe(health[late], "/readyz")
        assert code == 503
        assert "[-]lag failed: has not caught up with the group since it started" in text
        assert "[+]startup ok" in text
        await until_code(health[late], "/readyz", 200)


@pytest.mark.real
@in_loop
async def test_a_replica_that_drains_gets_no_traffic_and_lives(tmp_path):
    health = free_addresses()
    running = asyncio.Event()
    finish = asyncio.Event()

    async def slow(number: int) -> int:
        running.set()
        await finish.wait()
        return number

    @workflow
    async def slowly(ctx: Context, number: int) -> int:
        return await ctx.step(slow, number)

    async with replicas(tmp_path, slowly, health=health) as group:
        first = await group.primary()
        await until_code(health[first], "/primary", 200)
        await group.engines[first].start(slowly, "order-1", 5)
        await running.wait()

        closing = asyncio.ensure_future(group.engines[first].close(drain=300))
        await until_said(health[first], "/readyz", "[-]serving failed: is closing")

        assert (await ask(health[first], "/primary"))[0] == 503
        assert (await ask(health[first], "/livez"))[0] == 200
        finish.set()
        await closing


@pytest.mark.real
@in_loop
async def test_a_replica_that_an_operator_has_drained_gets_no_traffic_unless_it_leads(tmp_path):
    health = free_addresses()
    async with replicas(tmp_path, doubled, health=health) as group:
        first = await group.primary()
        backup = next(name for name in NAMES if name != first)
        group_id = (await group.standing(first)).group_id

        for name in (first, backup):
            await poll.ask(group.addresses[name], Drain(group_id), timeout_s=60)

        assert "[-]serving failed: is drained" in (await ask(health[backup], "/readyz"))[1]
        assert (await ask(health[backup], "/livez"))[0] == 200
        await until_code(health[first], "/primary", 200)
        await poll.ask(group.addresses[backup], Drain(group_id, is_drained=False), timeout_s=60)
        await until_code(health[backup], "/readyz", 200)


async def until_metric(address: str, name: str, value: float, **labels: str) -> Scrape:
    """Scrape until a metric has a value; return that scrape."""

    async def scrape() -> Scrape:
        return Scrape(await until_code(address, "/metrics", 200))

    return await until(scrape, lambda found: found.get(name, **labels) == value)


@pytest.mark.real
@in_loop
async def test_metrics_follow_a_loss_and_the_renewal_of_a_certificate(tmp_path):
    health, place = free_addresses(), tmp_path / "tls"
    place.mkdir()
    Authority.at(place, "fusee", days=90)  # The metric would show an earlier end of the authority.
    authority = Authority.at(place, "fusee", days=2)
    for name in NAMES:
        authority.issue(place, name)
    async with replicas(tmp_path, doubled, health=health) as group:
        primary = await group.primary()
        address, lost = health[primary], next(name for name in NAMES if name != primary)
        first = await until_metric(address, "fusee_quorum_margin_replicas", 1, replica=primary)

        await group.close(lost)
        now = await until_metric(address, "fusee_quorum_margin_replicas", 0)
        assert now.get("fusee_peer_connected", peer=lost) == 0

        for ending in ("pem", "key"):
            (place / f"{primary}.{ending}").unlink()
        Authority.at(place, "fusee", days=90).issue(place, primary)
        await group.open(lost)  # Who connects makes the others look at their files.
        now = await until_metric(address, "fusee_tls_reloads_total", 1, result="ok")

    expiry = "fusee_tls_certificate_expiry_timestamp_seconds"
    assert now.get(expiry) - first.get(expiry) >= 87 * 86_400
