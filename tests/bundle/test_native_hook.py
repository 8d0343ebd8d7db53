"""A build has the native module if it can compile it, and succeeds without it."""

import shutil
import subprocess
import sys
import sysconfig
from pathlib import Path
from zipfile import ZipFile

import pytest

from bundle.tools import ROOT, BuildFailed

builders = pytest.importorskip("hatchling.builders.wheel")
pytestmark = [pytest.mark.real, pytest.mark.slow]
needs_compiler = pytest.mark.skipif(
    not (shutil.which("cc") and Path(sysconfig.get_path("include"), "Python.h").exists()),
    reason="it needs cc and Python's headers",
)
MODULE = "fusee/values/codec/_native.abi3.so"


def build(folder):
    (wheel,) = builders.WheelBuilder(str(ROOT)).build(directory=str(folder), versions=["standard"])
    return Path(wheel)


def native_files(wheel):
    with ZipFile(wheel) as archive:
        return [name for name in archive.namelist() if name.endswith(".so")]


@pytest.mark.parametrize(
    ("name", "text"), [("CC", "no-such-compiler"), ("CC", "false"), ("FUSEE_NATIVE", "0")]
)
def test_without_a_compiler_or_on_request_the_wheel_is_pure(tmp_path, monkeypatch, name, text):
    monkeypatch.setenv(name, text)

    wheel = build(tmp_path)

    assert wheel.name.endswith("-py3-none-any.whl")
    assert native_files(wheel) == []


def test_with_a_compiler_that_lacks_c23_the_wheel_is_pure(tmp_path, monkeypatch):
    compiler = tmp_path / "old-cc"
    compiler.write_text('#!/bin/sh\ncase "$*" in *-std=c23*) exit 1;; esac\nexec cc "$@"\n')
    compiler.chmod(0o755)
    monkeypatch.setenv("CC", str(compiler))
    monkeypatch.delenv("FUSEE_NATIVE", raising=False)

    assert build(tmp_path).name.endswith("-py3-none-any.whl")


@needs_compiler
def test_with_a_compiler_the_wheel_has_a_module_that_loads(tmp_path, monkeypatch):
    monkeypatch.delenv("FUSEE_NATIVE", raising=False)

    wheel = build(tmp_path)

    assert "-cp315-abi3-" in wheel.name
    assert native_files(wheel) == [MODULE]
    shutil.unpack_archive(wheel, tmp_path, "zip")
    program = "from fusee.values.codec import native; print(native.take.__self__.__file__)"
    loaded = subprocess.check_output([sys.executable, "-c", program], cwd=tmp_path, text=True)
    assert Path(loaded.strip()) == tmp_path / MODULE


@needs_compiler
@pytest.mark.skipif(sysconfig.get_platform() != "linux-x86_64", reason="a release is built there")
def test_a_release_has_both_wheels(tmp_path):
    from bundle import release

    release.build_wheels(ROOT, tmp_path)

    assert native_files(tmp_path / release.WHEEL) == []
    assert native_files(tmp_path / release.PLATFORM_WHEEL) == [MODULE]
    shutil.unpack_archive(tmp_path / release.PLATFORM_WHEEL, tmp_path, "zip")
    with pytest.raises(BuildFailed, match="needs glibc"):
        release.check_glibc(tmp_path / MODULE, newest="2.2")
