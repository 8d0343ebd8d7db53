"""Invariant checks for simulations. Each module checks one property from outside the engine.

`facts` indexes the durable records, and `ledger` compares every output of the engine with them.
`written_frames`, `recovery_oracle` and `reopen_result` check the recovery of the log. Most checks
yield one message per violation.
"""
