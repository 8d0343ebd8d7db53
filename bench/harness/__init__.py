"""What the benchmarks share: processes to measure, paired rounds, statistics and verdicts."""
