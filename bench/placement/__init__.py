"""Measure served pools and fleets. bench/METHOD.md has the method.

workflows   what the measurements run
worker      the program of a worker that serves the pool; `replica` is that of a replica
measures    how many processes are busy, the CPU time of a served step, and the cost of idle fleets
tasks       the comparison with Celery; `task_trial` is its trial
on_fusee    starts Fusee for such a trial; `on_celery` and `on_django` start theirs

A trial of Celery runs in Celery's own virtual environment, so `task_trial` and `on_celery` do not
import Fusee.
"""
