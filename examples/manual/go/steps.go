package manual

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"fusee.invalid/fusee"
)

const (
	Pay     = fusee.Workflow[int, string]("pay")
	Deposit = fusee.Workflow[int, string]("deposit")
	Total   = fusee.Workflow[fusee.None, int]("total")
	ShipAll = fusee.Workflow[[]string, []string]("ship_all")
	Catalog = fusee.Workflow[int, int]("catalog")
)

// A Bank stands for the client of a payment service. It loses an answer for each of its outages.
type Bank struct {
	outages  atomic.Int32
	payments sync.Map
}

func (b *Bank) Charge(_ context.Context, cents int, idempotencyKey string) (string, error) {
	b.payments.Store(idempotencyKey, cents)
	if b.outages.Add(-1) >= 0 {
		return "", errors.New("the bank does not answer")
	}
	return fmt.Sprint("payment-", cents), nil
}

var bank Bank

// begin steps/key
func chargeCard(ctx context.Context, cents int) (string, error) {
	idempotencyKey := fusee.Key(ctx)
	return bank.Charge(ctx, cents, idempotencyKey)
}

// end steps/key

// begin steps/retry
func pay(ctx *fusee.Context, cents int) (string, error) {
	payment, err := fusee.Step(ctx, "charge", chargeCard, cents, fusee.StepOptions{
		Retry:   &fusee.Retry{Attempts: 5, Initial: time.Second, Max: time.Minute},
		Timeout: 30 * time.Second,
	})
	if errors.Is(err, fusee.ErrRetriesExhausted) {
		return "needs attention", nil
	}
	return payment, err
}

// end steps/retry

// begin steps/errors
var ErrDeclined = fusee.RegisterError("Declined", errors.New("over the card's limit"))

func authorize(_ context.Context, cents int) (string, error) {
	if cents > 50_000 {
		return "", fusee.NonRetryable(ErrDeclined)
	}
	return "authorized", nil
}

func deposit(ctx *fusee.Context, cents int) (string, error) {
	answer, err := fusee.Step(ctx, "authorize", authorize, cents, fusee.Attempts(5))
	if errors.Is(err, ErrDeclined) {
		return "declined", nil
	}
	return answer, err
}

// end steps/errors

// begin steps/parallel
func total(ctx *fusee.Context, _ fusee.None) (int, error) {
	tea := fusee.StartStep(ctx, "price", price, "tea")
	milk := fusee.StartStep(ctx, "price", price, "milk")
	prices, err := fusee.All(ctx, tea, milk)
	if err != nil {
		return 0, err
	}
	return prices[0] + prices[1], nil
}

// end steps/parallel

// begin steps/map
func shipAll(ctx *fusee.Context, items []string) ([]string, error) {
	return fusee.Map(ctx, items, 8, func(ctx *fusee.Context, item string) (string, error) {
		return fusee.Step(ctx, "ship", ship, item)
	})
}

// end steps/map

func importPage(ctx context.Context, page int) error {
	if page == 2 && fusee.AttemptOf(ctx).Number == 1 {
		return errors.New("the database does not answer")
	}
	fmt.Println("importing", page)
	return nil
}

// begin steps/heartbeat
func importPages(ctx context.Context, count int) (int, error) {
	page, err := fusee.LastHeartbeat(ctx, 0)
	for ; err == nil && page < count; page++ {
		if err = importPage(ctx, page); err == nil {
			err = fusee.Heartbeat(ctx, page+1)
		}
	}
	return count, err
}

func catalog(ctx *fusee.Context, count int) (int, error) {
	options := fusee.StepOptions{Heartbeat: 30 * time.Second, Retry: &fusee.Retry{Attempts: 3}}
	return fusee.Step(ctx, "import_pages", importPages, count, options)
}

// end steps/heartbeat
