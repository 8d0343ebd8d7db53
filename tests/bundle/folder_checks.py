"""The bundle's files, and how its launcher starts Python."""

import re
import shutil
import subprocess
import tarfile
from pathlib import Path

import pytest

from bundle import conda, licenses, wheels
from bundle.conda import without_prefix
from bundle.names import NAMES
from bundle.target import BUNDLED_GLIBC, PYTHON, PYTHON_BINARY, SITE_PACKAGES
from bundle.tools import BuildFailed, require_tools
from fusee import __version__
from tests.bundle.empty_root import BUNDLE

pytestmark = pytest.mark.real


def test_the_archive_has_only_regular_files_and_no_path_of_the_build(archive):
    with tarfile.open(archive) as opened:
        for member in opened:
            assert member.isreg(), member.name
            assert bytes(archive.parent) not in opened.extractfile(member).read(), member.name


def test_every_module_has_bytecode_that_ignores_the_time_of_its_source(unpacked):
    tag = f"cpython-{PYTHON.replace('.', '')}"
    sources = list(unpacked.rglob("*.py"))

    assert len(sources) > 1000
    for source in sources:
        bytecode = source.parent / "__pycache__" / f"{source.stem}.{tag}.pyc"
        assert bytecode.read_bytes()[4:8] == b"\x01\0\0\0", "the flags of an unchecked hash"


def test_no_binary_needs_a_newer_glibc_than_the_manual_says(unpacked, target):
    binaries = [
        unpacked / PYTHON_BINARY,
        *unpacked.glob("lib/**/*.so"),
        *unpacked.glob("lib/*.so*"),
    ]
    listed = subprocess.check_output(["readelf", "--version-info", *binaries], text=True)
    newest = max(map(int, re.findall(r"Name: GLIBC_2\.(\d+)", listed)))

    assert newest <= int(target.oldest_glibc.removeprefix("2."))


def test_each_component_is_listed_with_its_licence(unpacked):
    index = (unpacked / "licenses/README.txt").read_text().partition("\ncrates:")[0]
    listed = {name.lower() for name in re.findall(r"^  (\S+) \S+: \S", index, re.MULTILINE)}
    with_files = {path.parent.name.lower() for path in unpacked.glob("licenses/*/*")}
    infos = (unpacked / SITE_PACKAGES).glob("*.dist-info")

    assert listed - with_files == {"libsqlite"}, "which is in the public domain"
    assert {"python", "openssl", "ca-certificates", "libgcc", "libstdcxx", "libzlib"} <= listed
    for wheel in (path.name.partition("-")[0] for path in infos):
        assert {wheel, wheel.replace("_", "-")} & listed
    gpl = (unpacked / "licenses/libgcc/COPYING3").read_text()
    assert re.search(r"GNU GENERAL PUBLIC LICENSE\s+Version 3", gpl)
    assert not list(unpacked.rglob("*readline*.so*"))


@pytest.mark.parametrize(
    ("component", "holder", "terms"),
    [
        ("libuv-in-uvloop", "libuv project contributors", "Permission is hereby granted"),
        ("mimalloc-in-python", "Daan Leijen", "Permission is hereby granted"),
        ("mersenne-twister-in-python", "Matsumoto", "Redistributions in binary form"),
        ("pyzstd-in-python", "Ma Lin", "Redistributions in binary form"),
        ("dtoa-in-python", "Lucent", "Permission to use"),
    ],
)
def test_statically_linked_code_has_its_notice(unpacked, component, holder, terms):
    (notice,) = (path.read_text() for path in unpacked.glob(f"licenses/linked/{component}/*"))

    assert holder in notice
    assert terms in notice
    assert not re.search('<year>|r#"|"#', notice)


def test_each_library_has_the_version_in_its_lock_file(unpacked, target):
    index = (unpacked / "licenses/README.txt").read_text().partition("\ncrates:")[0]
    listed = re.findall(r"(?m)^  (\S+) (\S+):", index.lower().replace("_", "-"))
    locks = conda.PYTHONS[target].lock.read_text() + wheels.LOCK.read_text()
    pins = re.findall(r"(?m)^([\w.-]+)=+([\w.]+)", locks)

    assert set(listed) - set(pins) == {(NAMES.pypi, __version__), ("glibc", BUNDLED_GLIBC)}


def test_each_rust_library_inside_a_wheel_has_its_licence(unpacked):
    crates = unpacked / "licenses/crates"
    binaries = (unpacked / SITE_PACKAGES).rglob("*.so")
    # The messages of panics name the source files of the crates that a binary really has.
    source = re.compile(rb"/registry/src/[\w.-]+/([\w.+-]+)/")
    linked = {name.decode() for path in binaries for name in source.findall(path.read_bytes())}

    assert any(name.startswith("tokio-") for name in linked)
    assert {name for name in linked if not list(crates.glob(f"{name}/*"))} == set()
    [own] = (path.read_text() for path in crates.glob("obstore-*/*"))
    assert "Apache License" in own
    assert "Fusee" not in own


def test_the_root_has_no_python_and_no_shell(machine):
    for program in ("usr/bin/python3", "bin/sh"):
        assert not (machine.root.path / program).exists()
    assert machine.python("import os; print(os.access('/', os.W_OK))") == "False"


def test_the_command_works_by_its_path_and_through_a_link(machine):
    expected = f"fusee {__version__}\n"

    assert machine.run("--version") == expected
    assert machine.run("--version", program=f"{BUNDLE}/bin/fusee") == expected


def test_arguments_and_the_exit_code_pass_through(machine):
    done = machine.attempt("two  wörds")

    assert (done.returncode, "No such command 'two  wörds'" in done.stderr) == (2, True)


def test_the_users_python_settings_and_modules_are_ignored(machine):
    trap = "raise SystemExit('a module of the user was imported')"
    site = machine.data / f".local/lib/python{PYTHON}/site-packages"
    site.mkdir(parents=True)
    for path in (machine.data / "click.py", site / "click.py", site / "usercustomize.py"):
        path.write_text(trap)
    machine.variables = {"HOME": "/data", "PYTHONPATH": "/data", "PYTHONHOME": "/data"}
    machine.variables["PYTHONTZPATH"] = "/data"

    server = machine.serve("server")

    inherited_by_children = Path(f"/proc/{server.pid}/environ").read_text()
    assert "HOME=/data" in inherited_by_children.split("\0")
    assert not re.search("PYTHON[A-Z]*=/data", inherited_by_children)


def test_every_module_of_fusee_imports_unless_it_needs_a_library_that_is_left_out(machine):
    code = """
import importlib, pkgutil, fusee
missing = set()
for module in pkgutil.walk_packages(fusee.__path__, "fusee.", onerror=lambda name: None):
    if not module.name.startswith("fusee.integrations") and not module.name.endswith("__main__"):
        try:
            importlib.import_module(module.name)
        except ModuleNotFoundError as error:
            missing.add(error.name)
print(*missing)
"""
    assert set(machine.python(code).split()) <= {"pytest", "_pytest", "pydantic", "watchfiles"}


def test_ca_certificates_come_from_the_bundle_unless_the_user_names_some(machine):
    code = "import ssl; print(len(ssl.create_default_context().get_ca_certs()))"
    assert int(machine.python(code)) > 50

    machine.run("cluster", "certs", "tls", "a", "--cluster", "shop")
    machine.variables["SSL_CERT_FILE"] = "/data/tls/ca.pem"
    assert machine.python(code) == "1"


@pytest.mark.parametrize(
    ("folder", "advice"), [("bin", "needs the bundle's whole folder"), ("tools", "link to its")]
)
def test_a_copy_of_the_launcher_says_what_it_needs(machine, unpacked, folder, advice):
    (machine.data / folder).mkdir()
    shutil.copy(unpacked / "bin/fusee", machine.data / folder)

    done = machine.attempt(program=f"/data/{folder}/fusee")

    assert (done.returncode, advice in done.stderr) == (127, True), done.stderr


def test_the_strings_of_a_binary_keep_their_places_without_the_builders_path():
    prefix = b"/home/builder/conda"
    before = b"\x7fELF\0-I/home/builder/conda/a -L/home/builder/conda/b\0next\0"

    after = without_prefix(before, prefix)

    assert after == b"\x7fELF\0-I/nonexistent/a -L/nonexistent/b" + 15 * b"\0" + b"next\0"
    assert len(after) == len(before)


def test_a_build_refuses_a_component_without_a_licence_file(tmp_path):
    with pytest.raises(BuildFailed, match="mystery has no licence file"):
        licenses.write(tmp_path, {"wheels": [licenses.Component("mystery", "1", "MIT", [])]})


def test_a_build_names_the_tools_that_are_missing(monkeypatch, tmp_path):
    monkeypatch.setenv("PATH", str(tmp_path))

    with pytest.raises(BuildFailed, match="install micromamba, cc"):
        require_tools()
