"""The views and their URLs. They are ordinary synchronous views that call `engine.sync`."""

from django.contrib.auth.models import User
from django.http import Http404, HttpRequest, JsonResponse
from django.shortcuts import get_object_or_404
from django.urls import re_path
from django.views.decorators.http import require_GET, require_POST

from fusee import RunNotFound, WorkflowFinished

from .workflows import confirmed, engine, signup


@require_POST
def begin(request: HttpRequest, username: str) -> JsonResponse:
    """Start the signup, or join the one in progress. An expired signup may begin again."""
    if User.objects.filter(username=username, is_active=True).exists():
        return JsonResponse({"error": "The name is taken."}, status=409)
    options = engine.sync.options(on_conflict="use_existing", reuse="allow")
    options.start(signup, f"signup-{username}", username)
    return JsonResponse({"username": username}, status=202)


@require_POST
def confirm(request: HttpRequest, username: str) -> JsonResponse:
    run = engine.sync.get(signup, f"signup-{username}")
    try:
        run.signal(confirmed, signal_id="confirmation")
        return JsonResponse({"active": run.result(timeout="10s")})
    except RunNotFound:
        raise Http404 from None
    except WorkflowFinished:
        return JsonResponse({"error": "The signup has expired."}, status=410)
    except TimeoutError:  # Only the wait is over. The run goes on.
        return JsonResponse({"active": False}, status=202)


@require_GET
def account(request: HttpRequest, username: str) -> JsonResponse:
    return JsonResponse({"active": get_object_or_404(User, username=username).is_active})


NAME = r"(?P<username>[a-z0-9_]{1,30})"
urlpatterns = [
    re_path(rf"^signups/{NAME}$", begin),
    re_path(rf"^signups/{NAME}/confirmation$", confirm),
    re_path(rf"^accounts/{NAME}$", account),
]
