"""The program behind `.ci/run` and `make check`. It uses only the standard library.

stage       what a stage is, and how its patterns match files
stages      the table of stages
commands    the commands of the stages
changes     asks git for the files and their changes
plan        chooses and orders the stages of one run
inputs      finds the files that a stage imports, runs or reads
tools       finds the versions of a stage's tools
record      remembers each pass under a digest of the stage's inputs and tools
execution   runs stages, and reports their results
"""

from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
CACHE = ROOT / "build/ci"
"""Has the record of passes and the times of tests. Git ignores it."""
