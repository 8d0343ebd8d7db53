"""The catalogue of other engines loads in their own environments."""

import subprocess
import sys

import pytest

from tests.support.children import ROOT


@pytest.mark.real
def test_the_catalogue_needs_no_installed_package():
    code = "from bench.engines import catalog; print(catalog.RESTATE_SDK.name)"

    printed = subprocess.check_output([sys.executable, "-S", "-c", code], cwd=ROOT, text=True)

    assert printed == "restate-sdk\n"
