"""The HTTP API: JSON routes for programs in other languages, and their OpenAPI document.

`routes.ROUTES` is the one list of routes. `app` serves it, and `openapi` describes it.
"""

PREFIX = "/api/v1"
