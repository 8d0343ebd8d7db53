"""Run the demo of an SDK on a copy of its shop that has deliberate bugs."""

import re

from tests.support.children import run


def plant(bugs, folder):
    for name, right, wrong in bugs:
        code = (folder / name).read_text()
        assert right in code
        (folder / name).write_text(code.replace(right, wrong))


def assert_both_bugs_are_found(language, program, directory):
    options = ("--only", "alone", "--rate", "40", "--shop", str(program))
    done = run("cluster.local.shop_demo", language, "--dir", str(directory), *options)

    assert done.returncode == 1, done.stdout + done.stderr
    for claim in ("no order charged twice", "every acknowledged order finished"):
        assert re.search(f"{claim} .* VIOLATIONS", done.stdout), done.stdout + done.stderr
