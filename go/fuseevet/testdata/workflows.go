// Package shop marks each line that must have a finding with a part of its message.
package shop

import (
	"context"
	secure "crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	old "math/rand"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
	"uuid"

	"fusee.invalid/fusee"
	"shop/helpers"
)

func concurrency(_ *fusee.Context, c chan int, group *sync.WaitGroup) {
	go func() {}() // want goroutine
	group.Wait()   // want goroutine
	c <- 1         // want channel
	<-c            // want channel
	for range c {  // want channel
	}
	select { // want select
	case c <- 1:
	case <-time.After(1):
		close(c) // want channel
	default:
	}
}

func clocks(ctx *fusee.Context) {
	_ = time.Now()                                      // want clock
	_ = time.Since                                      // want clock
	time.Sleep(1)                                       // want timer
	time.NewTicker(1)                                   // want timer
	_, _ = context.WithTimeout(context.Background(), 1) // want timer
	ctx.Sleep("", 30)                                   // want give the duration a unit
	ctx.StartSleep("", 30*time.Second)
	ctx.Sleep("", 0)
	_ = ctx.Now().Add(time.Hour).After(time.Unix(0, 0))
}

func randomness(ctx *fusee.Context) {
	_ = rand.N(5)     // want random numbers
	_ = old.Int()     // want random numbers
	_ = secure.Reader // want random numbers
	_ = uuid.New()    // want random numbers
	_ = uuid.NewV4()  // want random numbers
	_ = uuid.NewV7()  // want random numbers
	_ = uuid.MustParse(ctx.UUID())
	var seeded *rand.Rand = rand.New(rand.NewPCG(1, uint64(ctx.Random()*1e9)))
	_ = seeded.Int()
}

func order[M ~map[string]int](_ *fusee.Context, m map[string]int, generic M) {
	for key := range m { // want map
		_ = key
	}
	for key := range generic { // want map
		_ = key
	}
	_ = slices.Collect(maps.Values(m)) // want map
	for _, key := range slices.Sorted(maps.Keys(m)) {
		_ = key
	}
	for range m {
		maps.Insert(generic, maps.All(m))
	}
	_, _ = json.Marshal(fmt.Sprint(m))
}

func pay(ctx *fusee.Context, owed map[string]int, accounts []string) {
	for account := range owed { // want map
		fusee.Step(ctx, "pay", func(context.Context, int) (string, error) { return account, nil }, 5)
	}
	for _, account := range accounts {
		fusee.Step(ctx, "pay", func(context.Context, int) (string, error) { return account, nil }, 5)
	}
}

func stamp(context.Context, int) (time.Time, error) { return time.Now(), nil }

func newStep() func(context.Context, int) (int, error) {
	return func(context.Context, int) (int, error) { return rand.Int(), nil }
}

func steps(ctx *fusee.Context) {
	fusee.Step(ctx, "named", stamp, 0)
	fusee.Step(ctx, "made", newStep(), 0)
	fusee.Step(ctx, "closure", func(ctx context.Context, _ int) (int, error) {
		go func() { <-ctx.Done() }()
		return helpers.Today(), nil
	}, rand.Int()) // want random numbers
	stamp(context.Background(), 0)                                // want uses stamp, which .* clock
	func(context.Context) { time.Sleep(1) }(context.Background()) // want timer
}

func closures(ctx *fusee.Context) {
	defer func() { time.Sleep(1) }()                                            // want timer
	ctx.Condition(func() bool { return time.Now().IsZero() }, 0)                // want clock
	fusee.Go(ctx, func(*fusee.Context) (int, error) { return rand.Int(), nil }) // want random numbers
	clocks(ctx)
}

var _ = fusee.Workflow[int, int]("literal").Define(func(*fusee.Context, int) (int, error) {
	return rand.Int(), nil // want random numbers
})

type (
	alias = fusee.Context
	shop  struct{}
)

func (s shop) indirect(ctx *alias, box helpers.Box[int], err error) {
	helpers.Today()          // want uses Today, which at helpers.go:8 reads the clock
	box.Take()               // want uses Take, which .* channel
	ctx.Condition(s.ping, 0) // want uses ping, which .* random numbers
	helpers.Sum(nil)
	close := err.Error
	close()
}

func (s shop) ping() bool { return s.pong() }

func (s shop) pong() bool { return s.ping() || rand.Int() > 0 }

func silenced(*fusee.Context) {
	time.Now()      //fusee:ignore
	helpers.Today() //fusee:ignore only a metric gets this
	time.Now()      // want clock
	time.Now()      //fusee:ignored // want clock
}

func init() { go time.Sleep(1) }

func _() { time.Now() }

var served int

func captures(ctx *fusee.Context, order struct{ Prices []int }) int {
	total := 0
	fusee.Step(ctx, "price", func(_ context.Context, cents int) (price int, _ error) {
		price = cents + total
		served++
		total = price     // want step assign to total
		order.Prices[0]++ // want step assign to order
		total++           //fusee:ignore
		return price, nil
	}, 990)
	return total
}
