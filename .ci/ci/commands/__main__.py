"""Run the command of `make test` or `make release`. Both share lists with other stages."""

import os
import sys

from ci import ROOT
from ci.commands import packages, python

COMMANDS = {"test": python.QUICK, "release": packages.RELEASE}

if __name__ == "__main__":
    os.chdir(ROOT)
    os.execvp("bash", ["bash", "-c", COMMANDS[sys.argv[1]]])
