"""The Django project of `on_django`."""
