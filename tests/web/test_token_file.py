"""The token file is read as people write it, and no comment silently becomes a token."""

from __future__ import annotations

import os

import pytest

from fusee import ConfigError
from fusee.web.identity import ALL_ROLES, Role
from fusee.web.token_file import REMINDER_S, SETTLE_S, TokenFile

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
    "line",
    [
        "my #1 secret phrase",
        "short  # for the nightly job",
        "; tokens of the operators",
        f'"{TOKEN}"',
        f"{TOKEN} // job",
    ],
)
def test_a_token_with_spaces_or_quotes_is_valid_and_reported(tmp_path, caplog, line):
    assert tokens_of(tmp_path, f"\n{line}") == {line}
    assert "line 2: the spaces or quotes" in caplog.text
    assert line not in caplog.text


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (f"{TOKEN}\n  // tokens of the operators", "line 2: a line cannot begin with //"),
        (f"//{TOKEN}", "line 1: a line cannot begin with //"),
        ("short # job", "line 1: a token needs at least 16"),
        ("# only a comment, which is long", "has no token"),
    ],
)
def test_a_line_that_is_no_token_is_refused(tmp_path, text, message):
    with pytest.raises(ConfigError, match=message):
        tokens_of(tmp_path, text)


@pytest.mark.parametrize(
    "line", [f"{TOKEN}name=", f"//{TOKEN}A=", f"//{TOKEN}AB # the nightly job", f"[{TOKEN}]"]
)
def test_a_line_of_an_earlier_release_keeps_every_role(tmp_path, caplog, line):
    (tmp_path / "tokens").write_text(line)

    file = TokenFile(tmp_path / "tokens")

    assert file.find(line.encode()).roles == ALL_ROLES
    assert file.find(TOKEN.encode()) is None
    assert "[named]" not in caplog.text


@pytest.mark.parametrize(
    "line",
    [
        f"name={TOKEN}",
        f"{TOKEN} roles=read",
        "my name = a long phrase",
        f"name=anna roles=read token={TOKEN}",
    ],
)
def test_a_plain_line_that_looks_like_a_named_token_is_refused(tmp_path, line):
    with pytest.raises(ConfigError, match=r"line 1: .* move it below a line \[named\]"):
        tokens_of(tmp_path, line)


@pytest.mark.parametrize(
    ("line", "name", "roles"),
    [
        (f"name=anna roles=read,operate token={TOKEN}", "anna", {Role.READ, Role.OPERATE}),
        (
            f'Name = "Anna B" role = Read, call\ttoken = {TOKEN} # x',
            "Anna B",
            {Role.READ, Role.CALL},
        ),
        (f"name=anna token={TOKEN}", "anna", None),
    ],
)
def test_a_line_may_give_a_name_and_roles(tmp_path, line, name, roles):
    (tmp_path / "tokens").write_text(f"[Named]  # people\n{line}")

    assert TokenFile(tmp_path / "tokens").tokens == [(TOKEN.encode(), name, roles)]


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (f"{TOKEN} name=anna roles=read", "in this order"),
        (f"roles=read token={TOKEN}", "in this order"),
        (f"token={TOKEN} name=anna", "in this order"),
        (f"name=anna rols=read token={TOKEN}", "in this order"),
        (f"name=anna roles=admin token={TOKEN}", "unknown role; the roles are read, call"),
        (f"nmae=anna token={TOKEN}", "in this order"),
        (TOKEN, "in this order"),
        (f"name=anna roles=read token={TOKEN}", "line 3: an earlier line has the same"),
    ],
)
def test_a_mistake_in_a_named_line_is_refused_without_quoting_it(tmp_path, text, message):
    with pytest.raises(ConfigError, match=message) as raised:
        tokens_of(tmp_path, f"{TOKEN}\n[named]\n{text}")

    assert TOKEN not in str(raised.value)


DAMAGED = ["\0" * 32, f"{TOKEN}\x1b[A", f"{TOKEN}x\x7f", f"{TOKEN}x\x1c{TOKEN}y", f"\x9b{TOKEN}"]


@pytest.mark.parametrize("line", DAMAGED)
def test_a_line_with_control_characters_is_no_token(tmp_path, caplog, line):
    assert tokens_of(tmp_path, f"{TOKEN}\n{line}\n") == {TOKEN}
    assert "line 2: a line with control characters is no token" in caplog.text
    with pytest.raises(ConfigError, match="line 1: a line with control characters"):
        tokens_of(tmp_path, line)


def test_a_damaged_header_gives_no_named_token_every_role(tmp_path):
    (tmp_path / "tokens").write_text(f"[na\0\0\0\0\nname=anna roles=read token={TOKEN}")

    assert TokenFile(tmp_path / "tokens").tokens == [(TOKEN.encode(), "anna", {Role.READ})]


def test_a_file_that_a_crash_has_filled_with_zeros_changes_nothing(tmp_path):
    followed = Followed(tmp_path / "tokens", TOKEN)

    followed.write("\0" * len(TOKEN))
    followed.now_s += 2 * SETTLE_S

    assert followed.file.find(bytes(len(TOKEN))) is None
    assert followed.file.find(TOKEN.encode()) is not None


ANNA = f"[named]\nname=anna-with-a-long-name roles=read token={TOKEN}a\n"
BEN = f"[named]\nname=ben roles=call token={TOKEN}b\n"


class Followed:
    """A token file whose clock and time of modification the test sets."""

    def __init__(self, path, text):
        self.path, self.now_s = path, 1_000_000.0
        self.write(text)
        self.file = TokenFile(path, lambda: self.now_s)

    def write(self, text):
        self.path.write_bytes(text.encode("latin-1"))
        os.utime(self.path, (self.now_s, self.now_s))

    def valid(self, after_s=SETTLE_S):
        self.now_s += after_s
        return "".join(one for one in "ab" if self.file.find(f"{TOKEN}{one}".encode()))


def test_the_first_request_after_a_change_sees_it(tmp_path, caplog):
    followed = Followed(tmp_path / "tokens", ANNA)

    followed.write(BEN)
    assert followed.valid() == "b"
    assert "no longer valid: anna" in caplog.text
    followed.write(BEN.replace("name=", "# name="))
    assert followed.valid() == ""
    assert TOKEN not in caplog.text


def test_a_file_that_is_being_written_does_not_apply_yet(tmp_path, caplog):
    followed = Followed(tmp_path / "tokens", ANNA + BEN)
    followed.now_s += 100

    followed.write(ANNA)
    assert followed.valid(after_s=0) == "ab"
    followed.write(ANNA + BEN)
    assert followed.valid() == "ab"
    assert not caplog.records


def test_a_line_that_is_cut_short_never_has_more_roles(tmp_path):
    followed = Followed(tmp_path / "tokens", BEN)

    for size in range(len(ANNA)):
        followed.write(BEN + ANNA[:size])

        assert "b" in followed.valid()
        assert all(token.roles in ({Role.READ}, {Role.CALL}) for token in followed.file.tokens)


@pytest.mark.parametrize("text", [None, "", "\n", "short", "\xe4\xff" * 20], ids=repr)
def test_a_broken_file_keeps_the_tokens_and_is_reported_until_it_is_mended(tmp_path, caplog, text):
    followed = Followed(tmp_path / "tokens", ANNA)

    followed.path.unlink() if text is None else followed.write(text)

    assert [followed.valid(), followed.valid(), followed.valid(REMINDER_S)] == ["a"] * 3
    assert caplog.text.count("The earlier tokens stay valid") == 2
    followed.write(ANNA)
    assert [followed.valid(), followed.valid(REMINDER_S)] == ["a"] * 2
    assert len(caplog.records) == 2


def test_a_mistake_in_one_line_does_not_keep_a_removed_token_valid(tmp_path, caplog):
    followed = Followed(tmp_path / "tokens", ANNA + BEN)

    followed.write(BEN + "name=carl roles=reed token=" + "c" * 20)

    assert followed.valid() == "b"
    assert "line 3: unknown role" in caplog.text


def test_a_typo_in_the_header_gives_no_line_every_role(tmp_path, caplog):
    followed = Followed(tmp_path / "tokens", ANNA)

    followed.write(BEN.replace("[named]", "[names]"))

    assert followed.valid() == "b"
    assert [token.roles for token in followed.file.tokens] == [{Role.CALL}]
    assert "line 1: the only header is [named]" in caplog.text
