import functools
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
    Path(f"{title}.{os.getppid()}.{os.getpid()}.began").touch()
    while not Path("go").exists():
        time.sleep(0.02)
    return Post.objects.filter(title=title).update(title=f"published {title}")


@task
def place():
    return [os.environ.get("BLOG_MACHINE"), os.getpid()]


@task
def die(name):
    note(f"{name} dies")
    os.kill(os.getpid(), 9)


class Missing(LookupError):
    pass


@task(takes_context=True)
def flaky(context, failures, is_final=False):
    if context.attempt <= failures:
        raise (Missing if is_final else Rejected)(f"attempt {context.attempt}")
    step = fusee.current_step()
    return [step.key, step.attempt, len(context.task_result.errors)]


def plain():
    note("plain was called")


if os.environ.get("BLOG_BUILD") != "old":

    @task
    def added():
        return "new"

    @task
    def greet(name, greeting="hello"):
        return f"{greeting} {name}"

else:
    added = plain

    @task
    def greet(name):
        return f"hi {name}"


def with_author(function):
    @functools.wraps(function)
    def call(*args, author_id=0, **kwargs):
        return function(*args, author=f"author {author_id}", **kwargs)

    return call


if os.environ.get("BLOG_BUILD") != "old":

    @task
    @with_author
    def sign(author, language="en"):
        note(f"signed in {language}")
        return author + 1 if language == "broken" else f"{author} in {language}"

    @task
    def review(title):
        return title

else:

    @task
    @with_author
    def sign(author):
        return author

    @task
    @with_author
    def review(title, author):
        return f"{title} by {author}"
