"""A Django project that activates a new account, or deletes it if nobody confirms it."""
