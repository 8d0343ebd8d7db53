"""The parts of the progress level: machines whose work takes time, lasting faults, and traffic."""
