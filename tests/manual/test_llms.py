"""`llms.txt` has its format, its links resolve, and each guide has the code of one language."""

import re
from pathlib import PurePosixPath

import pytest
import yaml

from docs import llms, tabs
from tests.manual.test_pages import anchors
from tests.support.children import ROOT

pytestmark = pytest.mark.manual

CONFIG = yaml.safe_load((ROOT / "mkdocs.yml").read_text())
NAVIGATION = re.findall(r"[\w./-]+\.md\b", str(CONFIG["nav"]))
PAGES = {path: (ROOT / path).read_text() for path in NAVIGATION}
FILES = llms.render(CONFIG["site_name"], CONFIG["site_description"], CONFIG["nav"], PAGES)
GUIDES = {language: FILES[f"llms-{language.lower()}.txt"] for language in tabs.LANGUAGES}


def links_of(text):
    return re.findall(r"\]\(([^):\s]+)\)", re.sub(r"(?ms)^```.*?^```|`[^`\n]+`", "", text))


def dead_links(text):
    """The site has each linked file of the repository, and the HTML of each page."""

    def resolves(link):
        path, _, anchor = link.partition("#")
        if anchor:
            return anchor in anchors(FILES.get(path, ""))
        page = str(PurePosixPath(path).with_suffix(".md")) if path.endswith(".html") else path
        return page in FILES or (ROOT / path).is_file()

    return [link for link in links_of(text) if not resolves(link)]


def test_the_site_is_built_with_the_hook():
    assert CONFIG["hooks"] == ["docs/site_files.py", "docs/llms.py"]


def test_the_index_has_the_format_and_lists_every_page_once():
    item = r"- \[[^\]\n]+\]\([^)\s]+\)(: .+)?\n"
    listed = [link.replace(".html", ".md") for link in links_of(FILES["llms.txt"])]

    assert re.fullmatch(rf"# Fusee\n\n> .+\n\n[^#\n]+\n(\n## .+\n\n({item})+)+", FILES["llms.txt"])
    assert re.findall(r"(?m)^## (.+)", FILES["llms.txt"])[-1] == "Optional"
    assert sorted(listed) == sorted(set(FILES) - {"llms.txt"})


@pytest.mark.parametrize("name", [name for name in FILES if name.endswith(".txt")])
def test_each_link_resolves(name):
    planted = "[a](docs/gone.md) [b](docs/languages/go.md#gone) [c](#pitfalls)"

    assert dead_links(FILES[name] + planted) == [
        "docs/gone.md",
        "docs/languages/go.md#gone",
        "#pitfalls",
    ]


@pytest.mark.parametrize("language", tabs.LANGUAGES)
def test_a_guide_has_the_code_of_its_language_and_of_no_other(language):
    guide, regions = GUIDES[language], tabs.read_regions()
    taught = [code for name, code in regions.items() if not name.startswith("from-temporal/")]
    others = [code[one] for code in taught for one in code if code[one] not in code[language]]

    assert [code[language] for code in taught if code[language] not in guide] == []
    assert [code for code in others if f"\n{code}\n```" in guide] == []
    assert set(re.findall(r"```(\w+)", guide)) == {language.lower(), "sh", "console", "toml"}
    assert ("cargo add" in guide, "<details" in guide) == (language == "Rust", False)


def test_a_guide_follows_the_navigation_and_leaves_code_unchanged():
    code = "```\n# comment\ncalls[0](x)\n```"
    body = "".join(
        f"<details><summary>{one}</summary>\n\n{one}\n{code}\n\n</details>\n"
        for one in tabs.LANGUAGES
    )
    page = f"# A\n\n[`b`](../b.md) [c](#c) `d[0](e)`\n\n<!-- tabs -->\n{body}<!-- end tabs -->\n"
    nav = [{"Start": ["b.md"]}, {"Build": [{"Group": [{"Title": "moved/a.md"}]}]}]

    files = llms.render("Name", "Summary", nav, {"moved/a.md": page, "b.md": "# B\n"})

    assert files["llms-go.txt"].endswith(
        f"\n## A\n\n[`b`](b.md) [c](moved/a.md#c) `d[0](e)`\n\nGo\n{code}\n"
    )
