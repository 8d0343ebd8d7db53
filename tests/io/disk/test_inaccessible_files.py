"""A file that cannot be opened now or by this user is not reported as corrupt."""

from __future__ import annotations

import errno
import os
from itertools import count

import pytest

from tests.support.groups.members import MemberLog, member_device
from tests.support.logs import filled, open_log


class Barred:
    """Reads of a device as they are, until the system gives no descriptor, or no permission."""

    def __init__(self, device, code, after):
        self.read, self.code, self.left = device.read, code, after
        self.was_met = False
        device.read = self

    def __call__(self, file, offset, size):
        if self.left == 0:
            self.was_met = True
            raise OSError(self.code, os.strerror(self.code), file)
        self.left -= 1
        return self.read(file, offset, size)


def member_with_a_log():
    log = MemberLog(member_device())
    log.write(12, 9_000)
    return log.device


@pytest.mark.parametrize("code", [errno.EMFILE, errno.EACCES])
@pytest.mark.parametrize(
    ("made", "opened"),
    [(lambda: filled(40).device, open_log), (member_with_a_log, MemberLog)],
    ids=["alone", "member"],
)
def test_opening_says_why_and_changes_nothing_that_matters(code, made, opened):
    whole = made()
    assert len(whole.files()) > 2
    for after in count():
        device = whole.copy()
        barred = Barred(device, code, after)
        failure = failure_of(opened, device)
        if not barred.was_met:
            break
        assert failure is not None
        assert failure.errno == code
        barred.left = -1
        assert opened(device).batches == opened(whole.copy()).batches
    assert failure is None
    assert after > 8


def failure_of(opened, device):
    """Return the OSError of opening a device; refusals are not expected."""
    try:
        opened(device)
    except OSError as error:
        return error
    return None


def test_an_open_log_misses_nothing_while_no_file_can_be_opened():
    log = MemberLog(member_with_a_log())
    barred = Barred(log.device, errno.EMFILE, 0)
    assert log.log.scrub_from(5) == (5, None)
    assert log.batches == []
    barred.left = -1
    assert len(log.batches) == 12
