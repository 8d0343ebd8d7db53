"""The guards of workflow code: clocks, randomness and effects."""
