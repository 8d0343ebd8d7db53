"""Become the program that the arguments name. On Linux, it ends even if its parent is killed."""

import os
import select
import sys

from cluster.local.children import request_kill_with_parent

if __name__ == "__main__":
    request_kill_with_parent()
    if select.select([sys.stdin], [], [], 0)[0]:  # The parent has exited before that request.
        sys.exit(1)
    os.execvp(sys.argv[1], sys.argv[1:])
