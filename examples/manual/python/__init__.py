"""The manual's programs in Python, with one module for each page."""
