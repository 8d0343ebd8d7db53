"""The routes of the HTTP API, in one module for each subject.

Each handler turns one call into requests for the engine.
"""

from fusee.web.api.routes import (
    completions,
    control,
    messages,
    runs,
    starts,
)

ROUTES = (
    *starts.ROUTES,
    *runs.ROUTES,
    *messages.ROUTES,
    *control.ROUTES,
    *completions.ROUTES,
)
