"""The token file is read as people write it, and no comment silently becomes a token."""

from __future__ import annotations

import pytest

from fusee import ConfigError
from fusee.web.token_file import TokenFile

TOKEN = "0123456789abcdef0123"


def tokens_of(tmp_path, text, encoding="utf-8"):
    (tmp_path / "tokens").write_bytes(text.encode(encoding))
    return {token.secret.decode() for token in TokenFile(tmp_path / "tokens").tokens}


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("gap", ["  # ", "\t#", " #"])
def test_a_comment_may_follow_a_token(tmp_path, caplog, encoding, gap):
    line = f"{TOKEN}{gap}the nightly job"

    assert tokens_of(tmp_path, f"# all tokens of the shop\r\n{line}\r\n", encoding) == {TOKEN, line}
    assert not caplog.records


def test_a_comment_of_a_joined_file_is_no_token(tmp_path):
    assert tokens_of(tmp_path, f"{TOKEN}\n\ufeff# tokens of the operators\n") == {TOKEN}


@pytest.mark.parametrize("token", [f"ab#{TOKEN}", f"{TOKEN}#x", f"{TOKEN}//x", f"/{TOKEN}"])
def test_a_comment_sign_inside_a_token_belongs_to_it(tmp_path, token):
    assert tokens_of(tmp_path, token) == {token}


@pytest.mark.parametrize(
    "line", ["my #1 secret phrase", "; tokens of the operators", f'"{TOKEN}"', f"{TOKEN} // job"]
)
def test_a_token_with_spaces_or_quotes_is_valid_and_reported(tmp_path, caplog, line):
    assert tokens_of(tmp_path, f"\n{line}") == {line}
    assert "line 2: the spaces or quotes" in caplog.text
    assert line not in caplog.text


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (f"{TOKEN}\n  // tokens of the operators", "line 2: a line cannot begin with //"),
        ("short  # for the nightly job", "line 1: a token needs at least 16"),
        ("# only a comment, which is long", "has no token"),
    ],
)
def test_a_line_that_is_no_token_is_refused(tmp_path, text, message):
    with pytest.raises(ConfigError, match=message):
        tokens_of(tmp_path, text)
