"""The errors of real libraries can be handled live, on replay, from a query and as a result."""

from __future__ import annotations

import base64
import gc
import json
import socket
import sqlite3
import subprocess
import sys
import urllib.error
import urllib.request
from types import SimpleNamespace
from typing import Literal

import httpx
import pydantic
import pytest
import requests
import sqlalchemy
import tenacity
import urllib3
from botocore.errorfactory import ClientExceptionsFactory
from pydantic_core import PydanticCustomError

from fusee.values.failure.encode import encode_failure
from tests.libraries.error_server import COOKIE, SECRET, serving
from tests.support.children import environment
from tests.support.failures import raised_by, round_trip, views_of

PASSWORD = "pa55w0rd"
CARD = "4242-4242"
HEADERS = {"X-Api-Key": SECRET, "Cookie": f"sid={COOKIE}", "Accept": "text/plain"}


@pytest.fixture(scope="module")
def address():
    with serving() as address:
        yield address


@pytest.fixture
def refusing_address():
    with socket.socket() as bound:  # It holds the port, and does not listen.
        bound.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{bound.getsockname()[1]}"


@pytest.fixture(params=["httpx", "requests"])
def client(request):
    with httpx.Client(trust_env=False) if request.param == "httpx" else requests.Session() as made:
        if request.param == "requests":
            made.trust_env = False
        yield made


def post(client, address, path="/orders"):
    url = f"http://ann:{PASSWORD}@{address}{path}?page=2&key=sh0rt"
    client.post(url, headers=HEADERS, json={"card": CARD}).raise_for_status()


def assert_no_credentials(error):
    data = encode_failure(error).decode()
    back = round_trip(error)
    bodies = repr(getattr(getattr(back, "response", None), "content", None))
    basic = base64.b64encode(f"ann:{PASSWORD}".encode()).decode()
    for secret in (SECRET, COOKIE, PASSWORD, basic, "sh0rt", CARD):
        assert secret not in data + bodies


# ---------------------------------------------------------------- HTTP clients


def test_the_response_of_an_http_error_can_be_read(client, address):
    for error in views_of(lambda: post(client, address)):
        response = error.response
        assert type(error) in (httpx.HTTPStatusError, requests.HTTPError)
        assert (response.status_code, response.headers["retry-after"]) == (404, "7")
        assert response.json() == json.loads(response.text) == {"why": "zu spät", "sent": "***"}
        assert response.url == f"http://***@{address}/orders?page=2&key=***"
        assert (error.request.method, error.request.headers["ACCEPT"]) == ("POST", "text/plain")
        assert "Authorization" not in error.request.headers
        assert "404" in repr(response)
        assert "404" in str(error)


def test_each_client_keeps_its_own_attributes(client, address):
    response = round_trip(raised_by(lambda: post(client, address))).response

    if isinstance(client, httpx.Client):
        url = response.request.url
        assert (bool(response), response.is_client_error) == (True, True)
        assert (url.path, url.params, url.query) == ("/orders", {"page": "2"}, b"page=2&key=***")
    else:
        assert (bool(response), response.ok, response.reason) == (False, False, "Not Found")


def test_a_body_that_is_not_json_raises_what_the_client_raises(client, address):
    error = raised_by(lambda: post(client, address, "/html"))

    with pytest.raises(type(raised_by(error.response.json))):
        round_trip(error).response.json()


def test_no_credential_of_a_request_is_recorded(client, address, refusing_address):
    assert_no_credentials(raised_by(lambda: post(client, address)))
    assert_no_credentials(raised_by(lambda: post(client, refusing_address)))


def test_a_refused_connection_keeps_its_request_and_its_reason(client, refusing_address):
    for error in views_of(lambda: post(client, refusing_address)):
        assert type(error) in (httpx.ConnectError, requests.ConnectionError)
        assert error.request.method == "POST"
        if isinstance(error, requests.ConnectionError):
            assert isinstance(error.args[0].reason, urllib3.exceptions.NewConnectionError)


def test_recording_does_not_download_a_streamed_body(address):
    with requests.Session() as session:
        session.trust_env = False
        with session.get(f"http://{address}/", stream=True) as response:
            back = round_trip(raised_by(response.raise_for_status))

            assert response.raw.tell() == 0
    assert back.response.status_code == 404
    assert not hasattr(back.response, "text")


def test_the_error_of_urllib_has_its_code_and_headers(address):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    request = urllib.request.Request(f"http://{address}/?key=sh0rt", headers=HEADERS)

    with raised_by(lambda: opener.open(request)) as error:
        back = round_trip(error)
        assert_no_credentials(error)

    assert isinstance(back, urllib.error.HTTPError)
    assert (back.code, back.reason, back.headers.get("retry-after")) == (404, "Not Found", "7")


# ---------------------------------------------------------------- pydantic


class Answer(pydantic.BaseModel):
    count: int = pydantic.Field(gt=3)
    items: list[int]
    kind: Literal["a"]
    name: str
    code: str
    missing: int

    @pydantic.field_validator("name")
    @classmethod
    def refuse_name(cls, value):
        raise ValueError("no {such} name")

    @pydantic.field_validator("code")
    @classmethod
    def refuse_code(cls, value):
        raise PydanticCustomError("unknown_code", "{code} is unknown", {"code": value})


WRONG = {"count": 1, "items": {}, "kind": "b", "name": "x", "code": "y"}


@pytest.mark.parametrize(
    "validate",
    [lambda: Answer.model_validate(WRONG), lambda: Answer.model_validate_json(json.dumps(WRONG))],
    ids=["python", "json"],
)
def test_a_validation_error_has_its_class_errors_and_message(validate):
    original = raised_by(validate)

    for error in views_of(validate):
        assert type(error) is pydantic.ValidationError
        assert repr(error.errors()) == repr(original.errors())
        assert (str(error), error.title, error.error_count()) == (str(original), "Answer", 6)
        assert error.json() == original.json()


def test_a_malformed_header_is_not_quoted(address):
    headers = {"Authorization": f"Token {SECRET}\n"}

    for library in (requests, httpx):
        error = raised_by(lambda: library.get(f"http://{address}/", headers=headers))  # noqa: B023

        assert SECRET in str(error)
        assert SECRET.encode() not in encode_failure(error)


def test_a_validation_error_keeps_its_errors_without_hidden_large_or_secret_input():
    class Private(Answer, hide_input_in_errors=True):
        pass

    errors = [
        raised_by(lambda: Private.model_validate({"count": SECRET})),
        raised_by(lambda: Answer.model_validate({"api_key": SECRET})),
        raised_by(lambda: Answer.model_validate({"rows": list(range(100_000))})),
    ]

    for error in errors:
        assert SECRET.encode() not in encode_failure(error)
        kept = round_trip(error).errors(include_input=False)
        assert kept == error.errors(include_input=False)


# ---------------------------------------------------------------- SQLAlchemy and tenacity


def insert_twice(**options):
    engine = sqlalchemy.create_engine("sqlite://", **options)
    try:
        with engine.begin() as connection:
            connection.execute(sqlalchemy.text("create table users (mail text primary key)"))
            insert = sqlalchemy.text("insert into users values (:mail)")
            connection.execute(insert, [{"mail": SECRET}] * 2)
    finally:
        engine.dispose()


def test_an_integrity_error_has_its_statement_and_the_error_of_the_driver():
    original = raised_by(insert_twice)

    for error in views_of(insert_twice):
        assert type(error) is sqlalchemy.exc.IntegrityError
        assert (str(error), error.params) == (str(original), original.params)
        assert error.orig is error.__cause__
        assert error.orig.sqlite_errorcode == sqlite3.SQLITE_CONSTRAINT_PRIMARYKEY


def test_what_sqlalchemy_hides_is_not_recorded():
    error = raised_by(lambda: insert_twice(hide_parameters=True))
    error.url = sqlalchemy.make_url(f"postgresql://ann:{SECRET}@db/shop")

    assert SECRET.encode() not in encode_failure(error)
    assert (str(round_trip(error)), round_trip(error).url.host) == (str(error), "db")


def test_a_retry_error_gives_the_error_of_its_last_attempt(client, address):
    retrying = tenacity.Retrying(stop=tenacity.stop_after_attempt(2))

    for error in views_of(lambda: retrying(post, client, address)):
        attempt = error.last_attempt
        assert type(error) is tenacity.RetryError
        assert (attempt.attempt_number, attempt.failed) == (2, True)
        assert attempt.exception().response.status_code == 404
        assert raised_by(error.reraise) is attempt.exception() is error.__cause__


def test_a_retry_error_gives_the_result_of_its_last_attempt():
    retrying = tenacity.Retrying(
        stop=tenacity.stop_after_attempt(1), retry=tenacity.retry_if_result(bool)
    )

    attempt = round_trip(raised_by(lambda: retrying(lambda: {"state": "busy"}))).last_attempt

    assert (attempt.failed, attempt.result()) == (False, {"state": "busy"})


def test_except_star_sorts_the_errors_of_several_libraries(client, address):
    def fail():
        steps = (lambda: post(client, address), lambda: Answer.model_validate(WRONG), insert_twice)
        first, *others = map(raised_by, steps)
        raise ExceptionGroup("all", [first, ExceptionGroup("nested", others)])

    for error in views_of(fail):
        seen = []
        try:
            raise error
        except* (httpx.HTTPStatusError, requests.HTTPError) as part:
            seen.append(part.exceptions[0].response.status_code)
        except* pydantic.ValidationError as part:
            seen.append(part.exceptions[0].exceptions[0].error_count())
        except* sqlalchemy.exc.IntegrityError:
            seen.append("duplicate")
        assert seen == [404, 6, "duplicate"]


# ---------------------------------------------------------------- botocore and Django


@pytest.mark.slow
def test_a_living_botocore_client_still_matches_after_many_short_sessions():
    service = SimpleNamespace(
        service_name="shop", metadata={}, error_shapes=[SimpleNamespace(name="Gone", error_code="")]
    )

    def new_session():
        return ClientExceptionsFactory().create_client_exceptions(service)

    error = round_trip(new_session().Gone({}, "Get"))
    for number in range(600):
        exceptions = new_session()
        if number == 200:
            living = exceptions
        if number % 50 == 0:
            gc.collect()

    assert isinstance(error, living.Gone)
    assert len(type(error).__bases__) < 300


@pytest.mark.real
@pytest.mark.slow
def test_classes_of_botocore_and_django_match_live_and_in_a_fresh_process(address, tmp_path):
    def run(phase):
        command = [sys.executable, "-m", "tests.libraries.error_app", phase, tmp_path, address]
        return json.loads(subprocess.check_output(command, env=environment(), timeout=300))

    live, replayed = run("start"), run("finish")

    assert replayed == {**live, "steps run": 0}
    assert live == {
        "steps run": 7,
        "NoSuchKey": ["NoSuchKey", "a", 404],
        "NoSuchBucket": ["another class", "NoSuchBucket"],
        "ExpiredToken": ["another class", "ExpiredToken"],
        "get": "Customer matching query does not exist.",
        "related": "Order has no customer.",
        "model": {"name": ["Ensure this value has at most 3 characters (it has 4)."]},
        "form": [["required", "This field is required."], ["invalid", "Enter a whole number."]],
    }
    for path in tmp_path.rglob("*"):
        stored = path.read_bytes() if path.is_file() else b""
        assert SECRET.encode() not in stored
        assert COOKIE.encode() not in stored
