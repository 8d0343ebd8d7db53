// Package helpers does not import the SDK.
package helpers

import "time"

func Today() int { return now().Day() }

func now() time.Time { return time.Now() }

func Sum(counts map[string]int) (sum int) {
	for _, count := range counts { //fusee:ignore a sum has no order
		sum += count
	}
	return sum
}

type Box[T any] struct{ Items chan T }

func (b Box[T]) Take() T { return <-b.Items }
