"""Check and plan operator actions on a group, such as init, grow, failover and recover."""
