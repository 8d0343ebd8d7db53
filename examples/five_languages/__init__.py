"""One workflow with steps in five languages. `make demo-languages` builds and runs it."""
