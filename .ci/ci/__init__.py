"""The program behind `.ci/run`. It uses only the standard library, because it installs the rest.

stages      the checks, their usual times, and the paths that they cover
changes     asks git for the latest changes
plan        chooses the stages of one run
execution   runs stages, and reports their results
"""

from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
