"""Schemathesis sends generated requests to each route, and checks the answers against the document.

For a longer search, set `FUZZ_EXAMPLES`, `FUZZ_SEED` and `FUZZ_PHASES=coverage,fuzzing,stateful`.
"""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.web_token import header_line
from tests.web.test_operations import NEVER, failed_payment, put, serving

pytestmark = [pytest.mark.real, pytest.mark.slow]
SETTINGS = Path(__file__).with_name("schemathesis.toml")


def test_generated_requests_get_the_answers_of_the_document(tmp_path):
    pytest.importorskip("schemathesis")
    phases = os.environ.get("FUZZ_PHASES", "fuzzing")
    engine, api = serving()
    with engine:
        api.start_cart("open")
        failed_payment(api, "failed")
        put(api, "/schedules/leap", {"when": NEVER, "workflow": "approval"})
        command = [sys.executable, "-m", "schemathesis.cli", "--config-file", SETTINGS, "run"]
        command += [f"http://127.0.0.1:{api.port}/api/v1/openapi.json", "--phases", phases]
        command += ["--header", header_line().strip()]
        command += ["--max-examples", os.environ.get("FUZZ_EXAMPLES", "5")]
        command += ["--seed", os.environ.get("FUZZ_SEED", "1"), "--generation-database=none"]

        done = subprocess.run(
            command,
            cwd=tmp_path,
            env={**os.environ, "no_proxy": "127.0.0.1"},
            capture_output=True,
            text=True,
            check=False,
        )

        assert done.returncode == 0, done.stdout + done.stderr
        assert engine.stopped is None
