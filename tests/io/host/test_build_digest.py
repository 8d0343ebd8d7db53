"""The default build changes with the application's source, and is unknown where it might not."""

import importlib
import os
import shutil
import sys
import zipfile

import pytest

from fusee.io.host import build_digest
from fusee.io.host.build_digest import source_build

FLOWS = "def old(): ...\ndef new(): ...\n"
SHOP = {"shop_app/__init__.py": "", "shop_app/flows.py": FLOWS}


@pytest.fixture
def build_of(tmp_path, monkeypatch):
    """Return a function that deploys files, and gives the build that a new process would have."""

    def build_of(files, place="app", function="old", module="shop_app.flows", changed_s=1.0):
        root = tmp_path / place
        shutil.rmtree(root, ignore_errors=True)
        if place.endswith(".pyz"):
            with zipfile.ZipFile(root, "w") as archive:
                for name, text in files.items():
                    archive.writestr(zipfile.ZipInfo(name), text)
        else:
            for name, text in files.items():
                (root / name).parent.mkdir(parents=True, exist_ok=True)
                (root / name).write_text(text)
        for path in tmp_path.rglob("*"):
            os.utime(path, (changed_s, changed_s))
        build_digest._digest_of.cache_clear()
        build_digest._digest_of_all.cache_clear()
        with monkeypatch.context() as process:
            process.syspath_prepend(root)
            process.setattr(sys, "dont_write_bytecode", True)
            try:
                return source_build([getattr(importlib.import_module(module), function)])
            finally:
                for name in (module, module.partition(".")[0]):
                    sys.modules.pop(name, None)

    return build_of


def test_the_same_source_has_the_same_digest_in_any_place(build_of):
    build = build_of(SHOP)

    assert len(build) == 8
    assert build_of(SHOP, "elsewhere") == build


@pytest.mark.parametrize(
    "file", ["main.py", "shop_app/prices.py", "shop_app/a/b.py", "other/__init__.py", "lib/tax.py"]
)
def test_each_source_file_counts_although_nothing_has_imported_it(build_of, file):
    builds = {build_of(SHOP), build_of({**SHOP, file: "A = 1"}), build_of({**SHOP, file: "A = 2"})}

    assert len(builds - {None}) == 3


@pytest.mark.parametrize(
    "file", ["data/log", "tests/test_shop.py", ".venv/a.py", "venv/lib/a.py", "shop_app/a.txt"]
)
def test_data_tests_and_libraries_do_not_count(build_of, file):
    assert build_of({**SHOP, file: "x"}) == build_of(SHOP)


def test_an_installed_application_is_only_its_own_package(build_of):
    build = build_of(SHOP, "site-packages")

    assert build_of({**SHOP, "library/__init__.py": "", "six.py": ""}, "site-packages") == build
    assert build_of({**SHOP, "shop_app/prices.py": ""}, "site-packages") not in (build, None)


def test_a_script_has_its_neighbours(build_of):
    first = build_of({"shop_script.py": FLOWS, "prices.py": "A = 1"}, module="shop_script")
    second = build_of({"shop_script.py": FLOWS, "prices.py": "A = 2"}, module="shop_script")

    assert None not in (first, second)
    assert first != second


def test_an_archive_counts_as_a_whole(build_of):
    first, second = build_of(SHOP, "a.pyz"), build_of({**SHOP, "prices.py": ""}, "b.pyz")

    assert first not in (second, None)
    assert build_of(SHOP, "c.pyz") == first


def test_other_workflows_of_one_file_are_another_build(build_of):
    assert build_of(SHOP, function="new") != build_of(SHOP, function="old")


IMPORTS = """
from . import prices as price_list
from lib.tax import RATE
def later():
    import settings
    from .a import (
        b,
    )
"""
LARGE = {
    **SHOP,
    "shop_app/flows.py": FLOWS + IMPORTS,
    "shop_app/prices.py": "lazy from .cents import DIGITS",
    "lib/tax.py": "RATE = 19",
    "table.py": "#" * build_digest.SOURCE_BYTES_MAX,
}


@pytest.fixture
def large_build_of(build_of):
    def large_build_of(files, place="app"):
        try:
            return build_of(LARGE | files, place)
        finally:
            for name in ("shop_app.prices", "lib", "lib.tax"):
                sys.modules.pop(name, None)

    return large_build_of


@pytest.mark.parametrize(
    "file",
    [
        "settings.py",
        "lib/tax.py",
        "shop_app/__init__.py",
        "shop_app/a/b.py",
        "shop_app/cents.py",
    ],
)
def test_a_large_project_is_what_its_workflows_import(large_build_of, file):
    builds = {large_build_of({}), large_build_of({file: "RATE = 7"})}

    assert len(builds - {None}) == 2


def test_the_other_files_of_a_large_project_do_not_count(large_build_of):
    many = {f"shop_app/view_{number}.py": "" for number in range(build_digest.FILES_MAX)}

    assert large_build_of(many, "elsewhere") == large_build_of({"main.py": "A = 1"})


def test_the_build_is_unknown_if_a_file_has_changed_since_the_process_began(build_of):
    assert build_of(SHOP, changed_s=build_digest._IMPORTED_AT_S + 1) is None


def test_the_workflows_of_a_large_projects_tests_have_no_build():
    assert source_build([test_the_build_is_unknown_without_source]) is None


def test_the_build_is_unknown_without_source():
    scope = {"__file__": __file__}
    exec(FLOWS, scope)

    assert source_build([scope["old"]]) is None
    assert source_build([]) is None
