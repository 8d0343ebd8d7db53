"""Leaving out the files that lack a mark loses no test."""

import re

import pytest

from tests.support.children import ROOT
from tests.support.marked_files import MARKS, required_marks


@pytest.mark.parametrize(
    ("expression", "marks"),
    [
        ("real and not slow and not manual", ["real"]),
        ("slow and real", ["slow", "real"]),
        ("not slow and not real", []),
        ("style or slow and real", []),
        ("not (style and slow and real)", []),
        ("manual and (slow or real)", ["manual"]),
        ("slow and (style) or (real)", []),
        ("", []),
    ],
)
def test_a_mark_is_required_only_if_no_test_can_do_without_it(expression, marks):
    assert required_marks(expression) == marks


@pytest.mark.style
def test_no_file_gets_one_of_the_marks_from_another_file():
    mark = rf"mark\.({'|'.join(MARKS)})\b"
    texts = {path: path.read_text() for path in (ROOT / "tests").rglob("*.py")}
    marked = {path: text for path, text in texts.items() if re.search(mark, text)}

    helpers = [path for path in marked if not re.match(r"test_|.*_checks\.py", path.name)]
    named = [
        path
        for path, text in marked.items()
        if re.search(rf"(?m)^(?!pytestmark)\w+ = .*{mark}", text)
    ]

    assert len(marked) > 100
    assert (helpers, named) == ([], [])
