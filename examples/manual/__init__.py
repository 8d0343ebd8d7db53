"""The programs from which the manual takes its code."""
