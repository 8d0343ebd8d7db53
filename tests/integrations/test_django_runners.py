"""A project's tests pass and end cleanly under Django's test runner and under pytest-django."""

import json
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.integrations.apps import HAS_POSTGRESQL, django_database
from tests.support import children

pytestmark = [pytest.mark.manual, pytest.mark.real, pytest.mark.slow]

PAGE = (children.ROOT / "docs/reference/database.md").read_text()
IMPORTS = """\
import fusee, pytest
from django.test import TestCase, TransactionTestCase
from fusee.testing import Faults, Simulator
from shop.models import Order
from shop.workflows import checkout, db
"""
if HAS_POSTGRESQL:
    SETTINGS = {
        "psycopg": {"CONN_MAX_AGE": 600},
        "psycopg2": {"CONN_MAX_AGE": None},
        "pool": {"OPTIONS": {"pool": True}},
        "localhost": {"HOST": "localhost"},
    }
else:
    recommended = {"OPTIONS": {"transaction_mode": "IMMEDIATE"}, "TEST": {"NAME": "test.sqlite3"}}
    SETTINGS = {"sqlite": recommended}
RUNNERS = {
    "django": ["django", "test", "--noinput"],
    "parallel": ["django", "test", "--noinput", "--parallel=2"],
    "pytest": ["pytest", "-q", "-p", "pytest_django.plugin", "shop/tests.py", "shop/test_page.py"],
}

CASES = [(name, runner) for name in SETTINGS for runner in RUNNERS]
if HAS_POSTGRESQL:
    CASES = [*CASES[:3], ("psycopg2", "django"), ("pool", "pytest"), ("localhost", "django")]


def examples_of_the_manual():
    blocks = re.findall(r"```python\n(.*?)```", PAGE.partition("\n## Testing\n")[2], re.DOTALL)
    return "\n\n".join([IMPORTS, *blocks])


@pytest.mark.parametrize(("name", "runner"), CASES)
def test_the_runner_ends_cleanly(url, tmp_path, name, runner):
    project = shutil.copytree(Path(__file__).parent / "django_project", tmp_path / "project")
    (project / "shop/test_page.py").write_text(examples_of_the_manual())

    done = subprocess.run(
        [sys.executable, "-W", "error", "-m", *RUNNERS[runner]],
        cwd=project,
        env=children.environment(
            DJANGO_SETTINGS_MODULE="shop.settings",
            PYTEST_DISABLE_PLUGIN_AUTOLOAD="1",
            SHOP_DRIVER=name,
            SHOP_DATABASE=json.dumps(django_database(url) | SETTINGS[name]),
        ),
        capture_output=True,
        text=True,
        timeout=300,
        check=False,
    )

    output = done.stdout + done.stderr
    assert done.returncode == 0, output
    assert re.search(r"Ran 10 tests|11 passed", output), output
    assert not re.search(r"Warning|Exception|Error|Traceback", output), output
