"""The dashboards are what their source builds, and every query of theirs finds data.

`.ci/run alerts` runs the test that needs Prometheus. It names the program in `PROMETHEUS`.
"""

from __future__ import annotations

import asyncio
import json
import math
import os
import re
import socket
import subprocess
from contextlib import contextmanager, suppress
from itertools import count
from pathlib import Path
from urllib.parse import urlencode

import pytest

from cluster.local.ports import free_port_range, free_ports
from fusee import BackupConfig, Context, Limit, Queue, RateLimit, RetriesExhausted, Retry, workflow
from fusee.io.net.dev_certificates import Authority
from tests.archive.helpers import archived, beside, document
from tests.server.supervised import balanced, client, supervised
from tests.server.supervised_app import job
from tests.support.aio import in_loop, until
from tests.support.groups.clusters import NAMES, replicas
from tests.support.groups.probes import ask

ROOT = Path(__file__).parents[2]
FILES = sorted((ROOT / "cluster/deploy/grafana/dashboards").glob("*.json"))
OF_WORKERS = ROOT / "cluster/deploy/grafana/dashboards/fusee-workers.json"
PROMETHEUS = os.environ.get("PROMETHEUS")
PATIENCE_S = 90
"""Only a failing test waits this long."""


def test_the_committed_json_is_what_the_source_builds():
    pytest.importorskip("grafana_foundation_sdk")
    from cluster.deploy.grafana.layout import DASHBOARDS
    from cluster.deploy.grafana.panels import json_of

    built = {dashboard.uid: json_of(dashboard) for dashboard in DASHBOARDS}

    assert {path.stem: path.read_text() for path in FILES} == built, (
        "python -m cluster.deploy.grafana"
    )


def queries_of(path: Path) -> dict[str, str]:
    """Return the queries of a dashboard's panels, variables and annotations, by their place."""
    board = json.loads(path.read_text())
    queries = {
        f"{panel['title']}, {target['refId']}": target["expr"]
        for panel in board["panels"]
        if panel["type"] != "row"
        for target in panel["targets"]
    }
    for variable in board["templating"]["list"]:
        if variable["type"] == "query":
            series, label = re.fullmatch(r"label_values\((.*), (\w+)\)", variable["query"]).groups()
            queries[f"${label}"] = f'{series} and on ({label}) {{{label}!=""}}'
    for annotation in board["annotations"]["list"]:
        # The replicas share the test's process, which never restarts: any count is data.
        queries[annotation["name"]] = annotation["expr"].removesuffix(" > 0")
    return {f"{path.stem}: {place}": query for place, query in queries.items()}


async def flaky() -> None:
    raise ConnectionError


async def pack() -> None:
    await asyncio.sleep(0.001)


@workflow(queue=Queue("orders", concurrency=4, rate=1000))
async def order(ctx: Context) -> None:
    await ctx.options(limit=[Limit("packers", 4), RateLimit("parcels", 1000)]).step(pack)
    await ctx.sleep(0.01)
    with suppress(RetriesExhausted):
        await ctx.options(retry=Retry(attempts=2, initial=0.01)).step(flaky)


@workflow(hold_on=(KeyError,))
async def buggy(ctx: Context) -> None:
    raise KeyError


@contextmanager
def prometheus(directory: Path, targets: list[str], port: int, workers: tuple[str, ...] = ()):
    jobs = [
        {
            "job_name": name,
            "honor_labels": True,
            "static_configs": [{"targets": addresses, "labels": {"cluster": "fusee"}}],
        }
        for name, addresses in (("fusee", targets), ("fusee-workers", workers))
    ]
    config = {
        "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
        "rule_files": [str(ROOT / "cluster/deploy/prometheus/fusee.rules.yml")],
        "scrape_configs": jobs,
    }
    (directory / "prometheus.yml").write_text(json.dumps(config))
    command = [
        PROMETHEUS,
        f"--config.file={directory / 'prometheus.yml'}",
        f"--storage.tsdb.path={directory / 'tsdb'}",
        f"--web.listen-address=127.0.0.1:{port}",
        "--log.level=warn",
    ]
    with subprocess.Popen(command) as process:
        try:
            yield f"127.0.0.1:{port}"
        finally:
            process.kill()


async def has_data(server: str, query: str) -> bool:
    """Whether a query has a number now. Prometheus answers a misspelt name with an empty list."""
    try:
        code, text = await ask(server, f"/api/v1/query?{urlencode({'query': query})}")
    except ConnectionError:
        return False  # It does not listen yet.
    if code == 503:
        return False
    assert code == 200, (query, text)
    return any(math.isfinite(float(one["value"][1])) for one in json.loads(text)["data"]["result"])


async def until_all_have_data(server: str, queries: dict[str, str]) -> None:
    """Wait until each query has found something. A failure names the others."""

    async def without_data() -> list[str]:
        nonlocal queries
        queries = {at: query for at, query in queries.items() if not await has_data(server, query)}
        return sorted(queries)

    await until(without_data, lambda left: left == [], every_s=0.5, timeout_s=PATIENCE_S)


@pytest.mark.slow
@pytest.mark.real
@pytest.mark.skipif(not PROMETHEUS, reason="`.ci/run alerts` runs it with Prometheus")
@in_loop
async def test_every_query_has_data_from_a_group_under_load_with_a_failover(tmp_path):
    authority = Authority.at(tmp_path / "tls", "fusee")
    for name in NAMES:
        authority.issue(tmp_path / "tls", name)
    port, *health_ports = free_ports(4)
    health = {name: f"127.0.0.1:{one}" for name, one in zip(NAMES, health_ports, strict=True)}
    backup = BackupConfig(url=tmp_path / "backup")

    with prometheus(tmp_path, list(health.values()), port) as server:
        async with replicas(tmp_path, order, buggy, health=health, backup=backup) as group:
            first = await group.primary()
            caller = group.engines[next(name for name in NAMES if name != first)]
            await caller.start(buggy, "held")
            await caller.run(order, "first")
            await archived(caller)
            await beside(document, "backup", "verify", "--url", backup.url)

            async def load():
                for number in count():
                    await caller.run(order, f"order-{number}")

            loading = asyncio.create_task(load())
            try:
                scraped = {"before": "count(rate(fusee_log_written_bytes_total[1m])) == 3"}
                await until_all_have_data(server, scraped)
                await group.close(first)
                second = await group.primary(but=first)
                await group.open(first)

                variables = {
                    "$__rate_interval": "5m",
                    "$cluster": "fusee",
                    "$instance": health[second],
                    "$workflow": ".*",
                }
                files = [path for path in FILES if path != OF_WORKERS]
                queries = {at: query for path in files for at, query in queries_of(path).items()}
                assert len(queries) > 70
                queries["the held run"] = 'fusee_runs_held{workflow="buggy",reason="hold_on"} == 1'
                queries["its alert"] = 'ALERTS{alertname="FuseeRunsHeld",alertstate="pending"}'
                for variable, value in variables.items():
                    queries = {at: query.replace(variable, value) for at, query in queries.items()}

                await until_all_have_data(server, queries)
                assert not await has_data(server, "rate(fusee_step_total[5m])")
                assert not await has_data(server, 'ALERTS{alertstate="firing"}')
                assert not loading.done()
            finally:
                loading.cancel()
                await asyncio.wait([loading])


@pytest.mark.slow
@pytest.mark.real
@pytest.mark.skipif(not PROMETHEUS, reason="`.ci/run alerts` runs it with Prometheus")
def test_every_query_about_workers_has_data_and_workers_are_not_taken_for_replicas(tmp_path):
    port, listen, health = free_ports(3)
    first, data = free_port_range(2), tmp_path / "data"
    workers = f"127.0.0.1:{first}", f"127.0.0.1:{first + 1}"
    variables = {
        "FUSEE_HEALTH": f"127.0.0.1:{health}",
        "FUSEE_SERVER_LISTEN": f"127.0.0.1:{listen}",
        "FUSEE_FLEET": "jobs",
    }
    queries = {
        at: query.replace("$__rate_interval", "5m").replace("$cluster", "fusee")
        for at, query in queries_of(OF_WORKERS).items()
        if "View changes" not in at  # A standalone server has no views.
    }
    queries["one primary"] = "count(fusee_replica_is_primary == 1) == 1"

    with (
        prometheus(tmp_path, [variables["FUSEE_HEALTH"]], port, workers) as server,
        supervised(data, 2, f"--worker-health={workers[0]}", **variables),
    ):
        balanced(data, 2)
        with client(data) as engine:
            engine.sync.run(job, "one", str(data))
        with socket.create_connection(("127.0.0.1", listen)) as refused:
            refused.sendall(b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n")
            refused.recv(1)

        asyncio.run(until_all_have_data(server, queries))
