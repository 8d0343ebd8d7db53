"""The query language for runs. This package knows no database and does no I/O.

`tokenizer` and `parser` turn text into the tree of `expressions`. `resolve` checks the tree against
the attributes that exist, and `cursor` encodes a position in a list. `fusee.store.search` executes
the query.
"""
