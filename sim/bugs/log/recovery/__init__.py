"""Bugs of `fusee.log.recovery`."""
