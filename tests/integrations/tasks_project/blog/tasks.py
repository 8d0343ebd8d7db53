import os
import sys
import time
from pathlib import Path

import django

import fusee
from blog.models import Post

if django.VERSION >= (6, 0):
    from django.tasks import signals, task
else:
    from django_tasks import signals, task


def note(line):
    with open("notes", "a") as file:
        file.write(f"{line}\n")


def note_signal(task_result, **_):
    note(f"{task_result.id} {task_result.status}")


for signal in (signals.task_enqueued, signals.task_started, signals.task_finished):
    signal.connect(note_signal)


@task
def echo(*args, **kwargs):
    return [args, kwargs]


@task
def clock():
    return time.time()


@task
async def count_posts():
    return await Post.objects.acount()


@task(takes_context=True)
def own_context(context):
    return [context.attempt, context.task_result.id, context.task_result.task.priority]


@task
def follow_up():
    return echo.enqueue("later").id


class Rejected(Exception):
    pass


@task
def fail(how):
    if how == "exit":
        sys.exit(3)
    if how == "value":
        return {1, 2}
    raise Rejected("no room")


@task
def publish(title):
    """Wait for the file `go`, and then publish a post that the view has written."""
    Path(f"{title}.{os.getpid()}.began").touch()
    while not Path("go").exists():
        fusee.current_step().raise_if_cancelled()
        time.sleep(0.02)
    return Post.objects.filter(title=title).update(title=f"published {title}")


def plain():
    note("plain was called")


if os.environ.get("BLOG_BUILD") != "old":

    @task
    def added():
        return "new"

else:
    added = plain
