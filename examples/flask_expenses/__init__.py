"""A Flask application that pays expense claims once a manager has approved them."""
