"""`fusee schedule`: the commands that manage schedules."""
