"""`fusee runs delete` removes finished runs permanently and keeps open ones."""

from __future__ import annotations

import json

import pytest

from tests.support.apps import dev_shop as shop
from tests.support.fakes.owners import live


def ids_of(fusee, directory):
    """The runs that are there, oldest first."""
    rows = fusee("runs", "list", "-o", "tsv", "--dir", directory).stdout.splitlines()[1:]
    return ["/".join(row.split("\t")[:2]) for row in reversed(rows)]


def test_a_run_goes_with_and_without_an_owner_and_is_gone_when_asked_again(fusee, shop_dir):
    asked = ("runs", "delete", "--dir", shop_dir)
    with live(shop_dir):
        assert fusee(*asked, "hopeless").stdout == "deleted hopeless/1\n"
        assert fusee(*asked, "hopeless").stdout == "hopeless/1 was already deleted\n"
    assert fusee(*asked, "order-2/1").stdout == "deleted order-2/1\n"
    again = fusee(*asked, "order-2", "order-2/1", "-o", "json")

    assert json.loads(again.stdout)["deleted"] == [
        {"id": "order-2", "run": 1, "was_there": False},
        {"id": "order-2", "run": 1, "was_there": False},
    ]
    assert ids_of(fusee, shop_dir) == ["order-1/1"]
    shown = fusee("runs", "show", "order-2", "--dir", shop_dir)
    assert (shown.exit_code, "run order-2/1 is gone" in shown.stderr) == (9, True)


def test_an_open_run_is_refused_and_the_others_go(fusee, shop_dir):
    with live(shop_dir):
        alone = fusee("runs", "delete", "order-1", "--dir", shop_dir)
        several = fusee("runs", "delete", "order-1", "nobody", "order-2", "--dir", shop_dir)

    assert alone.exit_code == 5
    assert "run order-1/1 is open; delete it when it has ended" in alone.stderr
    assert (several.exit_code, several.stdout) == (1, "deleted order-2/1\n")
    assert "1 runs done, 2 refused" in several.stderr


def test_a_name_that_may_mean_two_runs_is_refused(fusee, shop_dir):
    with live(shop_dir) as owner:
        owner.start(shop.failing, "hopeless/1")
        owner.call(lambda: owner.engine.count("status = 'failed'"))
        asked = ("runs", "delete", "--dir", shop_dir)

        unclear = fusee(*asked, "hopeless/1")

        assert unclear.exit_code == 2
        assert "is an ID, and also run 1 of the ID 'hopeless'" in unclear.stderr
        assert fusee(*asked, "hopeless/1", "--run", "1").stdout == "deleted hopeless/1/1\n"
        assert fusee(*asked, "hopeless/1").stdout == "deleted hopeless/1\n"
        assert fusee(*asked, "hopeless/1").stdout == "hopeless/1/1 was already deleted\n"


def test_all_runs_of_a_query_that_have_ended_go_when_somebody_agrees(fusee, shop_dir):
    asked = ("runs", "delete", "--query", "started > now - 1d", "--dir", shop_dir)
    assert fusee(*asked, "--yes").exit_code == 4
    with live(shop_dir):
        careful = fusee(*asked)
        done = fusee(*asked, "--yes", "--rate", "1000/s")

        assert careful.exit_code == 2
        assert "2 runs match; add --yes to delete them permanently" in careful.stderr
        assert done.stdout == "deleted 2 runs\n"
        assert fusee(*asked, "--yes").stdout == "deleted 0 runs\n"
        assert ids_of(fusee, shop_dir) == ["order-1/1"]


def test_a_query_may_say_in_which_order_they_go(fusee, shop_dir):
    with live(shop_dir):
        query = "run > 0 ORDER BY started"
        done = fusee("runs", "delete", "--query", query, "--yes", "--dir", shop_dir)

    assert done.stdout == "deleted 2 runs\n"


def test_a_command_that_names_nothing_or_too_much_is_wrong_usage(fusee, shop_dir):
    for words in ([], ["a", "--query", "run = 1"], ["a", "b", "--run", "1"]):
        assert fusee("runs", "delete", *words, "--dir", shop_dir).exit_code == 2


@pytest.mark.parametrize("query", [" ", " ORDER BY closed"])
def test_a_query_from_a_variable_that_is_not_set_deletes_nothing(fusee, shop_dir, query):
    with live(shop_dir):
        done = fusee("runs", "delete", "--query", query, "--yes", "--dir", shop_dir)

    assert (done.exit_code, done.stdout) == (2, "")
