"""The manual's stream views in applications of Flask and Django, for real servers to import.

`/do/start` starts the run `a`, `/do/end` ends it, `/do/readers` counts the open readers, and any
other word is written to the run's stream.
"""

from __future__ import annotations

import gc
from contextlib import asynccontextmanager

import flask
from django.conf import settings
from django.core.asgi import get_asgi_application
from django.http import HttpResponse
from django.urls import path
from starlette.applications import Starlette
from starlette.routing import Mount

import fusee
from fusee.embed.streams import StreamReader
from tests.support.apps.talk import recipes

tokens = fusee.Stream[str]("tokens")
say = fusee.Signal[str]("say")


@fusee.workflow
async def chat(ctx: fusee.Context) -> None:
    while (word := await ctx.wait_for(say)) != "end":
        await tokens.write(word)


def do(word):
    if word == "readers":
        gc.collect()
        return str(sum(type(one) is StreamReader for one in gc.get_objects()))
    if word == "start":
        engine.sync.start(chat, "a")
    else:
        engine.sync.get(chat, "a").signal(say, word)
    return ""


FLASK_VIEW, _, DJANGO_VIEW = recipes("python")
engine, app, urlpatterns = fusee.Engine.open(workflows=[chat]), flask.Flask(__name__), []
app.get("/do/<word>")(do)
exec(FLASK_VIEW)


def flask_app():
    engine.sync.open(lock_timeout="4m")
    return app


def django_app():
    settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"], SECRET_KEY="unused", DEBUG=True)
    exec(DJANGO_VIEW.replace('"15s"', '"1s"'), globals())
    urlpatterns.append(path("chats/<chat_id>/events", globals()["chat_events"]))
    urlpatterns.append(path("do/<word>", lambda _, word: HttpResponse(do(word))))

    @asynccontextmanager
    async def lifespan(_):
        async with engine:
            yield

    return Starlette(routes=[Mount("/", get_asgi_application())], lifespan=lifespan)
