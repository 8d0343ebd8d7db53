from __future__ import annotations

import pytest
from click.testing import CliRunner

from fusee.cli.main import cli
from fusee.io.encryption.keys import format_key
from tests.encryption.canaries import KEY


@pytest.fixture
def key_file(tmp_path):
    path = tmp_path / "payload.keys"
    path.write_text(format_key(KEY))
    return path


@pytest.fixture
def command():
    """Run the `fusee` command in this process."""

    def run(*arguments, **variables):
        words = [str(argument) for argument in arguments]
        return CliRunner().invoke(cli, words, env={"FUSEE_DIR": "", **variables})

    return run
