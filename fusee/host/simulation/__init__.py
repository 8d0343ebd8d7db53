"""The host's test mode: the program's workflows on the simulated machine of `fusee.testing`.

The program is real, so its messages arrive at times that no seed controls. The simulation therefore
stands still while the program works, and takes each message only when it has come to rest.
"""
