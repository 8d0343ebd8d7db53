"""The TypeScript examples of the last release compile against the present SDK's declarations."""

import json
import re
import shutil

import pytest

from tests.compat.api import unlisted
from tests.compat.trees import copy_present, output_of, run
from tests.support.release import (
    PREVIOUS_RELEASE,
    ROOT,
    unpack_release,
)

pytestmark = pytest.mark.real
MODULES = ROOT / "typescript/node_modules"
TSC = MODULES / ".bin/tsc"
LISTED = {}
OPTIONS = {
    "target": "ES2023",
    "lib": ["ES2023", "ESNext.Disposable", "ES2024.String"],
    "module": "NodeNext",
    "types": ["node"],
    "strict": True,
    "noUncheckedIndexedAccess": True,
    "verbatimModuleSyntax": True,
    "skipLibCheck": True,
    "noEmit": True,
    "paths": {
        "fusee": ["./typescript/dist/index.d.ts"],
        "fusee/ai": ["./typescript/dist/ai.d.ts"],
        "fusee/testing": ["./typescript/dist/testing.d.ts"],
        "fastify": [str(ROOT / "examples/typescript_shop/node_modules/fastify/fastify.d.ts")],
    },
}


def collect_examples(release, folder):
    """Copy a release's example programs, the named blocks of its manual, and its test of types."""
    programs = [*release.glob("examples/**/*.ts"), *release.glob("typescript/test/programs/*.ts")]
    for path in (*programs, release / "typescript/test/types.ts"):
        copy = folder / path.relative_to(release)
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(path, copy)
    for page in release.glob("docs/**/typescript*.md"):
        if page.name != "typescript-tools.md":  # Its programs need whole frameworks.
            blocks = r"^```typescript\n(// ([\w.-]+\.ts)\n.*?)^```"
            for code, name in re.findall(blocks, page.read_text(), re.MULTILINE | re.DOTALL):
                (folder / name).write_text(code)


@pytest.fixture(scope="module")
def compiled(tmp_path_factory):
    """Return a project with the SDK's declarations, and the release's examples."""
    project = copy_present(tmp_path_factory.mktemp("project"), "typescript")
    (project / "node_modules").symlink_to(MODULES)
    output_of(project, TSC, "-p", "typescript/tsconfig.build.json", "--emitDeclarationOnly")
    paths = "docs", "examples", "typescript/test"
    release = unpack_release(tmp_path_factory.mktemp("release"), PREVIOUS_RELEASE, *paths)
    collect_examples(release, project / "release")
    (project / "package.json").write_text('{"type": "module"}')
    settings = {"compilerOptions": OPTIONS, "include": ["release"]}
    (project / "tsconfig.json").write_text(json.dumps(settings))
    return project


def differences(project):
    """Return the compiler's errors in the examples."""
    done = run(project, TSC, "--pretty", "false", "--listFiles")
    errors = [line for line in done.stdout.splitlines() if re.search(r"\berror TS\d+", line)]
    assert bool(errors) == bool(done.returncode), done.stdout + done.stderr
    assert [one for one in errors if not one.startswith("release/")] == []
    assert done.stdout.count(f"{project}/release/") >= 10, "the release has too few examples"
    return {one.removeprefix("release/") for one in errors}


def test_the_examples_of_the_release_compile(compiled):
    assert unlisted(differences(compiled), LISTED) == []


def test_a_planted_break_is_found_in_the_examples_of_the_release(compiled, tmp_path):
    project = shutil.copytree(compiled, tmp_path / "project", symlinks=True)
    declarations = project / "typescript/dist/workflow/context.d.ts"
    declarations.write_text(declarations.read_text().replace("    sleep(", "    renamed("))

    assert any("Property 'sleep' does not exist" in one for one in differences(project))
