package main

import (
	"cmp"
	"errors"
	"slices"

	"fusee.invalid/fusee"
)

type part = *fusee.Future[value]

type waiter struct {
	number, rank int
	isReady      func() bool
}

func always() bool { return true }

// takeTurn waits until the code is at rest, and no instruction of a lower rank is ready.
func (b branch) takeTurn(it fields, isReady func() bool) error {
	if !it.has("rank") {
		return nil
	}
	own, calls := &waiter{b.number, get[int](it, "rank"), isReady}, 0
	b.waiting = append(b.waiting, own)
	slices.SortStableFunc(b.waiting, func(a, b *waiter) int { return cmp.Or(a.number-b.number, a.rank-b.rank) })
	defer func() { b.waiting = slices.DeleteFunc(b.waiting, func(w *waiter) bool { return w == own }) }()
	return b.ctx.Condition(func() bool {
		calls++
		first := slices.IndexFunc(b.waiting, func(w *waiter) bool { return w.isReady() })
		return calls > 1 && first >= 0 && b.waiting[first] == own
	}, fusee.Forever)
}

func (b branch) block(it fields, name string) error {
	_, err := b.execute(get[program](it, name))
	return err
}

// control executes an instruction of the flow of control.
func (b branch) control(it fields) (value, error) {
	sides := map[bool]string{true: "then", false: "else"}
	switch it.text("do") {
	case "raise":
		if it.is("holds") {
			panic(&fusee.Error{Kind: "Bug", Message: "a bug"})
		}
		return nil, doomed(it.text("message"))
	case "return":
		b.end = func() (value, error) { return b.value(it, "value"), nil }
	case "continue":
		b.end = func() (value, error) {
			return fusee.Workflow[value, value](b.ctx.Info().Workflow).
				ContinueAsNew(b.ctx, b.value(it, "input"), fusee.ContinueOptions{Version: it.text("version")})
		}
	case "if_input":
		return nil, b.block(it, sides[string(b.input) == string(it["equals"])])
	case "patched":
		return nil, b.block(it, sides[b.ctx.Patched(it.text("name"))])
	case "try":
		return nil, b.try(it)
	case "shield":
		defer b.ctx.Err() // The instruction drops a cancellation if its body fails.
		return nil, b.ctx.Shield(func() error { return b.block(it, "body") })
	case "all", "race", "any":
		return b.combine(it, b.start(it))
	case "all_settled":
		return b.settle(b.start(it))
	case "group":
		return nil, b.group(it)
	default:
		panic("there is no instruction " + it.text("do"))
	}
	return nil, nil
}

func (b branch) try(it fields) error {
	err := b.block(it, "body")
	swallowsErrors := string(it["swallows"]) == `"errors"`
	if err == nil || swallowsErrors && errors.Is(err, fusee.ErrCancelled) {
		return err
	}
	if err := b.takeTurn(it, always); err != nil {
		return err
	}
	b.seen = append(b.seen, jsonOf(namesOf(err)))
	if err := b.block(it, "cleanup"); err != nil || swallowsErrors || it.is("swallows") {
		return err
	}
	return err
}

func (b branch) start(it fields) (parts []part) {
	for _, code := range get[[]program](it, "parts") {
		parts = append(parts, fusee.Go(b.ctx, func(*fusee.Context) (value, error) { return b.execute(code) }))
	}
	return parts
}

func (b branch) combine(it fields, parts []part) (value, error) {
	kind, first := it.text("do"), fusee.First
	if it.is("cancels") {
		first = fusee.Race
	}
	var left []fusee.AnyFuture
	for _, p := range parts {
		left = append(left, p)
	}
	for len(left) > 0 {
		i, err := first(b.ctx, left...)
		if i < 0 {
			return nil, err
		}
		if kind == "race" || (kind == "all") == (err != nil) {
			return left[i].(part).Get()
		}
		left = slices.Delete(left, i, i+1)
	}
	if kind == "any" {
		return nil, &fusee.Error{Kind: "AggregateError", Message: "All promises were rejected"}
	}
	results, err := fusee.All(b.ctx, parts...)
	return jsonOf(results), err
}

// settle returns a cancellation once all parts have ended, as Python's gather does.
func (b branch) settle(parts []part) (value, error) {
	earlier, results := b.ctx.Err(), []value{}
	for _, p := range parts {
		result, err := p.Get()
		if err != nil {
			result = jsonOf(namesOf(err))
		}
		results = append(results, result)
	}
	if err := b.ctx.Err(); err != earlier {
		return nil, err
	}
	return jsonOf(results), nil
}

func (b branch) group(it fields) error {
	programs, until := get[[]program](it, "parts"), it.text("until")
	parts, failures := make([]part, len(programs)), make([]error, len(programs))
	for i, code := range programs {
		parts[i] = fusee.Go(b.ctx, func(*fusee.Context) (value, error) {
			if _, err := b.execute(code); !errors.Is(err, fusee.ErrCancelled) {
				failures[i] = err
			}
			return nil, nil
		})
	}
	haveEnded := func() bool { return !slices.ContainsFunc(parts, func(p part) bool { return !p.Ready() }) }
	cancelled := b.takeTurn(it, func() bool {
		return haveEnded() || until == "first" && slices.ContainsFunc(parts, part.Ready) ||
			until == "error" && cmp.Or(failures...) != nil
	})
	if cancelled == nil { // Otherwise the SDK has cancelled the parts too.
		for _, p := range parts {
			p.Cancel()
		}
	}
	for !haveEnded() {
		cancelled = cmp.Or(b.takeTurn(it, haveEnded), cancelled)
	}
	return cmp.Or(cancelled, cmp.Or(failures...))
}
