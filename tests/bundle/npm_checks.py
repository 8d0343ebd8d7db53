"""The packed SDK brings its host to a new project, on a machine without Python on the PATH."""

import json
import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from bundle import npm
from bundle.target import ARM64, X64
from fusee import __version__
from tests.archive.stand_in import serving
from tests.support.children import ROOT
from tests.support.waiting import HANG_S, wait_until

pytestmark = pytest.mark.real
SDK, PLATFORM, ARM_PLATFORM = npm.SDK_FILE, npm.platform_file(X64), npm.platform_file(ARM64)
ESBUILD = "esbuild@0.25.12"

IMPORTS = {
    "mjs": 'import { Engine, step, workflow } from "fusee";',
    "cjs": 'const { Engine, step, workflow } = require("fusee");',
}
PROGRAM = """
const double = step("double", async (n) => 2 * n);
const flow = workflow("flow", (ctx, n) => ctx.step(double, n));
Engine.open({ dir: ":memory:", workflows: [flow], command: process.argv[2] }).then(
  async (engine) => {
    console.log(await engine.run(flow, "run-1", 21));
    await engine.close();
  },
  (error) => console.log(`${error.name}: ${error.message}`),
);
"""


class Project:
    """A folder with a program in each module format. Its registry only records requests."""

    def __init__(self, home, registry, tarballs, *options):
        self.folder, self.tools = home / "my shop", home / "tools"
        self.tools.mkdir()
        for name in ("node", "npm", "npx", "sh"):
            (self.tools / name).symlink_to(shutil.which(name))
        self._variables = {
            "PATH": str(self.tools),
            "HOME": str(home),
            "npm_config_registry": registry.endpoint,
            **{f"npm_config_{name}": "false" for name in ("audit", "fund", "update_notifier")},
        }
        (self.folder / "vendor").mkdir(parents=True)
        for name in tarballs:
            shutil.copy(ROOT / "dist" / name, self.folder / "vendor")
        (self.folder / "package.json").write_text("{}")
        for extension, line in IMPORTS.items():
            (self.folder / f"main.{extension}").write_text(line + PROGRAM)
        self.run("npm", "install", "--ignore-scripts", *options, f"./vendor/{SDK}")

    def run(self, *command, cwd=None, **variables):
        done = subprocess.run(
            command,
            cwd=cwd or self.folder,
            env=self._variables | variables,
            capture_output=True,
            text=True,
            timeout=HANG_S,
            check=False,
        )
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout.strip()

    def start(self, *command):
        return subprocess.Popen(
            command, cwd=self.folder, env=self._variables, stdout=subprocess.PIPE, text=True
        )

    def path_with_a_failing_command(self, folder):
        """Return a PATH that has another `fusee`."""
        (command := folder / "fusee").write_text("#!/bin/sh\necho from the PATH >&2; exit 3\n")
        command.chmod(0o755)
        return f"{folder}{os.pathsep}{self.tools}"


@pytest.fixture(scope="module")
def registry(archive):
    with serving() as server:
        yield server
    assert server.requests == [], "a stranger could serve the name that npm has asked for"


@pytest.fixture(scope="module")
def project(registry, tmp_path_factory):
    return Project(tmp_path_factory.mktemp("home"), registry, [SDK, PLATFORM, ARM_PLATFORM])


@pytest.fixture(scope="module")
def esbuild(tmp_path_factory):
    folder = tmp_path_factory.mktemp("esbuild")
    quiet = ("--ignore-scripts", "--no-audit", "--no-fund", "--no-update-notifier")
    subprocess.run(["npm", "install", *quiet, "--prefix", folder, ESBUILD], check=True)
    return folder / "node_modules/.bin/esbuild"


def names_in(folder):
    return {path.relative_to(folder) for path in folder.rglob("*")}


def test_the_quickstart_goes_on_after_a_kill_and_charges_once(project, esbuild):
    page = (ROOT / "docs/start/quickstart.md").read_text()
    charging, shipped = re.findall(r"prints `(.*?)`", page)
    (project.folder / "shop.ts").write_text(re.findall(r"(?s)```typescript\n(.*?)```", page)[0])
    project.run(esbuild, "shop.ts", "--outfile=shop.mjs")  # The page's tsx does this.
    show = ("node_modules/.bin/fusee", "runs", "show", "order-1", "--journal", "--dir", "data")

    with project.start("node", "shop.mjs") as first:
        assert first.stdout.readline() == f"{charging}\n"
        wait_until(lambda: "sleep" in project.run(*show), process=first)
        first.kill()
        assert first.stdout.read() == ""

    assert project.run("node", "shop.mjs") == shipped


def test_npm_installs_every_file_of_the_bundle_without_a_script(project, unpacked):
    installed = project.folder / "node_modules/@fusee/linux-x64"
    manifest = json.loads((installed / "package.json").read_text())

    assert names_in(installed) == names_in(unpacked) | {Path("package.json")}
    assert (manifest["os"], manifest["cpu"]) == (["linux"], ["x64"])
    assert "hasInstallScript" not in (project.folder / "package-lock.json").read_text()


def test_a_checkout_of_the_project_installs_from_its_lock_file_and_has_npx_fusee(project, tmp_path):
    ignore = shutil.ignore_patterns("node_modules")
    checkout = shutil.copytree(project.folder, tmp_path / "checkout", ignore=ignore)

    project.run("npm", "ci", cwd=checkout, HOME=str(tmp_path))

    for npx in (["npx"], ["npx", "--no-install"]):
        assert project.run(*npx, "fusee", "--version", cwd=checkout) == f"fusee {__version__}"


@pytest.mark.parametrize("extension", IMPORTS)
def test_the_sdk_finds_the_bundle_from_any_working_directory(project, tmp_path, extension):
    assert project.run("node", project.folder / f"main.{extension}", cwd=tmp_path) == "42"


def test_the_sdk_finds_the_bundle_if_the_main_file_is_elsewhere(project, tmp_path):
    (tmp_path / "start.mjs").write_text(f'import "{(project.folder / "main.mjs").as_uri()}";')

    assert project.run("node", "start.mjs", cwd=tmp_path) == "42"


@pytest.mark.parametrize(("form", "extension"), [("esm", "mjs"), ("cjs", "cjs")])
def test_a_bundled_program_finds_the_bundle(project, esbuild, tmp_path, form, extension):
    built = project.folder / "out" / f"main.{extension}"
    options = ("--bundle", "--platform=node", f"--format={form}", f"--outfile={built}")
    project.run(esbuild, "main.mjs", *options)

    assert project.run("node", built, cwd=tmp_path) == "42"
    moved = shutil.copy(built, tmp_path)
    assert "cannot start the host" in project.run("node", moved), "it ignores the working directory"


def test_the_option_comes_before_the_variable_and_the_bundle_before_the_path(project, tmp_path):
    variable = {"FUSEE_COMMAND": "/no/variable"}

    assert '"/no/option"' in project.run("node", "main.mjs", "/no/option", **variable)
    assert '"/no/variable"' in project.run("node", "main.mjs", **variable)
    path = project.path_with_a_failing_command(tmp_path)
    assert project.run("node", "main.mjs", PATH=path) == "42"


@pytest.mark.parametrize(("cpu", "libc"), [("x64", "musl"), ("arm64", "glibc"), ("arm64", "musl")])
def test_npm_and_the_sdk_choose_the_package_of_the_processor(project, tmp_path, cpu, libc):
    """The lock file comes from x86-64 with glibc. Node's own name of the processor is replaced."""
    ignore = shutil.ignore_patterns("node_modules")
    checkout = shutil.copytree(project.folder, tmp_path / "checkout", ignore=ignore)
    (checkout / "other.cjs").write_text(f"""
Object.defineProperty(process, "arch", {{ value: "{cpu}" }});
require("node:child_process").spawn = (program) => {{ console.log(program); process.exit(); }};
""")

    project.run("npm", "ci", "--os=linux", f"--cpu={cpu}", f"--libc={libc}", cwd=checkout)

    chosen = checkout / f"node_modules/@fusee/linux-{cpu}"
    assert list(chosen.parent.glob("*linux-*")) == [chosen]
    started = project.run("node", "--require", "./other.cjs", "main.cjs", cwd=checkout)
    assert started == str(chosen / "bin/fusee")


def test_npm_install_needs_only_the_file_of_the_machines_platform(registry, tmp_path):
    project = Project(tmp_path, registry, [SDK, PLATFORM])

    assert project.run("node", "main.mjs") == "42"


@pytest.mark.parametrize(
    ("tarballs", "options"),
    [([SDK], []), ([SDK, PLATFORM], ["--os=darwin"]), ([SDK, PLATFORM], ["--cpu=riscv64"])],
    ids=["missing", "macOS", "RISC-V"],
)
def test_without_the_platform_package_the_sdk_installs_and_uses_the_path(
    registry, tmp_path, tarballs, options
):
    project = Project(tmp_path, registry, tarballs, *options)

    advice = project.run("node", "main.mjs")
    assert advice.startswith('ConfigError: cannot start the host "fusee"')
    assert "make bundle" in advice
    path = project.path_with_a_failing_command(tmp_path)
    assert "from the PATH" in project.run("node", "main.mjs", PATH=path)


def test_the_repository_asks_no_registry_for_the_platform_package():
    for name in ("package.json", "package-lock.json"):
        assert "@fusee/" not in (ROOT / "typescript" / name).read_text()
