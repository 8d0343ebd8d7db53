"""Plain steps in a Django project: dropped connections, and Django in step processes."""

import json
from contextlib import closing

import pytest

from tests.integrations.apps import needs_postgresql, on_sqlite
from tests.integrations.django_site import Site

pytestmark = [pytest.mark.real, pytest.mark.slow]


@pytest.fixture
def site(tmp_path, url):
    with closing(Site(tmp_path, url)) as opened:
        yield opened


def result_of(site, *arguments):
    return json.loads(site.run("blog.steps", *arguments).stdout)


@needs_postgresql
@pytest.mark.parametrize("options", [{}, {"pool": True}], ids=["plain", "pool"])
def test_a_step_keeps_a_good_connection_and_replaces_a_dropped_one_at_once(site, options):
    site.database["OPTIONS"] = options
    site.configure()

    sessions = result_of(site, "dropped")

    assert [(first == second, second == third) for first, second, third in sessions] == 3 * [
        (True, False)
    ]


@on_sqlite
def test_a_step_process_uses_the_database_of_the_test_runner(site):
    site.database["TEST"] = {"NAME": "test.sqlite3"}
    site.configure()

    assert result_of(site, "counts", "test") == 1


@on_sqlite
def test_a_step_process_gets_settings_that_have_no_module(site):
    assert result_of(site, "asks", "configured") is True


@on_sqlite
def test_a_step_runs_if_django_cannot_be_set_up_and_a_failure_renews_its_process(site):
    site.migrate()

    done = site.run("blog.steps", "broken")

    assert json.loads(done.stdout) == [False, 0]
    assert "runs without Django" in done.stderr
    assert "the settings are broken" in done.stderr


OPENS_AN_ENGINE = """
import fusee
from django.apps import AppConfig

class Config(AppConfig):
    name = "blog"

    def ready(self):
        fusee.Engine.open(":memory:", workflows=[]).sync.open()
"""


@on_sqlite
def test_an_app_that_opens_an_engine_opens_none_in_a_step_process(site):
    (site.directory / "blog/apps.py").write_text(OPENS_AN_ENGINE)

    done = site.run("blog.steps", "asks")

    assert json.loads(done.stdout) is False
    assert "opens an engine" in done.stderr
