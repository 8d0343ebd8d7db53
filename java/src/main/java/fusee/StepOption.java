package fusee;

/** What a step takes after its input. Limits add up; otherwise a later option replaces an earlier one. */
public sealed interface StepOption permits StepOptions, Retry, Limit {}
