"""The commands that Fusee's app adds to `manage.py`."""
