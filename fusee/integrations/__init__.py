"""The application's database: steps that take effect exactly once, and a transactional outbox.

`sqlalchemy` and `django` are the public modules, and each needs the extra of its name. They only
supply transactions. The other modules hold the logic, and import neither library. The rules are in
docs/internals/database.md.
"""
