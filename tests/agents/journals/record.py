"""Record open runs of both agent frameworks with the package of a commit.

    python -m tests.agents.journals.record COMMIT

Each conversation runs once to its end, and then once up to each of its positions, where it stays
open. A fixture holds the directory and `recorded.json`, which has the outcomes of the complete
runs, the tokens of the waiting approvals, and the framework's version.
"""

import asyncio
import json
import logging
import subprocess
import sys
import tarfile
import tempfile
from importlib import import_module, metadata
from pathlib import Path

import fusee
from tests.agents import conftest  # noqa: F401  (It turns the frameworks' telemetry off.)
from tests.agents.journals import shop

FIXTURES = Path(__file__).with_name("fixtures")
DISTRIBUTIONS = {"pydantic_ai": "pydantic-ai-slim", "openai_agents": "openai-agents"}


def application(framework):
    return import_module(f"{__package__}.with_{framework}")


async def write(framework, place):
    app, outcomes = application(framework), {}
    async with fusee.Engine.open(place / "data", workflows=[app.converse], drain=0) as engine:
        for name in app.CONVERSATIONS:
            whole = await engine.start(app.converse, name, name)
            await shop.advance(engine, whole)
            for entry in await whole.journal():
                if entry.kind.startswith(("step", "wait", "completion")):
                    workflow_id = f"{name}-at-{entry.position}"
                    shop.stops.add(f"{workflow_id}/1/{entry.position}")
                    run = await engine.start(app.converse, workflow_id, name)
                    await shop.advance(engine, run, entry.position)
                    assert (await run.describe()).status == "running", workflow_id
                    outcomes[workflow_id] = await shop.outcome(whole)
    version = metadata.version(DISTRIBUTIONS[framework])
    recorded = {"version": version, "outcomes": outcomes, "approvals": shop.approvals}
    (place / "recorded.json").write_text(json.dumps(recorded, indent=1))


def record(commit):
    from tests.compat.record_fixture import without_machine
    from tests.support.release import ROOT, unpack_release

    with tempfile.TemporaryDirectory() as folder:
        # The journal stores tracebacks, which should not show where the checkout is.
        code = unpack_release(Path(folder, "code"), commit)
        (code / "tests").symlink_to(ROOT / "tests")
        (code / ".venv").symlink_to(sys.prefix)
        for framework in DISTRIBUTIONS:
            place = Path(folder, framework)
            place.mkdir()
            command = [code / ".venv/bin/python", "-m", __spec__.name, "write", framework, place]
            subprocess.run(command, cwd=code, check=True)
            with tarfile.open(FIXTURES / f"{framework}-{commit}.tar.xz", "x:xz") as archive:
                archive.add(place, ".", filter=without_machine)


if __name__ == "__main__":
    if sys.argv[1] == "write":
        logging.disable()
        with shop.serve_model():
            asyncio.run(write(sys.argv[2], Path(sys.argv[3])))
    else:
        record(*sys.argv[1:])
