"""Arguments as people type them: JSON values, durations, seeds, queries and mistaken signals."""

from __future__ import annotations

import json
import logging
import re
from concurrent.futures import ThreadPoolExecutor

import click
import pytest

from fusee import Context, workflow
from fusee.cli.options import Seconds
from fusee.cli.seed_options import parse_addresses
from fusee.cli.values import payload_of
from tests.support.apps import dev_shop as shop
from tests.support.fakes.owners import live

FORGED = "a\nCRITICAL forged \x1b[2J\x9b"
ESCAPED = r"a\nCRITICAL forged \x1b[2J\x9b"


@workflow
async def echo(ctx: Context, text: str) -> None:
    ctx.on_query("text")(lambda: text)
    ctx.log.warning("got %s", text)
    await ctx.wait_for("end")


@pytest.fixture
def owner(tmp_path):
    with live(tmp_path, [shop.checkout, echo]) as engine:
        yield engine


@pytest.fixture
def runs(fusee, tmp_path):
    return lambda *arguments, **more: fusee("runs", *arguments, "--dir", tmp_path, **more)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_json_comes_from_a_file_or_from_stdin_in_any_usual_encoding(
    runs, owner, tmp_path_factory, encoding
):
    file = tmp_path_factory.mktemp("input") / "arguments.json"
    file.write_bytes('{"text": "thé"}\r\n'.encode(encoding))

    runs("start", "echo", "file", f"@{file}")
    runs("start", "echo", "stdin", "-", stdin=file.read_bytes())

    assert (
        runs("query", "file", "text").stdout == runs("query", "stdin", "text").stdout == '"thé"\n'
    )


@pytest.mark.parametrize(
    ("value", "stdin", "advice"),
    [
        ("True", None, "it is written true"),
        ("None", None, "it is written null"),
        ("{'a': 1}", None, """it is written '{"a": 1}'"""),
        ("{'a': [true, None,],}", None, """it is written '{"a": [true, null]}'"""),
        ("{“a”: 1}", None, """it is written '{"a": 1}'"""),
        ("{a: 1}", None, "keys and strings take double quotes"),
        ("tea", None, """a string is written '"like this"'"""),
        (__file__, None, "to read that file, write"),
        ("@missing.json", None, "cannot read the file 'missing.json'"),
        ("-", b"", "standard input is empty"),
        ("-", b'"th\xe9"', "not UTF-8 at byte 3"),
        ("-", b"[" * 800 + b"]" * 800, "nested too deeply"),  # It parses, but cannot be encoded.
        ("-", b"[" * 500_000 + b"]" * 500_000, "nested too deeply"),
    ],
    ids=lambda value: repr(value)[-24:],
)
def test_what_is_not_json_is_refused_with_advice(runs, value, stdin, advice):
    result = runs("signal", "order-1", "review", value, stdin=stdin)

    assert result.exit_code == 2
    assert advice in result.stderr


@pytest.mark.parametrize(("opening", "closing"), [("[", "]"), ('{"a":', "}")])
@pytest.mark.parametrize("depth", [401, 490])
def test_json_may_be_as_deep_as_the_first_release_accepted(opening, closing, depth):
    text = opening * depth + json.dumps('"' + "[" * 1000) + closing * depth

    with ThreadPoolExecutor(1) as fresh_stack:  # pytest's own frames count against the limit.
        assert fresh_stack.submit(payload_of, text).result() == text.encode()


def test_a_signal_that_stays_unread_is_buffered_with_a_warning(runs, owner):
    run = owner.start(shop.checkout, "order-1", "tea")
    owner.until_waiting("order-1", 3)

    misspelt = runs("signal", "order-1", "reveiw", "true")
    wrong_type = runs("signal", "order-1", "review", '"yes"')
    to_many = runs("signal", "--query", "STATUS == 'Running'", "reveiw", "--yes", "--rate", "9/sec")
    buffered = owner.call(run.describe).unread_signals
    right = runs("signal", "order-1", "review", "true")

    waits = "which stays buffered; the run waits for 'review' (bool)\n"
    assert (misspelt.stdout, wrong_type.stdout) == ("signalled (durable)\n", "")
    assert (
        misspelt.stderr == f"fusee: warning: order-1/1 is not waiting for signal 'reveiw', {waits}"
    )
    assert re.search(r"'review', so it was not sent.*Expected `bool`, got `str`", wrong_type.stderr)
    assert (to_many.exit_code, to_many.stderr) == (0, misspelt.stderr)
    assert buffered == {"reveiw": 2}
    assert (right.exit_code, right.stderr) == (0, "")


def test_the_type_of_a_signal_is_checked_for_a_run_that_was_not_in_memory(runs, tmp_path):
    with live(tmp_path) as first:
        first.start(shop.checkout, "order-1", "tea")
        first.until_waiting("order-1", 3)

    offline = runs("signal", "order-1", "reveiw", "true")
    with live(tmp_path, strict=False):
        wrong_type = runs("signal", "order-1", "review", "7")

    assert offline.stderr.endswith("'reveiw', which stays buffered; the run waits for 'review'\n")
    assert wrong_type.stderr.endswith("the run waits for 'review' (bool)\n")


def test_a_run_id_or_a_value_forges_no_line_in_the_log_or_on_a_terminal(runs, owner, caplog):
    caplog.set_level(logging.WARNING)
    run = owner.start(echo, FORGED, FORGED)
    owner.until_waiting(FORGED, 1)

    results = [runs("query", FORGED, "text", "-o", form) for form in ("table", "json", "tsv")]
    assert [json.loads(result.stdout) for result in results] == [FORGED] * 3
    results += [runs("list", "-o", "json"), runs("show", FORGED), runs("signal", FORGED, "other")]
    owner.call(lambda: run.signal("end"))
    owner.call(run.result)
    results += [runs("signal", FORGED, "end"), runs("watch", FORGED, "-o", "json")]

    assert f"{ESCAPED}/1 got {ESCAPED}" in caplog.messages
    assert f"run {ESCAPED}/1 has finished" in results[-2].stderr
    for line in "".join(result.stdout + result.stderr for result in results).split("\n"):
        assert line.isprintable()
        assert not line.startswith("CRITICAL")


@pytest.mark.parametrize(
    "values", [("a:1, b:2",), ("a:1,b:2,",), ("a:1 b:2",), ("fusee://a:1/", " fusee://b:2, a:1")]
)
def test_seeds_may_be_listed_in_any_usual_way(values):
    assert parse_addresses(None, None, values) == ("a:1", "b:2")


def test_an_option_in_seconds_takes_a_duration_within_its_range():
    option = Seconds(0, 600)

    assert [option.convert(text, None, None) for text in ("1.5", "2 min", "PT1S")] == [1.5, 120, 1]
    for text, problem in (("1h", "range"), ("-1s", "range"), ("1M", "minutes or months")):
        with pytest.raises(click.BadParameter, match=problem):
            option.convert(text, None, None)
