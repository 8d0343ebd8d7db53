"""The API that workflow code uses, and the objects that run that code.

- `workflow`, `step`, `retry` and `messages`: the decorators and declarations that users write.
- `context`: the `ctx` argument. `op` has the futures that its methods return, and `ops` the parts
  of single operations.
- `activation`: the code of one run in memory, which the engine drives turn by turn.
- `registry`: the workflows that an engine was opened with.
"""
