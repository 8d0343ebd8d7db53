import json
from datetime import UTC, datetime

from django.db import transaction
from django.http import JsonResponse
from django.urls import path

from blog import tasks
from blog.models import Post
from blog.releases import order


def enqueue(name, args, kwargs, run_after=None, post=None, rolls_back=False, **using):
    due = run_after and datetime.fromtimestamp(run_after, UTC)
    with transaction.atomic():
        if post:
            Post.objects.create(title=post)
        result = getattr(tasks, name).using(run_after=due, **using).enqueue(*args, **kwargs)
        transaction.set_rollback(rolls_back)
    return {"id": result.id}


def result(result_id, backend="default"):
    found = tasks.echo.using(backend=backend).get_backend().get_result(result_id)
    times = found.enqueued_at, found.started_at, found.finished_at
    return {
        "status": found.status,
        "task": found.task.name,
        "queue": found.task.queue_name,
        "given": [found.args, found.kwargs],
        "value": found.return_value if found.status == "SUCCESSFUL" else None,
        "errors": [[one.exception_class.__name__, one.traceback] for one in found.errors],
        "times": [time.timestamp() for time in times if time],
        "attempts": found.attempts,
    }


def cancel(result_id):
    backend = tasks.echo.get_backend()
    backend.cancel(backend.get_result(result_id))
    return {}


def view(request, function):
    try:
        return JsonResponse(function(**json.loads(request.body)))
    except Exception as error:
        return JsonResponse({"status": type(error).__name__, "text": str(error)})


urlpatterns = [
    path(one.__name__, view, {"function": one}) for one in (enqueue, result, cancel, order)
]
