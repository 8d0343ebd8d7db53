"""Real clients use the HTTP API: curl as the manual shows it, and generated clients."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
import textwrap
from pathlib import Path

import pytest

from cluster.local.ports import free_ports
from fusee import Engine
from fusee.io.host.user_token import create_token
from tests.support.children import ROOT
from tests.support.web import Client, served_api
from tests.web import catalogue

pytestmark = pytest.mark.real
PYTHON_GENERATOR = "openapi-python-client==0.29.1"


def run(*command, cwd=None):
    environment = {**os.environ, "no_proxy": "127.0.0.1", "API_TOKEN": create_token()}
    done = subprocess.run(
        command, cwd=cwd, env=environment, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.skipif(not shutil.which("curl"), reason="needs curl")
@pytest.mark.manual
def test_the_curl_commands_of_the_manual_print_what_it_shows():
    page = (ROOT / "docs/reference/http-api.md").read_text()
    block = textwrap.dedent(re.search(r"(?m)^    \$ API=.*\n(    .*\n)+", page)[0]).splitlines()
    script = "\n".join(line[2:] for line in block if line.startswith("$ "))

    with served_api() as api:
        printed = run("sh", "-ec", script.replace("127.0.0.1:7118", f"127.0.0.1:{api.port}"))

    assert printed.splitlines() == [line for line in block if not line.startswith("$ ")]


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("npm"), reason="needs Node.js")
def test_a_typescript_client_is_generated_from_the_document_and_works(tmp_path):
    shutil.copytree(Path(__file__).parent / "typescript", tmp_path, dirs_exist_ok=True)
    run("npm", "install", "--no-audit", "--no-fund", "--ignore-scripts", cwd=tmp_path)
    tools = tmp_path / "node_modules" / ".bin"

    with served_api() as api:
        (tmp_path / "openapi.json").write_bytes(api.get("/openapi.json").data)
        generate = ["openapi.json", "-o", "fusee.d.ts", "--default-non-nullable=false"]
        run(tools / "openapi-typescript", *generate, cwd=tmp_path)
        options = ["--strict", "--skipLibCheck", "--module", "nodenext", "--target", "es2022"]
        run(tools / "tsc", *options, "client.ts", cwd=tmp_path)
        printed = run("node", "client.js", f"http://127.0.0.1:{api.port}/api/v1", cwd=tmp_path)

    *untyped, typed = json.loads(printed)
    assert untyped == [1, 2, ["eu/cart 7"], "running", "19.80", "WorkflowFinished"]
    assert typed == [3, ["tea"] * 3, "29.70", True]


@pytest.mark.slow
def test_a_python_client_is_generated_for_each_kind_of_class_and_works(tmp_path):
    run(sys.executable, "-m", "venv", tmp_path / "tools")
    tools, (port,) = tmp_path / "tools" / "bin", free_ports(1)
    run(tools / "pip", "install", "--quiet", PYTHON_GENERATOR)
    (tmp_path / "config.yml").write_text("post_hooks: []")
    shutil.copy(Path(__file__).with_name("python_client.py"), tmp_path)
    sent = json.dumps({name: case.sent for name, case in catalogue.CASES.items()})

    with Engine.open(":memory:", workflows=catalogue.WORKFLOWS, api=f"127.0.0.1:{port}"):
        (tmp_path / "openapi.json").write_bytes(Client(port).get("/openapi.json").data)
        generate = "generate --path openapi.json --config config.yml --meta none --output-path shop"
        run(tools / "openapi-python-client", *generate.split(), "--fail-on-warning", cwd=tmp_path)
        url = f"http://127.0.0.1:{port}/api/v1"
        printed = run(tools / "python", "python_client.py", url, sent, cwd=tmp_path)

    returned = {name: case.returned or case.sent for name, case in catalogue.CASES.items()}
    assert json.loads(printed.replace("+00:00", "Z")) == returned
