"""Store the open runs that the SDKs and the host of a release leave, in `fixtures/sdks`.

    python -m tests.compat.record_sdk_runs RELEASE COMMIT [PROGRAM ...]

It needs the tools of each SDK, and `typescript/node_modules`.
"""

import os
import re
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

from fusee.io.disk.directory import find_holder
from tests.compat import typescript_checks
from tests.compat.record_fixture import FIXTURES
from tests.compat.trees import HOST, output_of
from tests.rust.slow_checks import build_upgrade
from tests.support.release import ROOT, release_environment, unpack_release
from tests.support.waiting import wait_until


def printed(sdk: Path, *command: str | Path) -> str:
    """Run a command on the host that is beside a released SDK, and return both of its outputs."""
    environment = release_environment(sdk.parent) | {"FUSEE_COMMAND": str(HOST)}
    return subprocess.check_output(
        command, cwd=sdk, env=environment, stderr=subprocess.STDOUT, text=True
    )


def go(sdk: Path, data: Path, _release: str) -> str:
    return printed(sdk, "go", "run", ROOT / "go/testdata/release/main.go", data)


def java(sdk: Path, data: Path, release: str) -> str:
    goals = "test-compile", "dependency:build-classpath", f"-Dmdep.outputFile={sdk}/path"
    output_of(ROOT / "java", "mvn", "--batch-mode", "--quiet", *goals)
    libraries = (sdk / "path").read_text()
    sources = [*sdk.glob("src/main/**/*.java"), *sdk.glob("src/generated/**/*.java")]
    output_of(sdk, "javac", "-proc:none", "-d", "classes", "-cp", libraries, *sources)
    path = os.pathsep.join(["classes", str(ROOT / "java/target/test-classes"), libraries])
    return printed(sdk, "java", "-cp", path, "fusee.tests.ReleaseTest$Program", data, release)


def rust(sdk: Path, data: Path, _release: str) -> str:
    output_of(sdk, "cargo", "fetch", "--locked")
    return printed(sdk, build_upgrade(sdk.parent, sdk), "leave", data, HOST)


def install(sdk: Path) -> typescript_checks.Installation:
    folder = sdk.with_name("installed")
    folder.mkdir()
    return typescript_checks.install(folder, sdk, sdk / "test", release_environment(sdk.parent))


def typescript_shop(sdk: Path, data: Path, _release: str) -> str:
    """Kill the shop within its step `charge`."""
    installed, log = install(sdk), sdk / "killed.log"
    start = installed.command("shop.js", data, "start")
    with (
        log.open("w") as output,
        subprocess.Popen(start, env=installed.environment, stdout=output) as shop,
    ):
        try:
            return wait_until(log.read_text, re.compile("charging .*\n").search, process=shop)
        finally:
            shop.kill()


def typescript_values(sdk: Path, data: Path, _release: str) -> str:
    return typescript_checks.pass_values(install(sdk), data, 1)


PROGRAMS = {
    "go": go,
    "java": java,
    "rust": rust,
    "typescript-shop": typescript_shop,
    "typescript-values": typescript_values,
}


def record(program: str, release: str, commit: str) -> None:
    language = program.partition("-")[0]
    with tempfile.TemporaryDirectory() as name:
        folder = unpack_release(Path(name), commit, language)
        text = PROGRAMS[program](folder / language, folder / "data", release)
        wait_until(lambda: find_holder(folder / "data") is None)
        (folder / "printed.txt").write_text(text.replace(name, "").replace(f"{ROOT}/", ""))
        with tarfile.open(FIXTURES / f"sdks/{program}-{release}.tar.xz", "x:xz") as archive:
            for part in ("data", "printed.txt"):
                archive.add(folder / part, part)


if __name__ == "__main__":
    for one in sys.argv[3:] or PROGRAMS:
        record(one, *sys.argv[1:3])
