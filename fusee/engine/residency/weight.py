"""Estimate the memory that a run takes."""

lazy from fusee.engine.runs.run_state import RunState

RUN_BYTES = 3_000
TURN_BYTES = 50
"""The memory of a run, and of each of its turns, apart from the journal's bytes."""
CODE_BYTES = 4_500
OPERATION_BYTES = 1_500
"""The memory of a run's code, and of each pending operation.
`tests/embed/lifecycle/test_memory_budget.py` compares these estimates with measurements.
"""
COPIES = 2
"""How often journal data is in memory: also as inputs, signals and values that the code keeps."""
WAITING_BYTES = RUN_BYTES + CODE_BYTES + OPERATION_BYTES


def weight_of(run: RunState) -> int:
    """Estimate the memory of a run, including its code, which an active run soon loads again."""
    groups, program = run.groups, run.program
    operations = 1 if program is None else len(program.pending)
    journal_bytes = COPIES * sum(map(len, groups)) + TURN_BYTES * len(groups)
    if program is not None and program.machine.inputs is not None:
        journal_bytes += program.machine.inputs.size_bytes
    return RUN_BYTES + CODE_BYTES + OPERATION_BYTES * operations + journal_bytes
