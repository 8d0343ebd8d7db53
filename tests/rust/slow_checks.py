"""What `.ci/run rust-slow` checks besides `cargo test`."""

import json
import os
import re
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

from tests.compat.stored import releases_of, runs_of_sdk
from tests.rust.records import CRATE, FEATURES, ROOT, SURFACE, surface
from tests.support.waiting import HANG_S

BUGS = {
    "all of chains": (  # The newest task runs first.
        "scheduler.rs",
        "self.ready.borrow_mut().push_back(id)",
        "self.ready.borrow_mut().push_front(id)",
    ),
    "a shield finishes its steps": ("groups.rs", "Role::Shield", "Role::Group"),
    "drawn values are the same on replay": (
        "context.rs",
        "list(&mut state.recorded).pop()",
        "None",
    ),
}
"""By the scenario that catches it, each bug's file, its right text and its wrong one."""


@pytest.fixture(scope="module")
def copy(tmp_path_factory):
    """Return a copy of the crate in which a variable turns on one bug, so that one build serves."""
    crate = tmp_path_factory.mktemp("planted") / "rust"
    shutil.copytree(CRATE, crate, ignore=shutil.ignore_patterns("target", "bench"))
    for scenario, (name, right, wrong) in BUGS.items():
        condition = f'std::env::var("BUG").unwrap() == "{scenario}"'
        planted = f"if {condition} {{ {wrong} }} else {{ {right} }}"
        replace(crate / "src/workflow" / name, right, planted)
    # With these names, the copy shares only the dependencies in the crate's build folder.
    replace(crate / "Cargo.toml", '[package]\nname = "', '[package]\nname = "planted-')
    replace(crate / "Cargo.toml", 'name = "conformance"', 'name = "planted"')
    options = ["-q", "--offline", "--example", "planted", "--target-dir", CRATE / "target"]
    subprocess.run(["cargo", "build", *FEATURES, *options], cwd=crate, check=True)
    return CRATE / "target/debug/examples/planted"


def replace(path, old, new):
    text = path.read_text()
    assert text.count(old) == 1, (path, old)
    path.write_text(text.replace(old, new))


@pytest.mark.timeout(600)
@pytest.mark.parametrize("scenario", BUGS)
def test_the_suite_catches_a_planted_bug(copy, scenario):
    options = ["--mode", "standalone", "--only", scenario, "--", copy]
    command = [sys.executable, "-m", "conformance", "check", *options]
    env = os.environ | {"BUG": scenario, "FUSEE_COMMAND": str(ROOT / ".venv/bin/fusee")}
    done = subprocess.run(command, cwd=ROOT, env=env, capture_output=True, text=True, check=False)
    assert done.returncode != 0
    assert "differs" in done.stdout + done.stderr


def build_upgrade(folder: Path, crate: Path) -> Path:
    """Build upgrade.rs on an SDK, and return the program's path."""
    name = tomllib.loads((crate / "Cargo.toml").read_text())["package"]["name"]
    (folder / "Cargo.toml").write_text(
        f"""
        package = {{ name = "upgrade", edition = "2024" }}
        bin = [{{ name = "upgrade", path = "{Path(__file__).with_name("upgrade.rs")}" }}]
        profile.dev.debug = false
        [dependencies]
        fusee = {{ package = "{name}", path = "{crate}" }}
        serde = "1"
        serde_json = "1"
        tokio = "1"
        """
    )
    shutil.copy(CRATE / "Cargo.lock", folder)
    options = ["-q", "--offline", "--target-dir", CRATE / "target"]
    subprocess.run(["cargo", "build", *options], cwd=folder, check=True)
    return CRATE / "target/debug/upgrade"


@pytest.fixture(scope="module")
def upgrade(tmp_path_factory):
    return build_upgrade(tmp_path_factory.mktemp("upgrade"), CRATE)


@pytest.mark.timeout(600)
@pytest.mark.parametrize("release", releases_of("rust"))
def test_the_runs_of_a_release_go_on(upgrade, tmp_path, release):
    is_first = release == "0.4.0"  # Later ones hold no such run, and refuse less.
    before = runs_of_sdk("rust", release, tmp_path)
    assert ("differ only in their captured variables" in before) == is_first
    assert ("leaves signal 1 unread" in before) == is_first

    command = [upgrade, "continue", tmp_path / "data", ROOT / ".venv/bin/fusee"]
    after = subprocess.run(command, capture_output=True, text=True, timeout=HANG_S, check=False)

    assert after.returncode == 0, after.stderr
    assert after.stdout.splitlines() == [
        "old a, new b, ann" if is_first else "old a, old b, ann",
        "old a, ann",
        "ann",
        "old a, ann, false true" if is_first else "old a, ann, true true",
    ]
    (loss,) = [line for line in after.stderr.splitlines() if not re.search("stale/1.*unread", line)]
    assert re.search(r"values/1 .* would come back as `None`.*\[lossy-value\]", loss)


@pytest.mark.timeout(600)
def test_a_program_that_aborts_at_a_panic_gets_a_diagnostic(tmp_path):
    """Cargo would rebuild every dependency for this profile, so rustc builds only the SDK."""
    build = ["cargo", "build", "-q", "--locked", "--example", "conformance", *FEATURES]
    lines = subprocess.check_output([*build, "--message-format=json"], cwd=CRATE).splitlines()
    artifacts = [json.loads(line) for line in lines]
    folders = {Path(path).parent for one in artifacts for path in one.get("filenames", ())}
    libraries = {
        artifact["target"]["name"]: path
        for artifact in artifacts
        for path in artifact.get("filenames", ())
        if path.endswith(".rlib")
    }
    manifest = tomllib.loads((CRATE / "Cargo.toml").read_text())
    rustc = [
        "rustc",
        "--edition=2024",
        "-Cpanic=abort",
        *(f"-Ldependency={one}" for one in folders),
    ]
    required = [name for name, entry in manifest["dependencies"].items() if "optional" not in entry]
    rustc += [f"--extern={name}={libraries[name]}" for name in required]
    (tmp_path / "main.rs").write_text(
        """#[tokio::main]
        async fn main() {
            let idle = || fusee::Workflow::new("idle").define(async |_: fusee::Ctx, ()| Ok(()));
            let config = || fusee::Config::new().dir(":memory:").workflow(idle());
            let accepting = config().diagnostic("panic-abort", fusee::options::Action::Warn);
            fusee::Engine::open(accepting).await.unwrap().close().await.unwrap();
            print!("{}", fusee::Engine::open(config()).await.unwrap_err());
        }"""
    )
    sdk = ["--crate-type=lib", "--crate-name=fusee", CRATE / "src/lib.rs"]
    for arguments in (sdk, ["--extern=fusee=libfusee.rlib", "main.rs"]):
        subprocess.run([*rustc, *arguments], cwd=tmp_path, check=True)

    env = os.environ | {"FUSEE_COMMAND": str(ROOT / ".venv/bin/fusee")}
    done = subprocess.run(
        [tmp_path / "main"], env=env, capture_output=True, text=True, timeout=HANG_S, check=True
    )

    assert re.search(r"WARN.*\[panic-abort\]", done.stderr)
    assert "panic-abort is an error here" in done.stdout


def test_the_public_surface_is_the_recorded_one():
    assert surface(*FEATURES) == SURFACE.read_text().splitlines()


def test_the_lints_for_users_find_a_clock_and_a_hash_container(tmp_path):
    source = tmp_path / "workflows.rs"
    source.write_text("fn main() { std::collections::HashSet::from([std::time::Instant::now()]); }")
    command = ["clippy-driver", "--emit=metadata", "--out-dir", tmp_path, source]
    env = os.environ | {"CLIPPY_CONF_DIR": str(CRATE / "lints")}
    done = subprocess.run(command, env=env, capture_output=True, text=True, check=True)
    assert "use ctx.now()" in done.stderr
    assert "use BTreeSet" in done.stderr


def test_the_lints_for_users_find_loops_over_a_map_whose_type_the_code_never_names(tmp_path):
    """A replay cannot see the key that a step's closure captures, so only clippy finds these."""
    source = tmp_path / "workflows.rs"
    source.write_text(
        """#![warn(clippy::iter_over_hash_type)]
        #[allow(clippy::disallowed_types)]
        fn accounts() -> std::collections::HashMap<u8, u8> { Default::default() }
        fn step(function: impl Fn() -> u8) { function(); }
        fn main() {
            for (account, _) in accounts() { step(move || account); }
            accounts().into_keys().for_each(|account| step(move || account));
        }"""
    )
    command = ["clippy-driver", "--emit=metadata", "--out-dir", tmp_path, source]
    env = os.environ | {"CLIPPY_CONF_DIR": str(CRATE / "lints")}
    done = subprocess.run(command, env=env, capture_output=True, text=True, check=True)
    assert re.findall(r"workflows.rs:(\d+)", done.stderr.replace("workflows.rs:1:", "")) == [
        "6",
        "7",
    ]
