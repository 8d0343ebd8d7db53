package manual

import (
	"errors"
	"fmt"

	"fusee.invalid/fusee"
)

const (
	SmallOrder = fusee.Workflow[string, string]("small_order")
	LargeOrder = fusee.Workflow[[]string, []string]("large_order")
	Trip       = fusee.Workflow[fusee.None, string]("trip")
	Register   = fusee.Workflow[fusee.None, fusee.None]("register")
	Audit      = fusee.Workflow[string, fusee.None]("audit")
)

// begin children/call
const Parcel = fusee.Workflow[string, string]("parcel")

func parcel(ctx *fusee.Context, item string) (string, error) {
	return fusee.Step(ctx, "ship", ship, item)
}

func smallOrder(ctx *fusee.Context, item string) (string, error) {
	return Parcel.Child(ctx, ctx.Info().ID+"-parcel", item)
}

// end children/call

// begin children/many
func largeOrder(ctx *fusee.Context, items []string) ([]string, error) {
	parcels := make([]*fusee.Child[string], len(items))
	for n, item := range items {
		parcels[n] = Parcel.StartChild(ctx, fmt.Sprintf("%s-%d", ctx.Info().ID, n), item)
	}
	var notes []string
	for _, child := range parcels {
		note, err := child.Get()
		if errors.Is(err, fusee.ErrWorkflowFailed) {
			note = "failed"
		} else if err != nil {
			return nil, err
		}
		notes = append(notes, note)
	}
	return notes, nil
}

// end children/many

// begin children/signal
func trip(ctx *fusee.Context, _ fusee.None) (string, error) {
	child := Expense.StartChild(ctx, ctx.Info().ID+"-expense", fusee.None{})
	if err := Approved.SendToChild(ctx, child, true); err != nil {
		return "", err
	}
	return child.Get()
}

// end children/signal

// begin children/abandon
func register(ctx *fusee.Context, _ fusee.None) (fusee.None, error) {
	child := Trial.StartChild(ctx, ctx.Info().ID+"-trial", fusee.None{}, fusee.ChildOptions{
		ClosePolicy: fusee.ClosePolicyAbandon,
		OnCancel:    fusee.OnCancelAbandon,
	})
	return fusee.None{}, child.Started()
}

// end children/abandon

// begin children/external
func audit(ctx *fusee.Context, expenseID string) (fusee.None, error) {
	return fusee.None{}, Approved.SendTo(ctx, expenseID, false)
}

// end children/external
