"""The interpreter of the Python SDK. It is the reference for those of other languages."""
