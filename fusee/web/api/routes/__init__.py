"""The routes of the HTTP API, in one module for each subject.

Each handler turns one call into requests for the engine.
"""

from fusee.web.api.routes import (
    bulk,
    completions,
    control,
    limits,
    messages,
    queues,
    runs,
    schedules,
    starts,
    steps,
    streams,
)

ROUTES = (
    *steps.ROUTES,  # The router tries them in order, and these are in the path of each step.
    *starts.ROUTES,
    *runs.ROUTES,
    *messages.ROUTES,
    *streams.ROUTES,
    *control.ROUTES,
    *bulk.ROUTES,
    *completions.ROUTES,
    *schedules.ROUTES,
    *limits.ROUTES,
    *queues.ROUTES,
)
