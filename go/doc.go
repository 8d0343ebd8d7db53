// Package fusee runs durable workflows: functions that go on after a crash without repeating their
// finished steps.
//
// [Open] starts the engine, `fusee host`, as a child process. The host has the journal, timers and
// retries, and your process has the code. [Connect] returns a client of an engine's HTTP API, and
// [Work] runs steps for the workflows of other processes.
//
// [Workflow], [Signal], [Query], [Update] and [Stream] are names with types. Declare them as
// constants, and share them between the workflow and its callers:
//
//	const Checkout = fusee.Workflow[Order, string]("checkout")
//
// A function that takes a [*Context] is for workflow code. After a restart, the engine replays that
// code against the journal, so it must make the same calls each time. Put all other work into a
// [Step], and use [Go], [Race] and [Context.Sleep] instead of goroutines, channels and timers.
//
// Options are structs whose zero fields have their defaults. If a call gets several, the fields
// that a later one sets take precedence.
//
// In Fusee's repository, docs/guide has a program for each task, and docs/languages has the exact
// rules, in rules.md and go.md.
package fusee
