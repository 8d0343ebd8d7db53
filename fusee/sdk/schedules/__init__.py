"""Schedules: calendars, and the built-in workflow that starts runs at their times.

    calendar, cron     when a schedule fires
    planner            which times are due now; the workflow records its answers
    state, started     what a schedule remembers
    messages           the updates and queries through which clients reach a schedule
    operations         the journaled operations that only a schedule uses
    workflow_v1        version 1 of the workflow
    scheduled_start    what a run knows about the schedule that started it

The rules are in docs/internals/schedules.md.
"""
