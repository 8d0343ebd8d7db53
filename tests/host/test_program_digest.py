"""The default build of a hosted program changes with its code, or else is unknown."""

import os
import struct
import zipfile

import pytest

from fusee.host.program_digest import program_build
from fusee.io.host.build_digest import SOURCE_BYTES_MAX

LARGE = bytes(SOURCE_BYTES_MAX)


@pytest.fixture
def build_of(tmp_path):
    def build_of(files, *paths):
        for name, data in files.items():
            path = tmp_path / name
            path.parent.mkdir(parents=True, exist_ok=True)
            if isinstance(data, dict):
                with zipfile.ZipFile(path, "w") as archive:
                    for member, contents in data.items():
                        archive.writestr(zipfile.ZipInfo(member), contents)
            else:
                path.write_bytes(data)
            os.utime(path, (1, 1))
        return program_build([str(tmp_path / name) for name in paths or files])

    return build_of


def executable(*notes):
    """Return a large ELF file with one segment of notes, each with an owner, a type and a value."""
    segment = b"".join(
        struct.pack("<3L4s", 4, len(value), kind, owner) + value for owner, kind, value in notes
    )
    header = struct.pack("<6s26xQ14xHH6x", b"\x7fELF\x02\x01", 64, 56, 1)
    return header + struct.pack("<L4xQ16xQ16x", 4, 120, len(segment)) + segment + LARGE


@pytest.mark.parametrize(("owner", "kind"), [(b"GNU", 3), (b"Go", 4)])
def test_the_build_id_stands_for_a_large_executable(build_of, owner, kind):
    builds = [build_of({"a": executable((owner, kind, mark * 40))}) for mark in (b"1", b"2", b"1")]

    assert builds[0] == builds[2] not in (builds[1], None)


@pytest.mark.parametrize(
    "data",
    [
        LARGE + b"x",
        executable((b"GNU", 1, bytes(16))),
        executable((b"Go", 4, b"redacted"), (b"GNU", 3, bytes(20))),
        b"\x7fELF\x02\x01" + b"\xff" * 100,
        b"",
    ],
    ids=["large", "no ID", "a constant ID", "damaged", "empty"],
)
def test_a_file_without_a_cheap_digest_makes_the_build_unknown(build_of, data):
    assert build_of({"small": b"x", "other": data}) is None


def test_the_index_stands_for_a_large_archive(build_of):
    old, new = ({"A.class": data, "model": LARGE} for data in (b"1", b"2"))

    assert (
        build_of({"a.jar": old}) == build_of({"b.jar": old}) not in (build_of({"a.jar": new}), None)
    )


def test_a_directory_counts_with_its_code_but_not_its_libraries_and_data(build_of):
    build = build_of({"app/main.js": b"1"}, "app")

    assert build_of({"app/node_modules/a/b.js": b"", "app/data/log": b""}, "app") == build
    assert build_of({"app/.next/server/page.js": b""}, "app") not in (build, None)


def test_the_build_is_unknown_without_readable_files(build_of, tmp_path):
    os.mkfifo(tmp_path / "pipe")

    assert [build_of({}, name) for name in ("missing", "pipe", "a\0b", ".")] == [None] * 4
    assert program_build([]) is None
