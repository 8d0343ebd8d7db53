"""Run step functions in tasks, threads or step processes.

`runner` takes each `StepTask` from the engine and `reporter` tells how it ended; the engine decides
about retries. `attempt` is what a function sees of itself. `eager_task` starts async functions,
`lag_admission` paces threads, and `process_pool` and `worker` run steps with `process=True`.
`pools` has the attempts of remote steps, and shares `limiter` and `timeouts` with the runner.
"""
