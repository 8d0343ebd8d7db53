"""The baseline 0.6.0 is measured with its module in C."""

import shutil
import subprocess
import sys

import pytest

from bench.harness.deployment import compile_c_module, extract_commit
from bench.harness.gains import WITH_C_MODULE


@pytest.mark.real
@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("cc"), reason="it needs a compiler")
def test_the_extracted_release_gets_its_module(tmp_path):
    compile_c_module(tmp_path)  # A commit without the source has nothing to build.
    compile_c_module(extract_commit(WITH_C_MODULE, tmp_path))

    program = "from fusee.record.codec import native; print(native.take.__self__.__file__)"
    loaded = subprocess.check_output([sys.executable, "-c", program], cwd=tmp_path, text=True)
    assert loaded.startswith(str(tmp_path))
