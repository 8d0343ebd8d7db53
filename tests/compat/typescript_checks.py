"""The TypeScript SDK continues the stored runs of each release, and runs the last one's programs.

Only `.ci/run typescript-slow` runs this file, because it needs Node and the SDK's compiler.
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

from tests.compat.stored import releases_of, runs_of_sdk
from tests.compat.trees import plant
from tests.support import children
from tests.support.release import PREVIOUS_RELEASE, ROOT, release_environment, unpack_release
from tests.support.waiting import HANG_S

pytestmark = pytest.mark.real
SDK = ROOT / "typescript"
PROGRAMS = {"shop.ts", "support.ts", "types.ts", "workflows.test.ts"}
UPGRADE_STEPS = {
    "TestEngine.open({": (
        'TestEngine.open({ diagnostics: { "unstorable-result": "warn", "stuck-run": "warn" },'
    ),
    'types(true), ["item", "item"]': 'types(true), ["item", "restart", "item"]',
}
"""The edits that the release's tests need for the changed defaults in the changelog."""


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
    assert modules.is_dir(), "run `.ci/run typescript-slow`, which installs the compiler"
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


@pytest.fixture(scope="module")
def source(tmp_path_factory):
    release = unpack_release(tmp_path_factory.mktemp("release"), PREVIOUS_RELEASE, "typescript")
    for before, after in UPGRADE_STEPS.items():
        plant(release / "typescript/test/workflows.test.ts", before, after)
    return release


@pytest.fixture(scope="module")
def released(source, tmp_path_factory):
    sdk = source / "typescript"
    return install(tmp_path_factory.mktemp("old"), sdk, sdk / "test", release_environment(source))


@pytest.fixture(scope="module")
def current(source, tmp_path_factory):
    programs = source / "typescript" / "test"
    return install(tmp_path_factory.mktemp("new"), SDK, programs, children.environment())


@pytest.fixture(params=["released", "current"])
def on_this_host(request, current):
    return Installation(request.getfixturevalue(request.param).package, current.environment)


def test_the_workflows_of_the_release_behave_as_they_did(on_this_host):
    code = (on_this_host.package / "test" / "workflows.test.ts").read_text()
    count = len(re.findall(r"^test\(", code, re.MULTILINE))

    report = on_this_host.run("workflows.test.js")

    assert f"# pass {count}\n# fail 0\n" in report


@pytest.mark.parametrize("release", releases_of("typescript-shop"))
def test_a_run_that_a_release_began_resumes_with_its_key_and_values(
    on_this_host, release, tmp_path
):
    before = runs_of_sdk("typescript-shop", release, tmp_path)

    after = on_this_host.run("shop.js", tmp_path / "data", "resume")

    # Each of the finished steps would print "ran" if it ran again.
    seen, charging = re.findall(r"^(?:seen|charging) .*", before, re.MULTILINE)
    assert re.findall(r"^(?:seen|charging|ran) .*", after, re.MULTILINE) == [seen, charging]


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
// Only the rounds after the first run on this SDK, for which a lossy value is an error by default.
const options = round === "1" ? {} : { diagnostics: { "lossy-value": "warn" } };
const engine = await fusee.Engine.open({ dir, workflows: [main, sink, limited], ...options });
const run = round === "1" ? await engine.start(main, "main") : engine.get(main, "main");
if (round !== "1") await run.signal(go);
let seen = [];
while (seen.length < Number(round)) seen = await run.query(counts);
console.log(seen.join());
await engine.close();
"""
REFUSED_INPUTS = {"0.3.0": 11, "0.4.0": 11}
"""How many of that program's inputs a release refuses. Later releases accept them all."""


def pass_values(sdk: Installation, data: Path, round_number: int) -> str:
    """Run a round of that program, and return how many inputs each round has been refused."""
    program = sdk.package / "values.mjs"
    program.write_text(VALUES_PROGRAM)
    return output_of(["node", program, data, str(round_number)], sdk.environment).strip()


@pytest.mark.parametrize("release", releases_of("typescript-values"))
def test_a_replay_refuses_the_inputs_that_a_release_refused(current, release, tmp_path):
    refusals = [runs_of_sdk("typescript-values", release, tmp_path)]

    refusals += [pass_values(current, tmp_path / "data", number) for number in (2, 3)]

    first = REFUSED_INPUTS.get(release, 0)
    assert refusals == [f"{first}", f"{first},0", f"{first},0,0"]


def test_readers_of_the_released_reports_still_compile(released, current):
    reports = released.package / "dist/client/reports.d.ts"
    exports = re.findall(r"(?ms)^export (?:type|interface) ({.*?}|\w+)", reports.read_text())
    names = re.findall(r"\w+", " ".join(exports))
    lines = [
        'import type * as now from "./dist/client/reports.js";',
        f'import type {{ {", ".join(names)} }} from "{reports.with_name("reports.js")}";',
        *(f"(report: now.{name}): {name} => report;" for name in names),
        "// @ts-expect-error The check sees a removed field.",
        "(report: now.RunInfo): RunInfo & { removed: 1 } => report;",
    ]
    program = current.package / "mocks.ts"
    program.write_text("\n".join(lines))
    options = ["--noEmit", "--strict", "--skipLibCheck", "--module", "nodenext"]

    assert output_of([SDK / "node_modules/.bin/tsc", *options, program]) == ""
