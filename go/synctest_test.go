package fusee_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"fusee.invalid/fusee/fuseetest"
)

type panicsAtFatal struct{ testing.TB }

func (panicsAtFatal) Fatal(args ...any) { panic(fmt.Sprint(args...)) }

func TestTheTestEngineRefusesAFakeClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer func() { contains(t, recover(), "outside synctest.Test") }()
		fuseetest.Open(panicsAtFatal{t}, newConfig())
	})
}
