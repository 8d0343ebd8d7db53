"""The Python examples of the manual work, and its API reference is complete.

Each `python` block of the README and of `PAGES` is run as a script, in a folder that holds the
tutorial's last `shop.py`. It must succeed and write nothing to stderr. If "It prints:" and an
indented block follow, that block is its expected output. `test_tutorial.py` runs the tutorial.
The blocks of a page in `docs/integrate/` form one script. `tests/manual/` has the other pages,
and the tabs that show the programs of `examples/manual/`.

A block that cannot run alone has `<!-- fragment -->` on the line above it. A fragment must compile,
and the attributes that it uses on `fusee`, `ctx` and `engine` must exist.
"""

from __future__ import annotations

import ast
import re
import subprocess
import sys
import textwrap
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

import fusee
import fusee.testing
from docs.tabs import TABS
from tests.support.children import ROOT, environment

pytestmark = pytest.mark.manual

BLOCK = re.compile(
    r"^(?P<fragment><!-- fragment -->\n)?```python\n(?P<code>(?s:.*?))^```\n"
    r"(?:\nIt prints:\n\n(?P<output>(?:    .*\n)+))?",
    re.MULTILINE,
)
KNOWN_VARIABLES = {"fusee": fusee, "ctx": fusee.Context, "engine": fusee.Engine}


@dataclass(frozen=True)
class Example:
    page: str
    line: int
    code: str
    is_fragment: bool
    output: str | None

    def __str__(self) -> str:
        return f"{self.page}:{self.line}"


def without_copied_code(text: str) -> str:
    """Replace the tabs that show a program of `examples/manual/` with as many empty lines."""
    return TABS.sub(lambda tabs: "\n" * tabs[0].count("\n") if tabs["name"] else tabs[0], text)


def find_examples(page: str, text: str) -> list[Example]:
    text = without_copied_code(text)
    return [
        Example(
            page,
            text.count("\n", 0, block.start("code")),
            block["code"],
            bool(block["fragment"]),
            block["output"] and textwrap.dedent(block["output"]),
        )
        for block in BLOCK.finditer(text)
    ]


def joined(page: Path) -> list[Example]:
    """Return the blocks of a page as one example, if it has any."""
    blocks = find_examples(f"integrate/{page.name}", page.read_text())
    code = "".join(block.code for block in blocks)
    return [replace(last, line=0, code=code) for last in blocks[-1:]]


FOLDERS = ".", "contribute", "fix", "languages", "migrate", "reference", "run"
PAGES = [ROOT / "README.md"]
PAGES += sorted(page for folder in FOLDERS for page in (ROOT / "docs" / folder).glob("*.md"))
BLOCKS = [example for page in PAGES for example in find_examples(page.name, page.read_text())]
EXAMPLES = BLOCKS + [
    one for page in sorted(ROOT.glob("docs/integrate/*.md")) for one in joined(page)
]
SCRIPTS = [example for example in EXAMPLES if not example.is_fragment]
FRAGMENTS = [example for example in EXAMPLES if example.is_fragment]
TUTORIAL = [example for example in SCRIPTS if example.page == "tutorial.md"]
SHOP = TUTORIAL[1]


def without_sleep(code: str) -> str:
    return code.replace('ctx.sleep("5s"', 'ctx.sleep("10ms"')


def run_script(folder: Path, code: str) -> str:
    """Run the code beside the tutorial's shop, and return its output."""
    for name, text in [("shop.py", SHOP.code), ("script.py", code)]:
        (folder / name).write_text(without_sleep(text))
    done = subprocess.run(
        [sys.executable, "script.py"],
        cwd=folder,
        env=environment(),
        capture_output=True,
        text=True,
        check=False,
    )
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout


def unknown_attributes(fragment: str) -> list[str]:
    """Compile a fragment as the body of an async function, and return what Fusee lacks of it."""
    tree = ast.parse("async def fragment():\n" + textwrap.indent(fragment, "    "))
    compile(tree, "fragment", "exec")
    return [
        ast.unparse(node)
        for node in ast.walk(tree)
        if isinstance(node, ast.Attribute)
        and isinstance(node.value, ast.Name)
        and node.value.id in KNOWN_VARIABLES
        and not hasattr(KNOWN_VARIABLES[node.value.id], node.attr)
    ]


@pytest.mark.real
@pytest.mark.parametrize("example", [one for one in SCRIPTS if one not in TUTORIAL], ids=str)
def test_a_script_runs_and_prints_what_its_page_says(tmp_path: Path, example: Example) -> None:
    output = run_script(tmp_path, example.code)

    assert example.output in (None, output)


@pytest.mark.parametrize("example", FRAGMENTS, ids=str)
def test_a_fragment_compiles_and_uses_names_that_exist(example: Example) -> None:
    assert unknown_attributes(example.code) == []


def test_no_python_block_escapes_these_tests() -> None:
    fences = sum(without_copied_code(page.read_text()).count("```py") for page in PAGES)

    assert fences == len(BLOCKS)


def test_markers_and_expected_output_are_read() -> None:
    text = "<!-- fragment -->\n```python\na\n```\n\n```python\nb\n```\n\nIt prints:\n\n    c\n"

    assert find_examples("page.md", text) == [
        Example("page.md", 2, "a\n", is_fragment=True, output=None),
        Example("page.md", 6, "b\n", is_fragment=False, output="c\n"),
    ]


def test_only_the_tabs_that_show_a_program_are_left_out() -> None:
    text = (
        "<!-- tabs p/a -->\n```python\na\n```\n<!-- end tabs -->\n"
        "<!-- tabs -->\n```python\nb\n```\n<!-- end tabs -->\n"
    )

    assert find_examples("page.md", text) == [
        Example("page.md", 7, "b\n", is_fragment=False, output=None)
    ]


def test_a_broken_fragment_is_noticed() -> None:
    assert unknown_attributes("return await ctx.slep(ctx.now())\n") == ["ctx.slep"]
    with pytest.raises(SyntaxError):
        unknown_attributes("await ctx.sleep(\n")


def test_the_api_reference_lists_every_public_name_once() -> None:
    pages = "".join(page.read_text() for page in ROOT.glob("docs/api/*.md"))
    public = [f"{one.__name__}.{name}" for one in (fusee, fusee.testing) for name in one.__all__]
    listed = re.findall(r"^::: (fusee(?:\.testing)?\.\w+)$", pages, re.MULTILINE)

    assert sorted(listed) == sorted(public)
