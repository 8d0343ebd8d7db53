"""The files that only `make release` builds work outside the checkout."""

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import tarfile
import zipfile

import pytest

from bundle import archives, npm, release
from bundle.names import NAMES
from bundle.release import DIST
from bundle.target import X64
from bundle.tools import BuildFailed, run
from fusee import __version__
from tests.support import readme
from tests.support.children import ROOT
from tests.support.waiting import wait_until

pytestmark = pytest.mark.real
MODULE = NAMES.go


def test_the_checksums_cover_the_release():
    printed = run("sha256sum", "--check", "--strict", release.CHECKSUMS, cwd=DIST)

    files = release.files_of_release(DIST)
    assert printed.splitlines() == [f"{path.relative_to(DIST)}: OK" for path in files]


def test_a_package_with_another_version_fails_the_release(tmp_path):
    shutil.copytree(DIST, tmp_path, copy_function=os.symlink, dirs_exist_ok=True)
    (tmp_path / release.COLLECTION).rename(tmp_path / "fusee-cluster-0.0.1.tar.gz")

    with pytest.raises(BuildFailed, match=f"lacks {release.COLLECTION};"):
        release.files_of_release(tmp_path)


def test_the_python_packages_have_the_tracked_files_and_no_others():
    tracked = set(run("git", "ls-files", "-z", cwd=ROOT).split("\0"))
    with zipfile.ZipFile(DIST / release.WHEEL) as wheel:
        code = {name for name in wheel.namelist() if ".dist-info/" not in name}

    assert code == {name for name in tracked if name.startswith("fusee/")}
    assert set(archives.read(DIST / release.SOURCE)) - tracked == {"PKG-INFO"}


@pytest.mark.parametrize("package", [release.WHEEL, release.SOURCE])
def test_the_quickstart_of_the_readme_charges_once(package, tmp_path):
    (tmp_path / "shop.py").write_text(readme.program())
    run(sys.executable, "-m", "venv", tmp_path / "env")
    tools = tmp_path / "env/bin"
    run(tools / "pip", "install", f"{DIST / package}[web]", cwd=tmp_path)

    dev, start, show = ([tools / "fusee", *shlex.split(line)[1:]] for line in readme.commands())
    variables = {name: text for name, text in os.environ.items() if not name.startswith("PYTHON")}

    with subprocess.Popen(
        [*dev, "--ui-port", "0"], cwd=tmp_path, env=variables, stdout=subprocess.PIPE, text=True
    ) as engine:
        try:
            wait_until(lambda: list(tmp_path.glob(".fusee/owner.sock")))
            run(*start, cwd=tmp_path)
            wait_until(lambda: "paid by ch_1" in run(*show, cwd=tmp_path))
        finally:
            engine.kill()
        output = engine.communicate()[0]

    assert output.count("charging 1980") == 1


def test_ansible_finds_the_playbooks_of_the_installed_collection(tmp_path):
    def ansible(command, *arguments):
        program = ROOT / f".venv-ansible/bin/ansible-{command}"
        return run(program, *arguments, cwd=tmp_path, ANSIBLE_HOME=str(tmp_path))

    ansible("galaxy", "collection", "install", "--offline", DIST / release.COLLECTION)
    (inventory,) = tmp_path.glob("collections/*/*/cluster/inventories/example")
    playbook = f"{NAMES.galaxy}.cluster.deploy"

    printed = ansible("playbook", "--syntax-check", "-i", inventory, playbook)

    assert f"playbook: {tmp_path}" in printed


def test_the_manual_has_every_page_and_the_reference_of_each_sdk():
    with tarfile.open(DIST / release.MANUAL) as archive:
        names = {name.removeprefix("fusee-manual/") for name in archive.getnames()}
    pages = {str(path.relative_to(ROOT).with_suffix(".html")) for path in ROOT.glob("docs/**/*.md")}

    assert {"index.html", *pages, *(f"api/{sdk}/index.html" for sdk in release.SDKS)} <= names


def test_the_description_for_pypi_has_no_relative_link():
    with zipfile.ZipFile(DIST / release.WHEEL) as wheel:
        metadata = wheel.read(f"{NAMES.wheel}-{__version__}.dist-info/METADATA").decode()
    prose = re.sub(r"(?s)```.*?```", "", metadata)

    assert f"]({NAMES.repository}/blob/v{__version__}/docs/" in prose
    assert re.findall(r'(?:\]\(|src="|href=")(?!https?://|#).*', prose) == []


def test_the_chart_has_the_files_behind_its_links_and_renders(tmp_path):
    rules = (ROOT / "cluster/deploy/prometheus/fusee.rules.yml").read_bytes()
    arguments = ("shop", DIST / release.CHART, "--set", "image=shop:1", "--kube-version", "1.30.0")

    assert rules in [file.data for file in archives.read(DIST / release.CHART).values()]
    assert "kind: StatefulSet" in run(release.HELM, "template", *arguments, cwd=tmp_path)


def test_the_package_for_the_npm_registry_accepts_the_platform_package_by_its_version(tmp_path):
    npm.pack_for_registry(DIST / npm.SDK_FILE, tmp_path)
    (tmp_path / "package.json").write_text("{}")

    run("npm", "install", "--offline", npm.SDK_FILE, DIST / npm.platform_file(X64), cwd=tmp_path)

    sdk = json.loads(run("npm", "ls", "--all", "--json", cwd=tmp_path))["dependencies"][NAMES.npm]
    assert sdk["dependencies"][npm.platform_package(X64)]["version"] == __version__


def test_the_optional_go_modules_work_without_a_clone(tmp_path):
    """It has a module cache of its own, because Go never reads a version a second time."""
    proxy = subprocess.check_output(["go", "env", "GOPROXY"], text=True).strip()
    (project := tmp_path / "shop").mkdir()

    def go(*arguments):
        return run(
            *("go", *arguments),
            cwd=project,
            GOPROXY=f"{(DIST / 'go').as_uri()},{proxy}",
            GONOSUMDB=MODULE,
            GOMODCACHE=str(tmp_path / "modules"),
            GOFLAGS="-modcacherw",
            GOBIN=str(tmp_path),
        )

    go("mod", "init", "shop")
    for name in ("fuseeotel", "fuseeproto"):
        go("get", f"{MODULE}/{name}@v{__version__}")
        go("build", f"{MODULE}/{name}")
    go("install", f"{MODULE}/fuseevet@v{__version__}")

    assert json.loads(go("list", "-m", "-json", MODULE))["Version"] == f"v{__version__}"
    assert (tmp_path / "fuseevet").exists()
