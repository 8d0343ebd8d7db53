package fusee_test

import (
	"math"
	"testing"
	"time"

	"fusee.invalid/fusee"
)

func TestDurationsComeBackEqual(t *testing.T) {
	var got fusee.Duration
	for _, d := range []fusee.Duration{0, 1, -1500 * 1e6, 100e9, math.MaxInt64, math.MinInt64} {
		ok(t, got.UnmarshalText(must(d.MarshalText())))
		equal(t, got, d)
	}
	ok(t, got.UnmarshalText([]byte("-P2DT1H30M0.5S")))
	equal(t, time.Duration(got).String(), "-49h30m0.5s")
	for _, text := range []string{"", "P", "P1M", "90s", "P999999D"} {
		contains(t, got.UnmarshalText([]byte(text)), "no duration")
	}
}
