"""`fusee cluster recover`, `new-id` and `decide` refuse what makes no sense."""

from __future__ import annotations

import asyncio
import json

import pytest

from fusee import Engine
from tests.support.trimmed_directories import founded, killed, trim


def runs_in(fusee, directory):
    return json.loads(fusee("runs", "list", "--dir", directory, "-o", "json").stdout)["runs"]


def test_a_copy_has_the_same_runs_and_another_identity(fusee, shop_dir, tmp_path):
    new = tmp_path / "copy"
    copied = fusee("cluster", "new-id", shop_dir, "--to", new, "-o", "json")
    assert copied.exit_code == 0, copied.stderr
    assert runs_in(fusee, new) == runs_in(fusee, shop_dir)
    again = fusee("cluster", "new-id", new, "--to", tmp_path / "another", "-o", "json")
    assert json.loads(again.stdout)["id"] != json.loads(copied.stdout)["id"]
    assert runs_in(fusee, tmp_path / "another") == runs_in(fusee, shop_dir)


def test_a_copy_of_what_only_the_run_store_has_is_whole(fusee, shop_dir, tmp_path):
    runs = runs_in(fusee, shop_dir)
    trim(shop_dir)
    copied = fusee("cluster", "new-id", shop_dir, "--to", tmp_path / "copy")
    assert copied.exit_code == 0, copied.stderr
    assert runs_in(fusee, tmp_path / "copy") == runs


def test_a_lost_group_whose_log_was_let_go_of_goes_on_with_any_run_store(fusee, shop_dir, tmp_path):
    runs = runs_in(fusee, shop_dir)
    trim(shop_dir)
    founded(shop_dir)
    clone = killed(shop_dir, tmp_path / "clone")

    shown = fusee("cluster", "recover", shop_dir)
    assert (shown.exit_code, "kept: everything that" in shown.stdout) == (5, True), shown.stderr

    (shop_dir / "runs.db").unlink()
    options = ("--accept-data-loss", "--to", tmp_path / "new")
    refused = fusee("cluster", "recover", shop_dir, *options)
    assert (refused.exit_code, "runs.db cannot be used" in refused.stderr) == (5, True)
    assert not (tmp_path / "new").exists()

    recovered = fusee("cluster", "recover", shop_dir, clone, *options)
    assert recovered.exit_code == 0, recovered.stderr
    assert runs_in(fusee, tmp_path / "new") == runs


def test_a_directory_that_is_named_twice_is_read_once(fusee, shop_dir, tmp_path):
    founded(shop_dir)
    (tmp_path / "link").symlink_to(shop_dir)

    shown = fusee("cluster", "recover", shop_dir, tmp_path / "link")

    assert "kept: everything that" in shown.stdout, shown.stderr


def was_paused(fusee, directory):
    """Open a directory, resume it, and return whether it was paused."""

    async def resume():
        async with Engine.open(directory, workflows=[]):
            arguments = ("backup", "resume", "--dir", directory, "-o", "json")
            return await asyncio.to_thread(fusee, *arguments)

    return json.loads(asyncio.run(resume()).stdout)["was_paused"]


@pytest.mark.real
@pytest.mark.parametrize("is_trimmed", [False, True])
def test_a_recovery_is_paused_only_on_request(fusee, shop_dir, tmp_path, is_trimmed):
    def recover(source, name, *options):
        new = tmp_path / name
        done = fusee("cluster", "recover", source, "--to", new, "--accept-data-loss", *options)
        assert (done.exit_code, "ANOTHER input" in done.stderr) == (0, True), done.stderr
        assert runs_in(fusee, new) == runs
        return done.stderr

    runs = runs_in(fusee, shop_dir)
    if is_trimmed:
        trim(shop_dir)
    founded(shop_dir)
    assert "ANOTHER input" in fusee("cluster", "recover", shop_dir).stdout
    assert "ANOTHER input" in fusee("cluster", "recover", shop_dir, "-o", "json").stderr

    assert "recover with --paused" in recover(shop_dir, "running")
    assert "fusee backup resume" in recover(shop_dir, "paused", "--paused", "-o", "json")
    founded(tmp_path / "paused")
    recover(tmp_path / "paused", "twice", "--paused")

    assert not was_paused(fusee, tmp_path / "running")
    assert was_paused(fusee, tmp_path / "twice")

    founded(tmp_path / "twice")
    runs = runs_in(fusee, tmp_path / "twice")
    recover(tmp_path / "twice", "after-a-resume", "--paused")
    assert was_paused(fusee, tmp_path / "after-a-resume")


@pytest.mark.parametrize(
    ("arguments", "code", "text"),
    [
        (("recover",), 2, "Missing argument"),
        (("recover", "HERE", "--accept-data-loss"), 2, "--to NEWDIR must be given together"),
        (("recover", "HERE", "--to", "NEW"), 2, "--to NEWDIR must be given together"),
        (("recover", "HERE"), 5, "belongs to a standalone engine"),
        (("recover", "NEW"), 9, "does not exist"),
        (("recover", "HERE", "--to", "HERE", "--accept-data-loss"), 5, "already exists"),
        (("new-id", "HERE"), 2, "Missing option"),
        (("new-id", "NEW", "--to", "NEW"), 9, "does not exist"),
        (("new-id", "HERE", "--to", "HERE"), 5, "already exists"),
        (
            ("decide", "--seed", "x", "--drop-op", "7"),
            2,
            "--accept-data-loss must be given together",
        ),
        (("decide", "--dir", "HERE"), 9, "belongs to a standalone engine"),
    ],
)
def test_bad_input_is_refused_by_name(fusee, shop_dir, tmp_path, arguments, code, text):
    places = {"HERE": shop_dir, "NEW": tmp_path / "new"}
    result = fusee("cluster", *(places.get(one, one) for one in arguments))
    assert (result.exit_code, text in result.stderr) == (code, True), result.stderr
    assert not (tmp_path / "new").exists()
