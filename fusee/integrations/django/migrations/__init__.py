"""The migrations of the tables that Fusee keeps in a Django project."""
