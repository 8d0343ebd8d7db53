"""The signup workflow, whose steps use the ORM, and the engine that runs it."""

import functools
from collections.abc import Callable
from typing import ParamSpec, TypeVar

from django.contrib.auth.models import User
from django.db import OperationalError, close_old_connections, transaction

import fusee
from fusee import Context, Engine, Retry, Signal, workflow

P = ParamSpec("P")
R = TypeVar("R")

confirmed = Signal[None]("confirmed")


def database_step(function: Callable[P, R]) -> Callable[P, R]:
    """Run a step in a transaction, and treat its thread's connection as Django treats a view's."""

    @fusee.step(retry=Retry(None, max="1m", on=(OperationalError,)))
    @functools.wraps(function)
    def wrapper(*args: P.args, **kwargs: P.kwargs) -> R:
        close_old_connections()
        try:
            with transaction.atomic():
                return function(*args, **kwargs)
        finally:
            close_old_connections()

    return wrapper


@database_step
def create_account(username: str) -> int:
    """Return the key of the account, not the row. A step can run twice, hence `get_or_create`."""
    user, _ = User.objects.get_or_create(username=username, defaults={"is_active": False})
    return int(user.pk)


@database_step
def activate_account(user_id: int) -> None:
    User.objects.filter(pk=user_id).update(is_active=True)


@database_step
def delete_account(user_id: int) -> None:
    User.objects.filter(pk=user_id, is_active=False).delete()


@workflow
async def signup(ctx: Context, username: str) -> bool:
    user_id = await ctx.step(create_account, username)
    try:
        await ctx.wait_for(confirmed, timeout="3d")
    except TimeoutError:
        await ctx.step(delete_account, user_id)
        return False
    await ctx.step(activate_account, user_id)
    return True


# wsgi.py opens it. Management commands import this module too, and must leave the directory alone.
engine = Engine.open(workflows=[signup])
