"""The credential of engines that have no authentication configured."""

from fusee.io.host.user_token import create_token


def authorization():
    """Return the header with the user's token, which `conftest.py` keeps out of the real home."""
    return {"Authorization": f"Bearer {create_token()}"}


def header_line():
    """Return the same header for a request that a test writes by hand."""
    return f"Authorization: Bearer {create_token()}\r\n"
