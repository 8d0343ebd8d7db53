"""The pages with tabs have their form and the current code, and the addresses in the code work."""

import re
import subprocess

import pytest

from docs import tabs
from tests.support.children import ROOT

pytestmark = pytest.mark.manual

PAGES = sorted([*ROOT.glob("docs/start/*.md"), *ROOT.glob("docs/guide/*.md")])
"""All code of these pages is in tabs."""
PAGES_WITH_TABS = [
    page for page in sorted(ROOT.glob("docs/**/*.md")) if tabs.TABS.search(page.read_text())
]
REGIONS = tabs.read_regions()


def test_each_region_exists_in_five_languages_and_is_on_a_page():
    texts = [page.read_text() for page in PAGES_WITH_TABS]
    shown = [one["name"] for text in texts for one in tabs.TABS.finditer(text)]

    assert tabs.find_missing(REGIONS) == []
    assert sorted(filter(None, shown)) == sorted(REGIONS)


@pytest.mark.parametrize("page", PAGES_WITH_TABS, ids=lambda page: page.stem)
def test_the_tabs_of_a_page_have_the_current_code_in_five_languages(page):
    text = page.read_text()

    assert tabs.fill(text, REGIONS) == text, "run: python3 -m docs.tabs"
    for group in tabs.TABS.finditer(text):
        assert [label for label, _ in tabs.TAB.findall(group["body"])] == list(tabs.LANGUAGES)


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.stem)
def test_a_page_has_only_the_code_of_the_programs(page):
    rest = tabs.TABS.sub("", page.read_text())

    assert set(re.findall(r"```(\w+)", rest)) <= {"sh", "console", "toml"}


@pytest.mark.parametrize(
    "page", PAGES + sorted(ROOT.glob("docs/integrate/*.md")), ids=lambda page: page.stem
)
def test_a_page_ends_with_a_few_pitfalls_and_its_rules(page):
    assert re.search(
        r"\n## Pitfalls\n\n(- .*\n(  .*\n)*){1,5}\nExact rules: .*\n$", page.read_text()
    )


def test_regions_may_overlap_and_lose_their_indentation():
    source = "a\n// begin p/all\nb {\n  // begin p/part\n  c\n  // end p/part\n}\n// end p/all\n"

    assert tabs.find_regions(source) == [("p/part", "c"), ("p/all", "b {\n  c\n}")]


@pytest.mark.parametrize("source", ["# begin p/a", "# end p/a", "# begin p/a\n# begin p/a"])
def test_unpaired_markers_are_refused(source):
    with pytest.raises(ValueError, match="p/a"):
        tabs.find_regions(source)


def test_stale_code_is_replaced_and_a_missing_language_is_noticed():
    regions = {"p/a": {"Go": "new()"}}
    page = tabs.fill("<!-- tabs p/a -->\nold()\n<!-- end tabs -->", regions)

    assert tabs.for_site(page) == '=== "Go"\n\n    ```go\n    new()\n    ```\n'
    assert "Rust lacks p/a" in tabs.find_missing(regions)


def anchors(text):
    prose = re.sub(r"^```.*?^```", "", text, flags=re.M | re.S)
    headings = re.findall(r"^#{2,} (.*)", prose, re.M)
    return {re.sub(r"[ -]+", "-", re.sub(r"[^\w -]", "", one.lower())) for one in headings}


def git(*arguments):
    return subprocess.check_output(["git", *arguments], cwd=ROOT, text=True)


def dead(addresses):
    known = {page: anchors((ROOT / page).read_text()) for page in dict(addresses)}
    return sorted({f"{page}#{anchor}" for page, anchor in addresses if anchor not in known[page]})


def test_at_most_eight_pages_are_outside_the_folders():
    assert len(list(ROOT.glob("docs/*.md"))) <= 8


@pytest.mark.real
def test_each_address_in_an_error_an_alert_or_a_comment_works():
    found = git("grep", "-ohE", r"docs/[a-z/-]+\.md#[a-z0-9_-]+", "--", ":!tests", ":!*.md")

    addresses = [tuple(address.split("#")) for address in found.split()]

    assert dead([*addresses, ("docs/index.md", "planted")]) == ["docs/index.md#planted"]
