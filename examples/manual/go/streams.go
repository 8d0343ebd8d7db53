package manual

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"fusee.invalid/fusee"
)

const (
	Booking = fusee.Workflow[fusee.None, fusee.None]("booking")
	Chat    = fusee.Workflow[string, fusee.None]("chat")
)

// askModel stands for a language model, whose first answer breaks off.
func askModel(ctx context.Context, question string, onToken func(string) error) error {
	if err := onToken("Take "); err != nil {
		return err
	}
	if fusee.AttemptOf(ctx).Number == 1 {
		return fmt.Errorf("no answer to %q", question)
	}
	return onToken("the train.")
}

// begin streams/write
const Progress = fusee.Stream[string]("progress")

func booking(ctx *fusee.Context, _ fusee.None) (fusee.None, error) {
	Progress.Write(ctx, "charging")
	if _, err := fusee.Step(ctx, "charge", charge, 990); err != nil {
		return fusee.None{}, err
	}
	Progress.Write(ctx, "booked")
	return fusee.None{}, nil
}

// end streams/write

func follow(ctx context.Context, client *fusee.Client) error {
	// begin streams/read
	for entry, err := range Progress.Read(ctx, Booking.Get(client, "booking-1"), 0) {
		if err != nil {
			return err
		}
		if !entry.IsRestart {
			fmt.Println(entry.Value)
		}
	}
	// end streams/read
	return nil
}

func latestProgress(ctx context.Context, client *fusee.Client) (string, error) {
	// begin streams/latest
	latest, err := Progress.Latest(ctx, Booking.Get(client, "booking-1"))
	// end streams/latest
	return latest, err
}

// begin streams/step
const Tokens = fusee.Stream[string]("tokens")

func answer(ctx context.Context, question string) (fusee.None, error) {
	return fusee.None{}, askModel(ctx, question, func(token string) error {
		return Tokens.WriteFromStep(ctx, token)
	})
}

func chat(ctx *fusee.Context, question string) (fusee.None, error) {
	return fusee.Step(ctx, "answer", answer, question, fusee.Attempts(3))
}

// end streams/step

// begin streams/restarts
func readAnswer(ctx context.Context, client *fusee.Client) (string, error) {
	var items []fusee.Entry[string]
	for entry, err := range Tokens.Read(ctx, Chat.Get(client, "chat-1"), 0) {
		switch {
		case err != nil:
			return "", err
		case entry.IsRestart:
			items = slices.DeleteFunc(items, entry.Voids)
		default:
			items = append(items, entry)
		}
	}
	var text strings.Builder
	for _, item := range items {
		text.WriteString(item.Value)
	}
	return text.String(), nil
}

// end streams/restarts
