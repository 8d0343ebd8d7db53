"""`fusee runs read` prints and follows a stream."""

from __future__ import annotations

import asyncio
import json
import signal
import tempfile
from pathlib import Path

import pytest

from fusee import Context, Engine, workflow
from fusee.io.encryption.keys import format_key
from fusee.server import Server
from tests.embed.streams.reading import speaker
from tests.encryption.canaries import KEY
from tests.support.aio import in_loop
from tests.support.apps import talk
from tests.support.apps.talk import DONE, FAIL, new_id, say
from tests.support.groups.clusters import replicas


@workflow
async def pausing(ctx: Context) -> None:
    await talk.words.write("a")
    await ctx.wait_for("go")
    await talk.words.write("b")


@pytest.fixture
def engine(tmp_path):
    with Engine.open(tmp_path, workflows=talk.WORKFLOWS, drain=0) as opened:
        yield opened.sync


def test_texts_are_joined_and_cannot_control_the_terminal(fusee, engine, tmp_path):
    script = ["Hel", FAIL, "Hi\t", "👩‍💻\n", "", "\x1b[2J\r\x9b\u202e", {"a": "\x9b"}, None, "end"]
    engine.run(talk.talk, workflow_id := new_id(*script, DONE))

    result = fusee("runs", "read", workflow_id, "words", "--dir", tmp_path)

    assert result.stdout == 'Hel\nHi\t👩‍💻\n\\x1b[2J\\r\\x9b\\u202e\n{"a":"\\u009b"}\nnull\nend\n'
    assert result.stderr == "note: the step at position 1 has begun again\n"
    assert result.exit_code == 0


def test_the_notes_about_a_reset_name_only_steps_that_have_written(fusee, tmp_path):
    with Engine.open(tmp_path, workflows=[speaker]) as engine:
        run = engine.sync.start(speaker, "a")
        for order in ("say a", "url u", "end"):
            run.signal("order", order)
        run.result()
        run.reset(to=1, repeat_effects=True).result()

    step, code = (fusee("runs", "read", "a", name, "--dir", tmp_path) for name in ("tokens", "url"))

    assert (step.stdout, code.stdout) == ("a\na\n", "u\nu\n")
    assert "the items of the step at position 2 are void" in step.stderr
    assert "the items of workflow code after offset 1 are void" in code.stderr
    assert "position 1" not in step.stderr + code.stderr
    for options in [(), ("--all-restarts",)]:
        data = fusee("runs", "read", "a", "url", "--dir", tmp_path, "-o", "json", *options)
        events = map(json.loads, data.stdout.splitlines())
        assert [one["code_void_after"] for one in events if one["event"] == "restart"] == [1]


def test_json_and_tsv_have_a_line_for_each_event(fusee, engine, tmp_path):
    engine.run(talk.talk, workflow_id := new_id("skipped", FAIL, "a\n\u2028", DONE))
    read = "runs", "read", f"{workflow_id}/1", "words", "--after", 1, "--dir", tmp_path

    lines, rows = (fusee(*read, "-o", form).stdout.splitlines() for form in ("json", "tsv"))

    writer = {"position": 1, "attempt": 2, "ordinal": 1}
    assert list(map(json.loads, lines)) == [
        {"event": "restart", "offset": 2, **writer},
        {"event": "item", "offset": 3, **writer, "value": "a\n\u2028"},
        {"event": "end", "status": "completed"},
    ]
    assert rows[1:] == ["restart\t2\t1\t2\t1\t", 'item\t3\t1\t2\t1\t"a\\\\n\\u2028"']


def test_a_marker_reaches_back_across_an_earlier_reset(fusee, tmp_path):
    @workflow
    async def twice(ctx: Context) -> None:
        for _ in range(2):
            await ctx.step("say", lambda: talk.words.write_sync("step"))

    with Engine.open(tmp_path, workflows=[twice]) as engine:
        engine.sync.run(twice, "a")
        for position in (2, 1):
            engine.sync.get(twice, "a").reset(to=position, repeat_effects=True).result()
        of_owner = fusee("runs", "read", "a", "words", "--dir", tmp_path)
    of_files = fusee("runs", "read", "a", "words", "--dir", tmp_path)

    for result in (of_owner, of_files):
        assert "the items of the step at position 1 are void" in result.stderr


def test_the_markers_of_resets_say_which_items_are_void(fusee, tmp_path):
    @workflow
    async def mixed(ctx: Context) -> None:
        await talk.words.write("code")
        await ctx.step("say", lambda: talk.words.write_sync("step"))

    with Engine.open(tmp_path, workflows=[mixed]) as engine:
        engine.sync.run(mixed, "a")
        for _ in range(2):
            engine.sync.get(mixed, "a").reset(to=1, repeat_effects=True).result()
    read = "runs", "read", "a", "words", "--dir", tmp_path

    events = map(json.loads, fusee(*read, "-o", "json").stdout.splitlines())

    markers = [one for one in events if one["event"] == "restart"]
    bounds = [(one.get("void_after"), one["code_void_after"]) for one in markers]
    assert bounds == [(None, 0), (markers[0]["offset"],) * 2]
    assert "the items of workflow code after offset 0 are void" in fusee(*read).stderr


def test_mistakes_get_advice(fusee, engine, tmp_path):
    engine.run(talk.talk, workflow_id := new_id("a", DONE))

    def read(*arguments):
        result = fusee("runs", "read", *arguments, "--dir", tmp_path)
        return result.exit_code, result.stderr

    assert read(workflow_id, "wrods") == (
        0,
        "note: the run has not written to 'wrods'; its streams: words\n",
    )
    assert read("nothing", "words")[0] == 9
    code, message = read(workflow_id, "words", "--after", 9)
    assert (code, "has the offset 9" in message) == (5, True)


def test_a_closed_directory_is_read_with_its_key_but_not_followed(fusee, tmp_path):
    values, key_file = [f"{number:0999}\n" for number in range(100)], tmp_path / "key"
    key_file.write_text(format_key(KEY))
    with Engine.open(tmp_path / "data", workflows=talk.WORKFLOWS, key=KEY) as engine:
        run = engine.sync.start(talk.recite, "a", {"words": values}, {"words": [1], "last": [0]})
        run.latest("last")
    read = "runs", "read", "a/1", "words", "--dir", tmp_path / "data"

    keyless, printed = fusee(*read), fusee(*read, "--key-file", key_file)
    followed = fusee(*read, "--key-file", key_file, "--follow")
    beyond = fusee(*read, "--key-file", key_file, "--after", 999)

    assert (keyless.exit_code, keyless.stdout) == (8, "")
    assert "--key-file" in keyless.stderr
    assert (printed.exit_code, followed.exit_code, beyond.exit_code) == (0, 4, 5)
    assert printed.stdout == followed.stdout == "".join(values) + "1\n"


async def followed(fusee, engine, *options):
    """Follow a run that writes a second item once the first is durable."""
    run = await engine.start(talk.talk, new_id("a"))
    await run.latest(talk.words)
    read = "runs", "read", run.id, "words", "-f", "--every", 0.01, *options
    reading = asyncio.create_task(asyncio.to_thread(fusee, *read))
    await asyncio.sleep(0.05)
    say(run.id, "b", DONE)
    result = await reading
    return result.exit_code, result.stdout, result.stderr


@pytest.mark.real
@in_loop
async def test_it_follows_through_a_backup(fusee, tmp_path):
    async with replicas(tmp_path, talk.talk) as group:
        primary = await group.primary()
        backup = next(address for name, address in group.addresses.items() if name != primary)

        assert await followed(fusee, group.engines[primary], "--seed", backup) == (0, "ab\n", "")


@pytest.mark.parametrize("key", [None, KEY], ids=["plain", "encrypted"])
@in_loop
async def test_it_follows_through_a_server(fusee, tmp_path, key):
    (key_file := tmp_path / "key").write_text(format_key(KEY))
    options = ["--dir", tmp_path / "data", *(["--key-file", key_file] if key else [])]
    with tempfile.TemporaryDirectory() as sockets:
        async with (
            Server.open(tmp_path / "data", socket=Path(sockets, "s"), lease=600) as server,
            Engine.open(server.url, workflows=talk.WORKFLOWS, key=key) as worker,
        ):
            assert await followed(fusee, worker, *options) == (0, "ab\n", "")


@pytest.mark.real
@pytest.mark.parametrize("is_reopened", [True, False])
def test_it_waits_for_an_application_that_restarts(start_fusee, tmp_path, is_reopened):
    with Engine.open(tmp_path, workflows=[pausing]) as engine:
        engine.sync.start(pausing, "a").latest(talk.words)
        read = "runs", "read", "a", "words", "-f", "--timeout", 60 if is_reopened else 2
        following = start_fusee(*read, "--dir", tmp_path)
        assert following.stdout.read(1) == "a"
    assert "waiting" in following.stderr.readline()

    if is_reopened:
        with Engine.open(tmp_path, workflows=[pausing]) as engine:
            engine.sync.get(pausing, "a").signal("go", True)
            engine.sync.get(pausing, "a").result()

    expected = ("\nb\n", 0) if is_reopened else ("\n", 4)
    assert (following.stdout.read(), following.wait()) == expected


@pytest.mark.real
@pytest.mark.slow
def test_it_ends_quietly_at_ctrl_c_and_at_a_closed_pipe(start_fusee, engine, tmp_path):
    run = engine.start(talk.talk, new_id("a"))
    run.latest(talk.words)
    read = "runs", "read", run.id, "words", "--follow", "--dir", tmp_path
    interrupted, piped = start_fusee(*read), start_fusee(*read)
    assert interrupted.stdout.read(1) == piped.stdout.read(1) == "a"

    interrupted.send_signal(signal.SIGINT)
    piped.stdout.close()
    say(run.id, "b")

    assert (interrupted.wait(), interrupted.stderr.read()) == (130, "")
    assert (piped.wait(), piped.stderr.read()) == (141, "")
