"""Stop workflow code before it reads the clock, draws a random value or has an effect.

The guards watch calls through `sys.monitoring` and an audit hook, and replace no function.
`docs/internals/guards.md` has the rules.
"""
