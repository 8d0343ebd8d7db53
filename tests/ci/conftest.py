"""Let the tests import the program behind `.ci/run`."""

import sys

from tests.support.children import ROOT

sys.path.append(str(ROOT / ".ci"))
