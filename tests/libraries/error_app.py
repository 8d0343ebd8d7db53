"""A workflow that handles the errors of botocore and Django, as a program of its own.

`start DIRECTORY ADDRESS` runs the steps, and `finish DIRECTORY ADDRESS` replays them. Both print
what the workflow saw. The replay needs a fresh process, where no error class has been made yet.
"""

from __future__ import annotations

import asyncio
import json
import os
import sys
from typing import Any

import botocore.session
import django
from botocore.config import Config
from botocore.exceptions import ClientError
from django import forms
from django.conf import settings
from django.core.exceptions import ValidationError
from django.db import connection, models

from fusee import Context, Engine, Op, Query, Signal, workflow
from tests.libraries.error_server import SECRET
from tests.support.waiting import until

phase, directory, address = sys.argv[1:]
os.environ.update(
    AWS_EC2_METADATA_DISABLED="true",
    AWS_CONFIG_FILE=os.devnull,
    AWS_SHARED_CREDENTIALS_FILE=os.devnull,
)
settings.configure(
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}}
)
django.setup()


def make_client():
    return botocore.session.Session().create_client(
        "s3",
        endpoint_url=f"http://{address}",
        region_name="us-east-1",
        aws_access_key_id="dummy",
        aws_secret_access_key="dummy",
        aws_session_token=SECRET,
        config=Config(proxies={}, s3={"addressing_style": "path"}),
    )


s3 = make_client()


class Customer(models.Model):
    name = models.CharField(max_length=3)

    class Meta:
        app_label = "shop"


class Order(models.Model):
    customer = models.ForeignKey(Customer, models.CASCADE)

    class Meta:
        app_label = "shop"


class Signup(forms.Form):
    password = forms.CharField()
    age = forms.IntegerField()


steps_run = []


def fail(kind: str) -> None:
    steps_run.append(kind)
    if kind == "get":
        with connection.schema_editor() as editor:
            editor.create_model(Customer)
        Customer.objects.get(name="ann")
    elif kind == "related":
        _ = Order().customer
    elif kind == "model":
        Customer(name="anna").clean_fields()
    elif kind == "form":
        raise ValidationError(Signup({"age": "x"}).errors.as_data())
    else:
        make_client().get_object(Bucket="bucket", Key=kind)  # a session with its own classes


async def handle(failure: Op[None], kind: str) -> Any:
    try:
        await failure
    except s3.exceptions.NoSuchKey as error:
        response = error.response
        status = response["ResponseMetadata"]["HTTPStatusCode"]
        return [type(error).__name__, response["Error"]["Key"], status]
    except ClientError as error:
        return ["another class", error.response["Error"]["Code"]]
    except Order.DoesNotExist:
        return "the wrong model"
    except Order.customer.RelatedObjectDoesNotExist as error:
        return str(error)
    except Customer.DoesNotExist as error:
        return str(error) if kind == "get" else "only the base class"
    except ValidationError as error:
        if kind == "model":
            return error.message_dict
        return [[one.code, *one.messages] for [one] in error.error_dict.values()]


KINDS = ("NoSuchKey", "NoSuchBucket", "ExpiredToken", "get", "related", "model", "form")
proceed: Signal[None] = Signal[None]("proceed")
report: Query[None, dict[str, Any]] = Query[None, dict[str, Any]]("report")


@workflow
async def handles(ctx: Context) -> dict[str, Any]:
    seen: dict[str, Any] = {}
    ctx.on_query(report)(lambda: seen)
    # All errors are rebuilt before the first `except` clause asks for a class.
    failures = [ctx.step(fail, kind) for kind in KINDS]
    await asyncio.wait(failures)
    for kind, failure in zip(KINDS, failures, strict=True):
        seen[kind] = await handle(failure, kind)
    await ctx.wait_for(proceed)
    return seen


async def main() -> None:
    async with Engine.open(f"{directory}/data", workflows=[handles]) as engine:
        if phase == "start":
            run = await engine.start(handles, "run")
            seen = await until(
                lambda: run.query(report), lambda seen: len(seen) >= len(KINDS), every_s=0.01
            )
        else:
            run = engine.get(handles, "run")
            await run.signal(proceed)
            seen = await run.result(timeout="120s")
    sys.stdout.write(json.dumps({**seen, "steps run": len(steps_run)}))


asyncio.run(main())
