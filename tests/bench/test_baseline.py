"""A baseline uses the native module if the working tree does."""

import subprocess
import sys

import pytest

from bench.harness.deployment import compile_native, extract_commit
from fusee.values.codec import native

pytest.importorskip("hatchling")


@pytest.mark.real
@pytest.mark.slow
@pytest.mark.skipif(native.take is None, reason="the native module is not in use")
def test_an_extracted_commit_gets_its_own_module(tmp_path):
    compile_native(tmp_path)  # A commit without the source has nothing to build.
    compile_native(extract_commit("HEAD", tmp_path))

    program = "from fusee.values.codec import native; print(native.take.__self__.__file__)"
    loaded = subprocess.check_output([sys.executable, "-c", program], cwd=tmp_path, text=True)
    assert loaded.startswith(str(tmp_path))
