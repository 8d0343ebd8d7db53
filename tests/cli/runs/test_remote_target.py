"""`fusee runs start`, and every `fusee runs` command against a real group over mutual TLS."""

from __future__ import annotations

import asyncio
import json

import pytest

from fusee.base.limits import PAYLOAD_BYTES_MAX
from tests.support.aio import in_loop, until
from tests.support.apps import dev_shop as shop
from tests.support.fakes.owners import live
from tests.support.groups.clusters import NAMES, replicas
from tests.support.waiting import wait_until


@pytest.fixture
def owner(tmp_path):
    with live(tmp_path) as engine:
        yield engine


def test_start_checks_the_arguments_and_is_the_same_start_as_from_python(fusee, owner, tmp_path):
    start = "runs", "start", "checkout", "a", '{"sku": "tea"}', "--dir", tmp_path

    first, repeated = (fusee(*start, "--request-id", "r") for _ in range(2))
    refused, joined = fusee(*start), fusee(*start, "--on-conflict", "use_existing", "-o", "json")
    options = owner.engine.options(on_conflict="use_existing")
    found = owner.call(lambda: options.start(shop.checkout, "a", "tea"))

    assert first.stdout == repeated.stdout == "started a/1 (durable)\n"
    assert refused.exit_code == 5
    assert "or --on-conflict use_existing" in refused.stderr
    assert json.loads(joined.stdout)["started"] is False
    assert (found.ordinal, found.input_differs) == (1, False)


@pytest.mark.parametrize(
    ("workflow", "arguments", "code", "message"),
    [
        ("chekout", "{}", 9, "registered: checkout"),
        ("checkout@7", "{}", 9, "checkout@7 is not registered (registered: 1)"),
        ("checkout", '["tea"]', 5, 'give the arguments by name, as {"sku": ..., "qty": ...}'),
        ("checkout", '{"sku": "tea", "qyt": 2}', 5, "there is no parameter 'qyt'"),
        ("checkout", '{"sku": "tea", "qty": "two"}', 5, "qty"),
        ("checkout", "{}", 5, "'sku' is missing"),
        ("checkout", "{sku}", 2, "is not JSON"),
    ],
)
def test_a_wrong_start_says_what_to_do_and_starts_nothing(
    fusee, owner, tmp_path, workflow, arguments, code, message
):
    result = fusee("runs", "start", workflow, "a", arguments, "--dir", tmp_path)

    assert result.exit_code == code
    assert message in result.stderr
    assert owner.call(owner.engine.count).total == 0


def test_start_needs_a_running_engine(fusee, shop_dir):
    result = fusee("runs", "start", "checkout", "a", "--dir", shop_dir)

    assert result.exit_code == 4
    assert "start your application" in result.stderr


@pytest.mark.real
@in_loop
async def test_every_command_works_through_any_replica_that_lives(fusee, tmp_path):
    tls = tmp_path / "tls"
    assert fusee("cluster", "certs", tls, *NAMES, "--cluster", "fusee").exit_code == 0
    secured = {
        "FUSEE_TLS_CERT": str(tls / "a.pem"),
        "FUSEE_TLS_KEY": str(tls / "a.key"),
        "FUSEE_TLS_CA": str(tls / "ca.pem"),
    }
    async with replicas(tmp_path, shop.checkout) as group:
        primary = await group.primary()
        dead, backup = (name for name in NAMES if name != primary)
        await group.close(dead)
        seeds = "--seed", f"{group.addresses[dead]}, {group.addresses[backup]}"

        async def runs(*arguments):
            result = await asyncio.to_thread(fusee, "runs", *arguments, *seeds, **secured)
            assert result.exit_code == 0, result.stderr
            return result.stdout

        for name in ("one", "two"):
            assert await runs("start", "checkout", name, '{"sku": "tea", "qty": 2}')
        assert json.loads(await runs("query", "one", "cart")) == {"tea": 2}
        assert await runs("count") == "2\n"
        assert await runs("signal", "one", "review", "true") == "signalled (durable)\n"
        assert (await runs("watch", "one")).endswith("one/1  completed\n")
        assert "charge" in await runs("show", "one/1", "--journal")
        assert "one/1" in await runs("tree", "one")
        await runs("delete", "one")
        assert "1 runs" in await runs("signal", "--query", "run > 0", "review", "true", "--yes")
        listed = json.loads(await runs("list", "-o", "json"))
        assert [row["id"] for row in listed["runs"]] == ["two"]

        def export():  # A new replica's store is empty for a moment.
            return fusee("export", tmp_path / "sample", *seeds, **secured).stdout

        assert "runs of 1 workflows" in await asyncio.to_thread(wait_until, export, every_s=0.1)

        missing = await asyncio.to_thread(fusee, "runs", "show", "three", *seeds, **secured)
        stranger = await asyncio.to_thread(fusee, "runs", "count", *seeds)
        assert (missing.exit_code, stranger.exit_code) == (9, 7)

        await runs("start", "checkout", "four", '{"sku": "tea"}')
        await until(lambda: runs("show", "four", "-o", "json"), lambda found: '"wait"' in found)
        typo = await asyncio.to_thread(fusee, "runs", "signal", "four", "reveiw", *seeds, **secured)
        assert "the run waits for 'review' (bool)" in typo.stderr

        largest = tmp_path / "largest.json"
        largest.write_text(json.dumps({"sku": "x" * (PAYLOAD_BYTES_MAX - 100)}))
        assert (
            await runs("start", "checkout", "large", f"@{largest}") == "started large/1 (durable)\n"
        )

        stopped = "--dir", tmp_path / dead
        for command, code in (("signal two review", 5), ("delete two", 5), ("query two cart", 4)):
            refused = await asyncio.to_thread(fusee, "runs", *command.split(), *stopped)
            assert refused.exit_code == code, refused.stderr
            assert f"use --seed {','.join(group.addresses.values())}" in refused.stderr

    assert (await asyncio.to_thread(fusee, "runs", "count", *seeds, **secured)).exit_code == 7
