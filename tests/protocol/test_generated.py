"""The committed schemas and the SDKs' generated files are those of the present declarations."""

import shutil

import jsonschema_rs
import pytest

from protocol.files import EMITTERS, ROOT, generated_files, stale_paths
from protocol.model import Field, Record, Scalar, Union
from protocol.reader import read_model
from protocol.sources.errors import error_list
from protocol.sources.host import host_schema
from protocol.sources.http_api import api_document

pytestmark = pytest.mark.style  # Another version of msgspec may write the same schema differently.


@pytest.fixture(scope="module")
def files():
    return generated_files()


@pytest.fixture(scope="module")
def model():
    return read_model(host_schema(), api_document(), error_list())


@pytest.mark.manual
def test_no_generated_file_is_stale(files):
    assert stale_paths(files) == [], "run `python -m protocol`, and commit what it writes"


def test_a_changed_a_missing_and_a_left_over_file_are_stale(files, tmp_path):
    for path, text in files.items():
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / path).write_text(text, encoding="utf-8")
    changed, missing, *_ = files
    left_over = f"{next(iter(EMITTERS))}/old.ts"

    (tmp_path / changed).write_text(files[changed].replace("integer", "number", 1))
    (tmp_path / missing).unlink()
    shutil.copy(ROOT / changed, tmp_path / left_over)
    (tmp_path / "go/old_gen.go").touch()
    (tmp_path / "go/handwritten.go").touch()

    assert stale_paths(files, tmp_path) == sorted([changed, missing, left_over, "go/old_gen.go"])


def test_the_schema_of_the_protocol_is_a_json_schema():
    jsonschema_rs.meta.validate(host_schema())


def field_of(definitions, record, name) -> Field:
    (found,) = (one for one in definitions if isinstance(one, Record) and one.name == record)
    return next(one for one in found.fields if one.name == name)


def test_an_optional_field_has_null_only_if_that_differs_from_its_absence(model):
    attempts, within = (field_of(model.options, "Retry", name) for name in ("attempts", "within"))

    assert (attempts.type, attempts.default) == (Union((Scalar.INTEGER, Scalar.NULL)), "3")
    assert (within.type, within.is_optional) == (Scalar.DURATION, True)


def test_a_field_of_a_report_that_has_a_default_is_not_optional(model):
    held = field_of(model.reports, "RunInfo", "held")

    assert (held.type, held.is_optional) == (Union((Scalar.STRING, Scalar.NULL)), False)


def test_the_base_of_each_error_precedes_it(model):
    known = {None}
    for error in model.errors:
        assert error.base in known
        known.add(error.name)
