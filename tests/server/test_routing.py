"""Calls reach the owner of their ID, and each one ends with an answer or a retry."""

from __future__ import annotations

import asyncio

import msgspec
import pytest

from fusee import KeyMissing, Overloaded, RunNotFound
from fusee.admin import messages as admin
from fusee.api import requests
from fusee.engine.commands.restore_pause import PAUSE_ID, pause_groups
from fusee.runtime.admin_target import OwnerTarget
from fusee.values.failure.encode import decode_failure
from fusee.wire import worker_messages as m
from fusee.wire.calls import CallReply, SignalReply, StartReply
from tests.server.scripted import (
    V1,
    V2,
    close,
    encode,
    id_in,
    park,
    pass_time,
    served,
    start,
    with_manual_time,
)
from tests.support.aio import until

decode_reply = msgspec.msgpack.Decoder(CallReply).decode
decode_request = msgspec.msgpack.Decoder(requests.AnyRequest).decode


@with_manual_time
async def test_a_call_goes_to_the_owner_unread_and_its_answer_comes_back(tmp_path):
    async with served(tmp_path) as site:
        first, second = await site.pair()

        for origin in (await site.client(), first, second):
            number = origin.call(second.an_id(), b"ciphertext")
            routed = await second.expect(m.RoutedCall)
            second.send(m.Answer(routed.number, b"more ciphertext"))

            assert (routed.request, routed.is_from_operator) == (b"ciphertext", False)
            assert await origin.expect(m.Answer) == m.Answer(number, b"more ciphertext")


@with_manual_time
async def test_a_call_brings_the_state_of_its_id_unless_the_run_is_active_or_large(tmp_path):
    async with served(tmp_path) as site:
        worker = await site.owner()
        await worker.append(start("active"), start("parked"), park("parked", 0))
        await worker.append(start("done"), close("done"))
        await worker.append(start("large", payload=bytes(100_000)), close("large"))

        for run in ("new", "parked", "done", "active", "large"):
            worker.call(run)
            expected = None if run in ("active", "large") else await worker.look_up(run)

            assert (await worker.expect(m.RoutedCall)).state == expected


@with_manual_time
async def test_a_call_waits_for_an_owner_and_is_given_back_with_a_reason(tmp_path):
    async with served(tmp_path) as site:
        client = await site.client()
        client.call("early")
        await client.beat()
        await pass_time(3)

        retry = await client.expect(m.Retry)
        assert not retry.may_have_begun
        assert "no worker is connected" in retry.text


@with_manual_time
async def test_a_call_for_a_moving_shard_goes_to_the_next_owner(tmp_path):
    async with served(tmp_path) as site:
        first, client = await site.owner(), await site.client()
        first.releases_at_once = False
        second = await site.join()
        shard = (await first.expect(m.Revoke)).shard
        run = id_in({shard})

        client.call(run)
        await client.beat()
        first.release(shard)
        await second.until(lambda: second.leases)
        await client.beat()
        if client.all_of(m.Retry):  # The machine has paused for 2 s.
            client.call(run)

        assert (await second.expect(m.RoutedCall)).workflow_id == run
        assert first.all_of(m.RoutedCall) == []


@pytest.mark.parametrize("loss", ["released", "disconnected", "retry"])
@with_manual_time
async def test_a_call_that_its_owner_may_have_begun_is_reported_as_such(tmp_path, loss):
    async with served(tmp_path) as site:
        worker, client = await site.owner(), await site.client()
        number = client.call("a")
        routed = await worker.expect(m.RoutedCall)

        if loss == "released":
            worker.release(*worker.leases)
            await worker.expect(m.Forget, number=routed.number)
            worker.send(m.Answer(routed.number, b"too late"))
            await worker.beat()
        elif loss == "retry":
            worker.send(m.Retry(routed.number, True))
        else:
            await worker.close()

        assert (await client.expect(m.Retry, number=number)).may_have_begun
        await client.beat()
        assert client.all_of(m.Answer) == []


@with_manual_time
async def test_the_owner_forgets_the_calls_that_nobody_waits_for(tmp_path):
    async with served(tmp_path) as site:
        worker, client = await site.owner(), await site.client()
        forgotten, _ = client.call("a"), client.call("b")
        a, b = await worker.expect(m.RoutedCall), await worker.expect(m.RoutedCall)

        client.send(m.Forget(forgotten))
        assert (await worker.expect(m.Forget)).number == a.number
        await client.close()
        assert (await worker.expect(m.Forget)).number == b.number

        assert site.server.coordinator.sessions[worker.worker_id].routed == {}


@with_manual_time
async def test_the_server_answers_counts_itself_and_refuses_what_needs_an_owner(tmp_path):
    async with served(tmp_path) as site:
        worker, client = await site.owner(), await site.client()
        await worker.append(start("a"), start("b"))
        count = requests.CountRunsRequest("")

        client.call(None, encode(count))
        assert count.result_of(decode_reply((await client.expect(m.Answer)).reply)).total == 2

        for request in (b"\xc1", encode(requests.NewestRequest("a"))):
            client.call(None, request)
            error = decode_failure(decode_reply((await client.expect(m.Answer)).reply).failure)
            assert "does not execute this call itself" in str(error)


@with_manual_time
async def test_lists_show_the_holds_of_workers_for_as_long_as_their_leases_last(tmp_path):
    async with served(tmp_path) as site:

        async def held():
            return {row.id: row.held async for row in site.server.engine.runs() if row.held}

        worker = await site.owner(V1)
        appended = worker.appending(start("a"), start("b"), start("later", code=V2))
        worker.send(
            appended, m.Holds([("a", 1, "mismatch"), ("b", 1, "crash-loop"), ("x", 1, "y")])
        )
        await worker.expect(m.Committed)
        assert await held() == {"a": "mismatch", "b": "crash-loop", "later": "no-code"}

        worker.send(m.Holds([("b", 1, "")]))
        await worker.beat()
        assert await held() == {"a": "mismatch", "later": "no-code"}

        await worker.close()
        await until(lambda: not site.server.coordinator.sessions)
        assert await held() == {}


# ---------------------------------------------------------------- operators


@with_manual_time
async def test_an_operators_start_gets_a_version_and_is_checked_by_the_worker(tmp_path):
    async with served(tmp_path) as site:
        worker = await site.owner(V1, V2)
        request = requests.StartRequest("a", "order", "", b"{}", bytes(16), "fail", "allow")

        starting = asyncio.create_task(OwnerTarget(site.server.runtime).call(request))
        routed = await worker.expect(m.RoutedCall)
        worker.send(m.Answer(routed.number, encode(StartReply(1, True, False))))

        assert (await starting).ordinal == 1
        assert (decode_request(routed.request).version, routed.is_from_operator) == ("2", True)
        assert OwnerTarget(site.server.runtime).info().workflows == ["order@1", "order@2"]


@with_manual_time
async def test_an_operators_signal_is_sent_again_with_its_id_when_the_worker_dies(tmp_path):
    async with served(tmp_path) as site:
        dying, other = await site.pair()
        request = requests.SignalRequest(dying.an_id(), 1, "paid", b"", None)

        signalling = asyncio.create_task(site.server.runtime.client.call(request))
        first = await dying.expect(m.RoutedCall)
        await dying.close()
        second = await other.expect(m.RoutedCall)
        other.send(m.Answer(second.number, encode(SignalReply(False))))

        assert await signalling is False
        assert decode_request(first.request).signal_id == decode_request(second.request).signal_id


@with_manual_time
async def test_without_a_worker_operators_can_read_runs_but_not_signal_them(tmp_path):
    async with served(tmp_path) as site:
        worker, engine = await site.owner(), site.server.engine
        await worker.append(start("open"), start("done"), close("done"))
        worker.send(m.Leave(), m.Released(worker.leases))
        await worker.beat()
        await worker.close()

        assert (await engine.get("order", "open").describe()).status == "running"
        assert await engine.get("order", "done").result() == 7
        with pytest.raises(RunNotFound):
            await engine.get("order", "unknown").describe()
        signalling = asyncio.create_task(engine.get("order", "open").signal("paid"))
        while not signalling.done():
            await pass_time(1)
        with pytest.raises(Overloaded, match="no worker is connected"):
            await signalling


@with_manual_time
async def test_with_encryption_the_server_relays_ciphertext_and_refuses_plain_data(tmp_path):
    async with served(tmp_path) as site:
        worker, target = await site.connect(), OwnerTarget(site.server.runtime)
        worker.say_hello(takes_shards=True, workflows=[V1], has_key=True, begins_encryption=True)
        await worker.expect(m.WorkerWelcome)
        await worker.beat()
        await worker.until(lambda: len(worker.leases) == 64)
        assert site.server.coordinator.reign.is_encrypted
        question, answer = (admin.encode_message(admin.EncryptedMessage(x)) for x in (b"q", b"a"))

        asking = asyncio.create_task(target.answer(question))
        relayed = await worker.expect(m.AdminCall, request=question)
        worker.send(m.Answer(relayed.number, answer))

        assert await asking == answer
        with pytest.raises(KeyMissing):
            await target.call(requests.SignalRequest("a", 1, "paid", b"secret", "id"))


@with_manual_time
async def test_a_relayed_command_is_not_repeated_when_its_worker_dies(tmp_path):
    async with served(tmp_path) as site:
        dying = await site.owner()
        question = admin.encode_message(admin.EncryptedMessage(b"delete the newest run"))
        asking = asyncio.create_task(OwnerTarget(site.server.runtime).answer(question))
        await dying.expect(m.AdminCall)
        await site.join()

        await dying.close()

        assert admin.decode_answer(await asking).kind == admin.RefusalKind.OUTCOME_UNKNOWN


@with_manual_time
async def test_workers_learn_of_the_pause_of_a_restored_directory_and_of_its_end(tmp_path):
    async with served(tmp_path, tmp_path / "data") as site:
        site.server.coordinator.reign.log.append_own(PAUSE_ID, pause_groups(0, 1))

    async with served(tmp_path, tmp_path / "data") as site:
        worker, resume = await site.owner(), requests.EndRestorePauseRequest()
        assert worker.welcome.state.is_paused

        assert await site.server.runtime.client.call(resume) is True
        await worker.expect(m.ServerState, is_paused=False)
        assert await site.server.runtime.client.call(resume) is False

    async with served(tmp_path, tmp_path / "data") as site:
        assert not (await site.client()).welcome.state.is_paused
