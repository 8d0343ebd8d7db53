package fusee;

import com.fasterxml.jackson.annotation.JsonProperty;

/** What the engine does about the diagnostics of one code. */
public enum DiagnosticAction {
    /** It neither logs nor counts them. */
    @JsonProperty("ignore")
    IGNORE,

    /** It logs a warning, and goes on. */
    @JsonProperty("warn")
    WARN,

    /** It holds the run, or refuses the call or the opening. Workflow code gets no exception. */
    @JsonProperty("error")
    ERROR
}
