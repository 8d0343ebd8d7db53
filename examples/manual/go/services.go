// Package manual has the manual's programs in Go, with one file for each page.
package manual

import (
	"context"
	"errors"
	"fmt"

	"fusee.invalid/fusee"
)

// Several pages call these steps. Each prints the effect that a real one would have.

func charge(_ context.Context, cents int) (string, error) {
	fmt.Println("charging", cents)
	return fmt.Sprint("payment-", cents), nil
}

func refund(ctx context.Context, payment string) (fusee.None, error) {
	return notify(ctx, "refunding "+payment)
}

func reserve(ctx context.Context, item string) (fusee.None, error) {
	return notify(ctx, "reserving "+item)
}

func release(ctx context.Context, item string) (fusee.None, error) {
	return notify(ctx, "releasing "+item)
}

func ship(_ context.Context, item string) (string, error) {
	if item == "piano" {
		return "", errors.New("too heavy")
	}
	return "shipped " + item, nil
}

func price(_ context.Context, item string) (int, error) {
	return 100 * len(item), nil
}

func notify(_ context.Context, text string) (fusee.None, error) {
	fmt.Println(text)
	return fusee.None{}, nil
}
