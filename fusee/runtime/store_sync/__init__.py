"""Keep the run store up to date with the log.

`startup` opens the store together with the log. `feeder` passes committed batches to it, and owns
the other three parts: `backpressure` slows the engine down when the store lags, `marks` asks for
retention and checkpoint marks, and `eviction` takes stored runs out of memory.
"""
