"""A shop, whose own tests `test_django_runners.py` runs with each test runner."""
