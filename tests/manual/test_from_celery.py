"""Each row of the tables on Celery has a program that works."""

import json
import os
import re
import shlex
import sys
from contextlib import closing

import pytest

from tests.examples.test_manual import find_examples
from tests.integrations.django_site import Processes
from tests.manual.test_pages import anchors
from tests.support.children import ROOT

pytestmark = pytest.mark.manual

PATH = ROOT / "docs/migrate/from-celery.md"
TASKS, WORKFLOWS = PATH.read_text().split("\n## With workflows\n")
DATABASES = """
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "db",
                         "OPTIONS": {"transaction_mode": "IMMEDIATE", "timeout": 60}}}
"""
SHELL = """
import json
from shop.tasks import *

for program, expected in json.load(open("rows.json")):
    *statements, expression = program.split("; ")
    exec("\\n".join(statements))
    assert (found := eval(expression)) == eval(expected), (program, found)
    print("passed")
"""


def rows_of(text):
    return [line.strip("| ").split(" | ") for line in text.splitlines() if line[:2] == "| "][1:]


@pytest.mark.real
@pytest.mark.slow
def test_the_programs_for_djangos_tasks_have_their_results(tmp_path_factory, monkeypatch):
    folder = tmp_path_factory.mktemp("c")  # The path of a socket must be short.
    settings, tasks = find_examples(PATH.name, TASKS)
    (folder / "shop").mkdir()
    (folder / "shop/tasks.py").write_text(tasks.code)
    (folder / "settings.py").write_text(f"BASE_DIR = {str(folder)!r}{DATABASES}{settings.code}")
    rows = [[cell.strip("`") for cell in row[2:]] for row in rows_of(TASKS)]
    (folder / "rows.json").write_text(json.dumps(rows))
    monkeypatch.setenv("PATH", os.path.dirname(sys.executable), prepend=os.pathsep)
    modules = {"fusee": "fusee.cli", "python manage.py": "django"}

    with closing(Processes(folder, "settings")) as site:
        site.run("django", "migrate")
        for program, words in re.findall(r"^    (fusee|python manage.py) (.*)", TASKS, re.M):
            site.begin(modules[program], *shlex.split(words))

        assert site.run("django", "shell", "-v0", "-c", SHELL).stdout == "passed\n" * len(rows)


@pytest.mark.parametrize("link", [row[2] for row in rows_of(WORKFLOWS)])
def test_a_row_on_workflows_links_to_a_script_that_the_manuals_tests_run(link):
    ((page, anchor),) = re.findall(r"\((.*)#(.*)\)", link)
    sections = re.split(r"^(?=#+ [A-Z])", (PATH.parent / (page or PATH)).read_text(), flags=re.M)

    (section,) = (one for one in sections if anchor in anchors(f"#{one}"))

    assert not all(example.is_fragment for example in find_examples(page, section))
