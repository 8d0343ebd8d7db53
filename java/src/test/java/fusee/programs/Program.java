package fusee.programs;

import fusee.Engine;
import fusee.TestEngine;

/** An ordinary, correct program with a test of its results. {@link ProgramsTest} runs each one in this package. */
interface Program {
    void register(Engine.Builder builder);

    void check(TestEngine engine);
}
