DESCRIPTION = "Every frame records that nothing was durable before it (S-1)."
MODULE = "fusee.io.wal.standalone"
FRAGMENT = """\
            durable_op=durable_op,
            op=op,
"""
INSTEAD = """\
            durable_op=0,
            op=op,
"""
LEVEL = "byte"
SCENARIO = "missing_durable_batches_are_detected"
