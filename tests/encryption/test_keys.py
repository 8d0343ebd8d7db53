"""Where keys come from, and the commands that manage them."""

from __future__ import annotations

import base64
import json
import stat

import pytest

from fusee import ConfigError, Engine
from fusee.io.encryption.key_ids import id_of_key
from fusee.io.encryption.keys import format_key, load_keys, read_key_file
from tests.encryption.canaries import KEY, OTHER_KEY

TEXT = format_key(KEY)
SLASHES = b"\xff" * 32


@pytest.mark.parametrize(
    "source",
    [KEY, TEXT, TEXT.encode(), f" {TEXT}\n", TEXT[:-1], f'"{TEXT}"', KEY.hex(), [KEY, TEXT]],
)
def test_a_key_is_accepted_as_people_paste_it(source):
    assert load_keys(source) == load_keys(lambda: source) == [KEY]


@pytest.mark.parametrize("encode", [base64.b64encode, base64.urlsafe_b64encode])
def test_both_alphabets_of_base64_are_accepted(encode):
    assert load_keys(encode(SLASHES).decode()) == [SLASHES]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_file_has_keys_comments_and_empty_lines(tmp_path, encoding):
    path = tmp_path / "keys"
    path.write_bytes(f"# ours\r\n\r\n{OTHER_KEY.hex()} # new\r\n{TEXT}".encode(encoding))

    assert load_keys(path) == load_keys(str(path)) == [OTHER_KEY, KEY]


@pytest.mark.parametrize(
    "source", [TEXT[:-3], "hunter2-passphrase", "", b"", KEY[:16], [], f"{TEXT}\n{TEXT[:-3]}"]
)
def test_a_bad_key_is_refused_at_once_and_is_not_quoted(tmp_path, source):
    with pytest.raises(ConfigError, match="32 random bytes") as raised:
        Engine.open(tmp_path / "data", workflows=[], key=source)

    assert TEXT[:12] not in str(raised.value)
    assert "hunter2" not in str(raised.value)
    assert not (tmp_path / "data").exists()


def test_a_function_that_finds_no_key_does_not_turn_encryption_off():
    with pytest.raises(TypeError, match="not NoneType"):
        Engine.open(":memory:", workflows=[], key=lambda: None)


def test_a_key_in_the_place_of_a_path_is_not_quoted(command):
    result = command("config", "check", FUSEE_ENCRYPTION_KEY_FILE=TEXT)

    assert result.exit_code == 2
    assert result.stderr == "fusee: expected the path of a key file, but got a key\n"


def test_a_key_in_the_configuration_file_is_not_quoted(command, tmp_path):
    (tmp_path / "fusee.toml").write_text(f'encryption_key_file = "{TEXT}"')

    result = command("--config", tmp_path / "fusee.toml", "config", "check")

    assert result.stderr == "fusee: expected the path of a key file, but got a key\n"


def test_keys_are_added_and_activated_and_never_printed(command, tmp_path):
    path = tmp_path / "keys"

    first = command("keys", "add", path)
    assert stat.S_IMODE(path.stat().st_mode) == 0o600
    path.chmod(0o640)
    second = command("keys", "add", path, "-o", "json")
    old, new = read_key_file(path)
    activated = command("keys", "activate", path, id_of_key(new))

    assert json.loads(second.stdout) == [
        {"key_id": id_of_key(old), "state": "active"},
        {"key_id": id_of_key(new), "state": "decrypts"},
    ]
    assert read_key_file(path) == [new, old]
    assert command("keys", "list", path).stdout == activated.stdout
    assert stat.S_IMODE(path.stat().st_mode) == 0o640
    printed = "".join(result.stdout + result.stderr for result in (first, second, activated))
    assert format_key(old) not in printed
    assert format_key(new) not in printed


def test_a_failed_change_leaves_the_file_alone(command, key_file, tmp_path):
    other = tmp_path / "fusee.toml"
    other.write_text("dir = 'data'")

    assert command("keys", "activate", key_file, "00000000").exit_code == 9
    assert command("keys", "add", other).exit_code == 2
    assert command("keys", "add", tmp_path / "missing" / "keys").exit_code == 5
    assert (key_file.read_text(), other.read_text()) == (TEXT, "dir = 'data'")
