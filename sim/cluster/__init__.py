"""The parts of the cluster level: three machines and a network, with all of Fusee on each."""
