"""The committed files that packages are made from. These tests need no build."""

import re
import tomllib

import pytest
from packaging.requirements import Requirement

from bundle import go, linked, wheels
from bundle.names import NAMES
from bundle.tools import ROOT, BuildFailed
from fusee import __version__

pytestmark = pytest.mark.style


def test_each_optional_go_module_is_packed_and_tagged():
    optional = {f"go/{path.parent.name}" for path in ROOT.glob("go/fusee*/go.mod")}

    assert set(go.FOLDERS) == {"go", *optional}


@pytest.mark.parametrize("folder", go.FOLDERS)
def test_a_go_module_from_git_has_the_licences_and_requires_this_version(folder):
    required = re.findall(rf"{NAMES.go} (v\S+)", (ROOT / folder / "go.mod").read_text())

    assert set(required) <= {go.VERSION}
    for name in ("LICENSE-APACHE", "LICENSE-MIT"):
        assert not (ROOT / folder / name).is_symlink(), "Go leaves links out"
        assert (ROOT / folder / name).read_bytes() == (ROOT / name).read_bytes()


@pytest.mark.parametrize("readme", ["typescript/README.md", "rust/README.md"])
@pytest.mark.manual
def test_a_readme_that_a_registry_shows_links_to_files_of_the_repository(readme):
    for link in re.findall(r"\]\(([^)#]+)", (ROOT / readme).read_text()):
        assert link.startswith("https://")
        if link.startswith(files := f"{NAMES.repository}/blob/main/"):
            assert (ROOT / link.removeprefix(files)).exists()


def test_the_description_for_pypi_links_to_the_tag_and_keeps_its_code(tmp_path):
    description = pytest.importorskip("bundle.description", reason="it needs hatchling")
    kept = "[a](#a) [b](https://b.example) `f[int](x)`\n```python\nf[int](x)\n```\n"
    (tmp_path / "README.md").write_text(f"{kept}[`c`](docs/c.md#d) ![e](e.svg)")
    metadata = {"urls": {"Source": "URL"}, "version": __version__}

    description.DescriptionHook(str(tmp_path), {}).update(metadata)

    links = f"[`c`](URL/blob/v{__version__}/docs/c.md#d) ![e](URL/raw/v{__version__}/e.svg)"
    assert metadata["readme"]["text"] == kept + links


def test_the_bundle_pins_versions_that_fusee_accepts_and_is_tested_with():
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    extras = (project["optional-dependencies"][name] for name in wheels.EXTRAS.split(","))
    needed = [Requirement(line) for lines in (project["dependencies"], *extras) for line in lines]
    pins = dict(re.findall(r"(?m)^(\S+)==(\S+)", wheels.LOCK.read_text()))
    tested = [one for one in map(Requirement, wheels.tested_versions()) if one.name in pins]

    unmet = [str(one) for one in needed + tested if pins.get(one.name, "0") not in one.specifier]

    assert unmet == [], "run `make lock-bundle`"


def test_a_build_refuses_a_binary_whose_contents_are_not_listed():
    with pytest.raises(BuildFailed, match="these wheels have binaries: mystery;"):
        linked.require_tables(["MarkupSafe", "mystery"])
