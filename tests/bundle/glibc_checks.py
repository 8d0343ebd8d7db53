"""The launcher chooses a C library, and Python works on the bundle's own."""

import re

import pytest

from bundle.target import BUNDLED_GLIBC, PYTHON_BINARY
from tests.bundle.empty_root import BUNDLE, OLD_GLIBC
from tests.bundle.project import Quickstart, go_quickstart

pytestmark = pytest.mark.real
VERSION = "import os; print(os.confstr('CS_GNU_LIBC_VERSION'))"


def test_a_machine_without_glibc_gets_that_of_the_bundle(machine, target):
    assert not (machine.root.path / target.system_loader[1:]).exists()
    assert machine.python(VERSION) == f"glibc {BUNDLED_GLIBC}"


def test_a_machine_with_glibc_uses_its_own(new_machine, root_with_glibc, target):
    assert new_machine(root_with_glibc).python(VERSION) == f"glibc {OLD_GLIBC[target.cpu]}"


def test_another_program_at_the_path_of_the_loader_is_not_glibc(new_root, new_machine, target):
    """Alpine has one there if gcompat is installed."""
    root = new_root()
    root.add(root.bundle / PYTHON_BINARY, target.system_loader)

    assert new_machine(root).python(VERSION) == f"glibc {BUNDLED_GLIBC}"


def test_the_go_quickstart_prints_what_the_page_shows_and_charges_once(
    any_machine, target, tmp_path_factory
):
    project = go_quickstart(tmp_path_factory.mktemp("home"))
    architecture = {"x64": "amd64", "arm64": "arm64"}[target.cpu]
    shop = any_machine.data / "shop"
    project.run("go", "build", "-o", shop, CGO_ENABLED="0", GOARCH=architecture)
    any_machine.variables["FUSEE_COMMAND"] = f"{BUNDLE}/bin/fusee"

    first, second = (any_machine.run(program="/data/shop") for _ in range(2))

    assert first == Quickstart("docs/languages/go.md").printed == f"charging 990\n{second}"


def test_a_step_runs_in_a_child_process(any_machine):
    (any_machine.data / "app.py").write_text("""
import asyncio, os, fusee

@fusee.step(process=True)
def parent() -> int:
    return os.getppid()

@fusee.workflow
async def flow(ctx: fusee.Context) -> int:
    return await ctx.step(parent)

async def main():
    async with fusee.Engine.open("engine", workflows=[flow]) as engine:
        print(await engine.run(flow, "run-1") == os.getpid())

if __name__ == "__main__":
    asyncio.run(main())
""")
    assert any_machine.run("app.py", program=f"{BUNDLE}/libexec/python") == "True\n"


def test_variables_of_the_machines_loader_do_not_reach_that_of_the_bundle(machine):
    machine.variables = {"LD_PRELOAD": "/lib/jemalloc.so", "LD_LIBRARY_PATH": "/lib", "OTHER": "1"}
    code = "import os; print(*(name for name in os.environ if name.startswith(('LD_', 'OTHER'))))"

    assert machine.python(code) == "OTHER"


def test_a_thread_can_exit_through_the_unwinder_of_libgcc(machine):
    """glibc loads libgcc_s only then, and aborts without it. Daemon threads end in this way."""
    code = """
import ctypes
libc, thread, result = ctypes.CDLL(None), ctypes.c_ulong(), ctypes.c_void_p()
libc.pthread_create(ctypes.byref(thread), None, libc.pthread_exit, ctypes.c_void_p(7))
libc.pthread_join(thread, ctypes.byref(result))
print(result.value)
"""
    assert machine.python(code) == "7"


def test_users_come_from_the_password_file(machine):
    (machine.etc / "passwd").write_text("shop:x:0:0::/data:/bin/false\n")
    (machine.etc / "nsswitch.conf").write_text("passwd: sss\n")

    assert machine.python("import getpass; print(getpass.getuser())") == "shop"


@pytest.mark.parametrize("variables", [{}, {"LANG": "C.UTF-8"}, {"LC_ALL": "de_DE.ISO-8859-1"}])
def test_text_is_utf_8_without_any_locale(machine, variables):
    machine.variables = variables

    assert machine.python("import sys; print(sys.getfilesystemencoding(), 'é')") == "utf-8 é"


def test_glibc_has_its_licence_and_names_its_source(unpacked):
    notices = unpacked / "licenses/glibc"

    assert "GNU LESSER GENERAL PUBLIC LICENSE" in (notices / "COPYING.LIB").read_text()
    assert "Regents of the University of California" in (notices / "LICENSES").read_text()
    assert re.search(rf"glibc-{BUNDLED_GLIBC}-\S+\.src\.rpm", (notices / "SOURCE.txt").read_text())
