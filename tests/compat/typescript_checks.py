"""The TypeScript SDK of each release works with this host, and this SDK with that release's host.

The programs are the release's own tests in both cases, because they use only what both sides have.
Only `make test-typescript-slow` runs this file, because it needs Node and the SDK's compiler.
"""

import json
import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

import pytest

from fusee.io.disk.directory import find_holder
from tests.support import children
from tests.support.release import (
    FIVE_LANGUAGES_RELEASE,
    ROOT,
    TYPESCRIPT_RELEASE,
    release_environment,
    releases_since,
    unpack_release,
)
from tests.support.waiting import HANG_S, wait_until

pytestmark = pytest.mark.real
SDK = ROOT / "typescript"
PROGRAMS = {"shop.ts", "support.ts", "types.ts", "workflows.test.ts"}


class Installation(NamedTuple):
    """A compiled SDK, and the environment in which it finds a host."""

    package: Path
    environment: dict[str, str]

    def command(self, program, *arguments):
        return [
            "node",
            "--test-reporter=tap",
            self.package / "build" / "test" / program,
            *arguments,
        ]

    def run(self, program, *arguments):
        return output_of(self.command(program, *arguments), self.environment)


def output_of(command, environment=None):
    done = subprocess.run(
        command, env=environment, capture_output=True, text=True, timeout=HANG_S, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def install(folder, sdk, programs, environment):
    """Compile a copy of an SDK, and then the programs against its declared types."""
    modules = SDK / "node_modules"
    assert modules.is_dir(), "run `make test-typescript-slow`, which installs the compiler"
    (folder / "node_modules").symlink_to(modules)
    shutil.copytree(sdk / "src", folder / "src")
    shutil.copytree(programs, folder / "test", ignore=lambda _, names: set(names) - PROGRAMS)
    shutil.copy(sdk / "package.json", folder)
    name = json.loads((sdk / "package.json").read_text())["name"]  # `make rename` changes it.
    for program in (folder / "test").iterdir():
        program.write_text(program.read_text().replace('from "fusee', f'from "{name}'))
    for project in ("tsconfig.build.json", "tsconfig.json"):
        output_of([modules / ".bin" / "tsc", "-p", shutil.copy(sdk / project, folder)])
    host = folder / "fusee-command"
    host.write_text(f'#!/bin/sh\nexec {shlex.quote(sys.executable)} -m fusee.cli "$@"\n')
    host.chmod(0o755)
    return Installation(folder, {**environment, "FUSEE_COMMAND": str(host)})


@pytest.fixture(scope="module", params=releases_since(TYPESCRIPT_RELEASE))
def commit(request):
    return request.param


@pytest.fixture(scope="module")
def source(tmp_path_factory, commit):
    return unpack_release(tmp_path_factory.mktemp("release"), commit, "typescript")


@pytest.fixture(scope="module")
def released(source, tmp_path_factory):
    sdk = source / "typescript"
    return install(tmp_path_factory.mktemp("old"), sdk, sdk / "test", release_environment(source))


@pytest.fixture(scope="module")
def current(source, tmp_path_factory):
    programs = source / "typescript" / "test"
    return install(tmp_path_factory.mktemp("new"), SDK, programs, children.environment())


@pytest.fixture(params=["new-host", "new-sdk"])
def half_upgraded(request, released, current):
    sdk, host = (released, current) if request.param == "new-host" else (current, released)
    return Installation(sdk.package, host.environment)


def test_the_workflows_of_the_release_behave_as_they_did(half_upgraded):
    code = (half_upgraded.package / "test" / "workflows.test.ts").read_text()
    count = len(re.findall(r"^test\(", code, re.MULTILINE))

    report = half_upgraded.run("workflows.test.js")

    assert f"# pass {count}\n# fail 0\n" in report


def test_a_run_that_the_release_began_resumes_with_its_key_and_values(
    released, half_upgraded, tmp_path
):
    data, log = tmp_path / "data", tmp_path / "killed.log"
    start = released.command("shop.js", data, "start")
    with (
        log.open("w") as output,
        subprocess.Popen(start, env=released.environment, stdout=output) as shop,
    ):
        try:
            before = wait_until(log.read_text, re.compile("charging .*\n").search, process=shop)
        finally:
            shop.kill()
    wait_until(lambda: find_holder(data) is None)

    after = half_upgraded.run("shop.js", data, "resume")

    # Each of the finished steps would print "ran" if it ran again.
    seen, charging = re.findall(r"^(?:seen|charging) .*", before, re.MULTILINE)
    assert re.findall(r"^(?:seen|charging|ran) .*", after, re.MULTILINE) == [seen, charging]


WARNING_PROGRAM = """
import { Engine, workflow } from "./dist/index.js";
const hasty = workflow("hasty", async (ctx) => void ctx.sleep("1h"));
const engine = await Engine.open({ dir: ":memory:", workflows: [hasty] });
for (const id of ["a", "b"]) await engine.run(hasty, id);
await engine.close();
"""


def test_the_host_of_the_release_logs_a_warning_with_its_code(released, current, commit):
    program = current.package / "warning.mjs"
    program.write_text(WARNING_PROGRAM)

    log = output_of(["sh", "-c", 'node "$0" 2>&1', program], released.environment)

    if commit in (TYPESCRIPT_RELEASE, FIVE_LANGUAGES_RELEASE):  # These hosts have no diagnostics.
        logger, runs = "WARNING fusee.workflow", ["a/1"]
    else:
        logger, runs = "fusee", ["a/1", "b/1"]
    assert re.findall(rf"{logger}: (\S+) .* \[(.*)\]", log) == [
        (run, "unawaited-operation") for run in runs
    ]


VALUES_PROGRAM = """
import * as fusee from "./dist/index.js";
const [dir, round] = process.argv.slice(2);
fusee.registerConverter?.(URL, "URL", { encode: String, decode: (text) => new URL(text) });
class Rows extends Array {}
const values = [
  { mean: NaN }, new Date(NaN), new Rows(), new URL("a:b"),
  { toJSON: () => 1 }, { [Symbol()]() {} },
];
const [go, note] = [fusee.signal("go"), fusee.signal("note")];
const counts = fusee.query("counts");
const echo = fusee.step("echo", (value) => value);
const sink = fusee.workflow("sink", (ctx) => ctx.waitFor(go));
const validate = (value) => ({ value: { limit: Infinity, ...value } });
const schema = { "~standard": { version: 1, vendor: "test", validate } };
const limited = fusee.workflow("limited", async () => 1, { schema });
const main = fusee.workflow("main", async (ctx) => {
  const refusals = [];
  ctx.onQuery(counts, () => refusals);
  const child = ctx.child(sink, "sink");
  await child.started();
  await ctx.child(limited, "limited", {}); // The release does not record this default.
  for (;;) {
    let count = 0;
    for (const call of [
      ...values.map((value) => () => ctx.step(echo, value)),
      () => ctx.child(sink, ctx.uuid(), NaN).started(),
      () => ctx.child(sink, ctx.uuid(), 1, { memo: { mean: NaN } }).started(),
      () => child.signal(note, NaN),
      () => ctx.external("sink").signal(note, NaN),
      () => ctx.write(fusee.stream("means"), NaN),
    ]) {
      try {
        await call();
      } catch (error) {
        count++;
        await ctx.step(echo, error.message);
      }
    }
    refusals.push(count);
    await ctx.waitFor(go);
  }
});
const engine = await fusee.Engine.open({ dir, workflows: [main, sink, limited] });
const run = round === "1" ? await engine.start(main, "main") : engine.get(main, "main");
if (round !== "1") await run.signal(go);
let seen = [];
while (seen.length < Number(round)) seen = await run.query(counts);
console.log(seen.join());
await engine.close();
"""
REFUSED_INPUTS = {TYPESCRIPT_RELEASE: 11, FIVE_LANGUAGES_RELEASE: 11}
"""How many of that program's inputs a release refuses. Later releases accept them all."""


def test_a_replay_refuses_the_inputs_that_the_release_refused(released, current, tmp_path, commit):
    refusals = []
    for number, sdk in enumerate([released, current, current], 1):
        program = sdk.package / "values.mjs"
        program.write_text(VALUES_PROGRAM)
        command = ["node", program, tmp_path / "data", str(number)]
        refusals.append(output_of(command, sdk.environment).strip())

    first = REFUSED_INPUTS.get(commit, 0)
    assert refusals == [f"{first}", f"{first},0", f"{first},0,0"]


def test_mocks_and_readers_of_the_released_reports_still_compile(released, current):
    reports = released.package / "dist/client/reports.d.ts"
    exports = re.findall(r"(?ms)^export (?:type|interface) ({.*?}|\w+)", reports.read_text())
    names = re.findall(r"\w+", " ".join(exports))
    lines = [
        'import type * as now from "./dist/client/reports.js";',
        f'import type {{ {", ".join(names)} }} from "{reports.with_name("reports.js")}";',
        *(f"(mock: {name}): now.{name} => mock;" for name in names),
        *(f"(report: now.{name}): {name} => report;" for name in names),
        "// @ts-expect-error The check sees a new required field.",
        "(mock: RunInfo): now.RunInfo & { added: 1 } => mock;",
    ]
    program = current.package / "mocks.ts"
    program.write_text("\n".join(lines))
    options = ["--noEmit", "--strict", "--skipLibCheck", "--module", "nodenext"]

    assert output_of([SDK / "node_modules/.bin/tsc", *options, program]) == ""
