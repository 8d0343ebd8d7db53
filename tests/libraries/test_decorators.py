"""Steps behind the decorators of real libraries."""

from __future__ import annotations

import subprocess
import sys
from dataclasses import dataclass
from typing import Any

import pydantic
import pytest
import sqlalchemy
import tenacity
from asgiref.sync import async_to_sync, sync_to_async
from flask import Flask, current_app
from sqlalchemy.orm import Session

import fusee
from fusee import Context, Engine, workflow
from tests.support.children import environment


@dataclass
class Parcel:
    grams: int


def run_step(fn: Any, *args: Any, **kwargs: Any) -> Any:
    @workflow
    async def flow(ctx: Context) -> Any:
        return await ctx.step(fn, *args, **kwargs)

    with Engine.open(":memory:", workflows=[flow]) as engine:
        return engine.sync.run(flow, "f")


def weigh(parcel: Parcel, times: int = 1) -> int:
    return parcel.grams * times


async def weigh_later(parcel: Parcel, times: int = 1) -> int:
    return parcel.grams * times


@pytest.mark.parametrize(
    "fn",
    [
        tenacity.retry(weigh),
        tenacity.retry(weigh_later),
        sync_to_async(weigh, thread_sensitive=False),
        pydantic.validate_call(weigh),
        pydantic.validate_call(weigh_later),
    ],
)
def test_a_decorated_step_keeps_its_types(fn: Any) -> None:
    assert run_step(fn, Parcel(3), times=2) == 6
    with pytest.raises(fusee.WorkflowFailed, match="EncodeError: argument 'times'"):
        run_step(fn, Parcel(3), times="2")


def test_a_wrapper_that_hides_its_function_takes_values_that_need_no_annotation() -> None:
    async def total(amounts: list[int], times: int) -> int:
        return sum(amounts) * times

    assert run_step(async_to_sync(total), [1, 2], times=2) == 6


def test_tenacity_retries_within_one_attempt_and_options_pass_through_it() -> None:
    attempts = []

    @tenacity.retry(stop=tenacity.stop_after_attempt(2), reraise=True)
    @fusee.step(retry=fusee.Retry(2, initial="1ms"))
    def flaky() -> int:
        attempts.append(fusee.current_step().attempt)
        if len(attempts) < 3:
            raise ConnectionError
        return len(attempts)

    assert run_step(flaky) == 3
    assert attempts == [1, 1, 2]


def test_a_session_may_be_a_default_that_is_never_passed() -> None:
    database = sqlalchemy.create_engine("sqlite://", poolclass=sqlalchemy.NullPool)

    def select(n: int, session: Session = Session(database)) -> int:  # noqa: B008
        with session:
            return session.scalar(sqlalchemy.select(sqlalchemy.literal(n)))

    assert run_step(select, 7) == 7


def test_a_step_may_enter_a_flask_application_context() -> None:
    app = Flask("depot")

    def name() -> str:
        with app.app_context():
            return current_app.name

    assert run_step(name) == "depot"


DJANGO = """
import django, fusee
from django.conf import settings
from django.db import connection, transaction
from django.utils import translation
from django.utils.decorators import method_decorator
from django.views.decorators.debug import sensitive_variables

settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "db"}})
django.setup()

@fusee.step(name="atomic")
@transaction.atomic
def in_transaction(n: int) -> bool:
    return connection.in_atomic_block

@translation.override("de")
@sensitive_variables("secret")
def language(secret: str) -> str:
    return translation.get_language()

class Service:
    @method_decorator(transaction.atomic)
    def save(self, n: int, *, by: int) -> int:
        return n * by * connection.in_atomic_block

@fusee.workflow
async def flow(ctx) -> list:
    return [
        await ctx.step(in_transaction, n=1),
        await ctx.step(language, "x"),
        await ctx.step(Service().save, 2, by=3),
    ]

with fusee.Engine.open(":memory:", workflows=[flow]) as engine:
    print(engine.sync.run(flow, "f"), [op.name for op in engine.sync.get(flow, "f").journal()])
"""


@pytest.mark.real
def test_djangos_decorators_apply_to_steps(tmp_path) -> None:
    """Django's settings belong to a process, so this test starts one."""
    output = subprocess.check_output(
        [sys.executable, "-c", DJANGO], cwd=tmp_path, env=environment(), text=True
    )

    assert output == "[True, 'de', 6] ['atomic', 'language', 'Service.save']\n"
