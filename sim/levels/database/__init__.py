"""The database level: orders in the application's database."""
