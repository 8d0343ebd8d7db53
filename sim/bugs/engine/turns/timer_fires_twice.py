DESCRIPTION = "A replay arms a timer again whose firing is recorded but not yet delivered."
MODULE = "fusee.engine.turns.runner"
FRAGMENT = """\
        program.called = [op for op in program.called if op.position not in arrived]"""
INSTEAD = """\
        program.called = [
            op
            for op in program.called
            if op.kind.name != "STEP" or op.position not in arrived
        ]"""
LEVEL = "full"
SCENARIO = "a_timer_fires_once"
