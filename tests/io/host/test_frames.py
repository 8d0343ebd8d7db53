"""Reading another thread's stack must not hang the process, or change its collector."""

import gc
import subprocess
import sys
import threading
from pathlib import Path

import pytest

import fusee
from fusee.io.host.frames import frame_of

# The end of a `threading.local` takes the lock of the list of threads, as a thread's start does.
COLLECTS_AT_EACH_ALLOCATION = """
import faulthandler, gc, threading
from fusee.io.host.frames import frame_of

faulthandler.dump_traceback_later(30, exit=True)
threads = [threading.Thread(target=threading.Event().wait, daemon=True) for _ in range(10)]
for thread in threads:
    thread.start()
gc.callbacks.append(lambda phase, info: threading.local())
gc.set_threshold(1)
print(frame_of(threads[0].ident).f_globals["__name__"], gc.isenabled())
"""


def test_a_collection_cannot_hang_the_reader():
    command = [sys.executable, "-c", COLLECTS_AT_EACH_ALLOCATION]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.stdout == "threading True\n", done.stderr


def test_a_disabled_collector_stays_disabled():
    gc.disable()
    try:
        assert frame_of(threading.get_ident()).f_back is sys._getframe()
        assert not gc.isenabled()
    finally:
        gc.enable()


def test_a_refused_read_leaves_the_collector_enabled(monkeypatch):
    def refuse():
        raise PermissionError("as an audit hook can")

    monkeypatch.setattr(sys, "_current_frames", refuse)
    with pytest.raises(PermissionError):
        frame_of(threading.get_ident())
    assert gc.isenabled()


def test_an_unknown_thread_has_no_frame():
    assert frame_of(-1) is None


def test_no_other_module_reads_the_frames_itself():
    sources = Path(fusee.__file__).parent.rglob("*.py")
    assert [one.name for one in sources if b"_current_frames" in one.read_bytes()] == ["frames.py"]
