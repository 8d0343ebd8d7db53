"""Workflows whose plain steps use the ORM. The program prints the result of the one named."""

import json
import os
import sys

import django

import fusee


def session():
    from django.db import connection

    with connection.cursor() as cursor:
        cursor.execute("SELECT pg_backend_pid()")
        return cursor.fetchone()[0]


async def session_of_async_orm():
    from asgiref.sync import sync_to_async

    return await sync_to_async(session)()


@fusee.step(process=True)
def session_in_process():
    return session()


def drop_sessions():
    import psycopg
    from django.db import connection

    with psycopg.connect(**connection.get_connection_params()) as own:
        own.execute(
            "SELECT pg_terminate_backend(pid, 30000) FROM pg_stat_activity"
            " WHERE datname = current_database() AND pid != pg_backend_pid()"
        )


def disconnect():
    from django.db import connection

    connection.close()


@fusee.workflow
async def dropped(ctx: fusee.Context) -> object:
    await ctx.step(session)
    await ctx.step(disconnect)  # The next step connects again, which must begin no transaction.
    steps = session, session_of_async_orm, session_in_process
    before = [[await ctx.step(step), await ctx.step(step)] for step in steps]
    await ctx.step(drop_sessions)
    return [[*pids, await ctx.step(step)] for pids, step in zip(before, steps, strict=True)]


@fusee.step(process=True)
def count_posts():
    from blog.models import Post

    return Post.objects.count()


@fusee.step(process=True)
def is_set_up():
    from django.apps import apps

    return apps.ready


@fusee.workflow
async def counts(ctx: fusee.Context) -> object:
    return await ctx.step(count_posts)


@fusee.workflow
async def asks(ctx: fusee.Context) -> object:
    return await ctx.step(is_set_up)


def break_settings():
    os.environ["BLOG_IS_BROKEN"] = "1"


def mend_settings():
    del os.environ["BLOG_IS_BROKEN"]


@fusee.workflow
async def broken(ctx: fusee.Context) -> object:
    await ctx.step(break_settings)
    seen = [await ctx.step(is_set_up)]
    await ctx.step(mend_settings)
    return [*seen, await ctx.options(retry=fusee.Retry(2, initial=0)).step(count_posts)]


def main(name, how=""):
    from django.conf import settings
    from django.db import connection

    if how == "configured":
        settings.configure(INSTALLED_APPS=["fusee.integrations.django"])
    django.setup()
    if how == "test":
        from blog.models import Post

        connection.creation.create_test_db(verbosity=0)
        Post.objects.create(title="only in the test's database")
    flow = globals()[name]
    with fusee.Engine.open(":memory:", workflows=[flow], sync_threads=1) as engine:
        print(json.dumps(engine.sync.run(flow, "r")))


if __name__ == "__main__":
    main(*sys.argv[1:])
