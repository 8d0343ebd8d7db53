package fusee

// The recorded copy of an error cannot answer every errors.Is and errors.As like its original. It
// must still give its own answer, which a replay repeats. While the original is in memory, the SDK
// compares the two answers, and holds the run if they differ.

// keepOriginal notes the error of a step's newest attempt.
func (x *execution) keepOriginal(operation int, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.originals[operation] = err
}

// withOriginal attaches an error to its copy within a chain, and returns the chain. The chain has no
// such copy if a later attempt has ended in another way.
func withOriginal(chain, original error) error {
	for link, _ := chain.(*Error); link != nil && original != nil; link, _ = link.Cause.(*Error) {
		if link.Message == textOf(original) {
			link.original = original
			break
		}
	}
	return chain
}

func (e *Error) compare(call, remedy string, matches func(error) bool) {
	if e.original == nil {
		return
	}
	recorded := *e
	recorded.original = nil
	if answer := matches(&recorded); answer != matches(e.original) && e.run.owner.Load() == goroutineID() && !e.run.isAnswering() {
		e.run.warnStrictly("inexact-error-copy", "%s answers differently for the recorded copy of a step's error than for the"+
			" original; %s, or inspect the error in the step (it is %v at %s)", call, remedy, answer, callSite())
	}
}
