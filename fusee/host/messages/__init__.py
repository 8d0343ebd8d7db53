"""The messages of the host protocol, in both directions (docs/contribute/host-protocol.md).

| module | contents |
|---|---|
| `terms` | The values, errors and options that several messages have. |
| `incoming` | The lines from the program. |
| `commands` | What the program's code has done in a turn. |
| `outgoing` | The lines from the host. |
| `events` | What the host gives the code in a turn. |
"""
