"""Text in a log record cannot forge another record."""

import logging

from fusee.base.logging import logger

LOGGER = logger("fusee")


def test_control_characters_are_escaped_and_indented_lines_stay(caplog):
    LOGGER.warning("run %s is held\n  hint: %s", "a\r\nERROR b\x1b\x9b\u2028", ValueError("c\nd"))

    assert caplog.messages == ["run a\\r\\nERROR b\\x1b\\x9b\\u2028 is held\n  hint: c\\nd"]


def test_the_error_text_in_a_traceback_is_escaped(caplog):
    try:
        raise ValueError("a\nERROR b\x1b")
    except ValueError:
        LOGGER.exception("failed")

    lines = logging.Formatter().format(caplog.records[0]).split("\n")
    assert lines[:2] == ["failed", "Traceback (most recent call last):"]
    assert lines[-1] == r"ValueError: a\nERROR b\x1b"


def test_a_harmless_record_keeps_its_template_and_arguments(caplog):
    LOGGER.warning("run %s", "thé")

    assert (caplog.records[0].msg, caplog.records[0].args) == ("run %s", ("thé",))
