"""Reading another thread's stack must not hang the process."""

import subprocess
import sys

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


def test_an_unknown_thread_has_no_frame():
    assert frame_of(-1) is None
