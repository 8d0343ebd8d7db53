"""Fusee with other libraries. Each public module needs the library of its name.

`sqlalchemy` and `django` give steps that take effect exactly once, and a transactional outbox. They
only supply transactions; the modules beside them hold the logic, and import neither library. The
rules are in docs/internals/database.md.

`pydantic_ai` and `openai_agents` make agents durable. They use only the public names of Fusee, and
share `frameworks`.

`starlette` returns a stream from a route of Starlette or FastAPI.
"""
