"""The signup workflow, whose steps use the ORM, and the engine that runs it."""

from django.contrib.auth.models import User

from fusee import Context, Engine, Signal, workflow
from fusee.integrations.django import Database

confirmed = Signal[None]("confirmed")
db = Database()


@db.step
def create_account(username: str) -> int:
    """Return the key of the account, not the row. An earlier signup may have left one."""
    user, _ = User.objects.get_or_create(username=username, defaults={"is_active": False})
    return int(user.pk)


@db.step
def activate_account(user_id: int) -> None:
    User.objects.filter(pk=user_id).update(is_active=True)


@db.step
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
