// Package report has what an engine says about its runs, schedules, queues and limits.
//
// A text or a time that does not apply is zero, and such a number is nil. The engine reports
// durations as texts of ISO 8601, and in fields that end in S as seconds.
package report
