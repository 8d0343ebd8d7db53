package fusee_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net/url"
	"strings"
	"syscall"
	"testing"
	"time"

	"fusee.invalid/fusee"
	"fusee.invalid/fusee/fuseetest"
)

func TestTasks(t *testing.T) {
	t.Parallel()
	engine := fuseetest.Open(t, newConfig())

	t.Run("a map keeps its limit and the order of its items", func(t *testing.T) {
		returns(t, start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
			running, most := 0, 0
			results, err := fusee.Map(ctx, []int{5, 1, 3, 2}, 2, func(ctx *fusee.Context, n int) (int, error) {
				running++
				most = max(most, running)
				defer func() { running-- }()
				return n, ctx.Sleep("", time.Duration(n)*time.Hour)
			})
			return fmt.Sprint(results, most), err
		}), "[5 1 3 2] 2")
	})
	t.Run("an error in a map waits for cleanup and begins no item", func(t *testing.T) {
		run := start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
			_, err := fusee.Map(ctx, []int{0, 1, 2}, 2, func(ctx *fusee.Context, n int) (int, error) {
				if n == 1 {
					return 0, failWith(ctx, errSoldOut)
				}
				_ = ctx.Sleep("", time.Hour)
				return 0, cmp.Or(ctx.Sleep("", time.Hour), mark(ctx, fmt.Sprint("undo", n)))
			})
			return "", cmp.Or(mark(ctx, "after"), err)
		})
		is(t, errorOf(run.Result(t.Context())), errSoldOut)
		equal(t, stepsOf(t, run), "undo0 after")
	})
	t.Run("a cancelled map begins no item even if its function ignores errors", func(t *testing.T) {
		run := start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
			defer mark(ctx, "undo")
			return "", errorOf(fusee.Map(ctx, []string{"a", "b"}, 1, func(ctx *fusee.Context, name string) (int, error) {
				_, _ = mark(ctx, name), ctx.Sleep("", time.Hour)
				return 0, nil
			}))
		})
		ok(t, run.Cancel(t.Context(), ""))
		is(t, errorOf(run.Result(t.Context())), fusee.ErrWorkflowCancelled)
		equal(t, stepsOf(t, run), "a undo")
	})
	t.Run("a cancelled task that has not begun never does", func(t *testing.T) {
		returns(t, start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
			f := task(ctx, func() error { panic("begun") })
			f.Cancel()
			return fmt.Sprint(errors.Is(errorOf(f.Get()), fusee.ErrCancelled)), nil
		}), "true")
	})
	t.Run("a task keeps a result that precedes its cancellation", func(t *testing.T) {
		returns(t, start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
			step := fusee.StartStep(ctx, "charge", echo, 5)
			f := fusee.Go(ctx, func(ctx *fusee.Context) (string, error) {
				return fmt.Sprint(must(step.Get()), errors.Is(mark(ctx, "next"), fusee.ErrCancelled)), mark(ctx, "undo")
			})
			must(step.Get())
			f.Cancel()
			return f.Get()
		}), "5 true")
	})
	t.Run("a run waits for the cleanup of a loose task", func(t *testing.T) {
		run := start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
			defer task(ctx, func() error { return errors.Join(ctx.Sleep("", time.Hour), mark(ctx, "a"), mark(ctx, "b")) }).Cancel()
			_ = ctx.Sleep("", 0) // The task then waits first, and is cleaning up at the deferred call.
			return "", ctx.Sleep("", time.Hour)
		})
		ok(t, run.Cancel(t.Context(), ""))
		is(t, errorOf(run.Result(t.Context())), fusee.ErrWorkflowCancelled)
		equal(t, stepsOf(t, run), "a b")
	})
	t.Run("a race does not cancel the cleanup of a cancelled run", func(t *testing.T) {
		run := start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
			f := task(ctx, func() error { return errors.Join(ctx.Sleep("", time.Hour), mark(ctx, "a")) })
			winner, err := fusee.Race(ctx, f, ctx.StartSleep("", time.Hour))
			return fmt.Sprint(winner, errors.Is(err, fusee.ErrCancelled)), mark(ctx, "b")
		})
		ok(t, run.Cancel(t.Context(), ""))
		returns(t, run, "-1 true")
		equal(t, stepsOf(t, run), "a b")
	})
	t.Run("a loser that waits for a future from outside its race does not go on", func(t *testing.T) {
		run := start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
			quote := ctx.StartSleep("quote", time.Hour)
			buy := task(ctx, func() error {
				if _, err := quote.Get(); err != nil {
					return err
				}
				return mark(ctx, "charge")
			})
			winner := must(fusee.Race(ctx, buy, ctx.StartSleep("", time.Minute)))
			return fmt.Sprint(winner, quote.Ready()), cmp.Or(errorOf(quote.Get()), ctx.Sleep("", time.Hour))
		})
		returns(t, run, "1 false")
		equal(t, stepsOf(t, run), "")
	})
	t.Run("the error of a task waits for its Get through a crash", func(t *testing.T) {
		run := start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
			mail := task(ctx, func() error { return failWith(ctx, errSoldOut) })
			err := ctx.Sleep("", time.Hour)
			return fmt.Sprint(errorOf(mail.Get())), err
		})
		engine.Skip(time.Minute)
		engine.Crash()
		returns(t, run, "sold out")
	})
	t.Run("an empty signal is no timeout with an ID or with a start", func(t *testing.T) {
		const approved = fusee.Signal[none]("approved")
		scripts.Store(t.Name(), func(ctx *fusee.Context, _ int) (string, error) {
			return "", cmp.Or(errorOf(approved.Wait(ctx, time.Hour)), errorOf(approved.Wait(ctx, time.Hour)))
		})
		run := must(fusee.SignalWithStart(t.Context(), engine, Script, t.Name(), 0, approved, none{}))
		ok(t, approved.Send(t.Context(), run, none{}, fusee.SignalOptions{ID: "click"}))
		returns(t, run, "")
	})
	t.Run("a signal that has arrived and lost a race goes to the next wait", func(t *testing.T) {
		run := start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
			wait, step := Poke.StartWait(ctx, fusee.Forever), fusee.StartStep(ctx, "a", echo, 1)
			_ = ctx.Sleep("", time.Hour)
			return fmt.Sprint(must(fusee.Race(ctx, wait, step)), must(Poke.Wait(ctx, 0))), nil
		})
		ok(t, Poke.Send(t.Context(), run, 7))
		returns(t, run, "1 7")
	})
	t.Run("a cancelled wait leaves its signal to a handler", func(t *testing.T) {
		run := start(t, engine, func(ctx *fusee.Context, got int) (string, error) {
			wait := Poke.StartWait(ctx, fusee.Forever)
			_ = ctx.Sleep("", time.Hour)
			wait.Cancel()
			Poke.Handle(ctx, func(_ *fusee.Context, n int) error { got = 10*got + n; return nil })
			err := ctx.Sleep("", time.Hour)
			return fmt.Sprint(got), err
		})
		ok(t, cmp.Or(Poke.Send(t.Context(), run, 1), Poke.Send(t.Context(), run, 2)))
		returns(t, run, "12")
	})
	t.Run("a cancellation and the failure of a shield do not hide each other", func(t *testing.T) {
		run := start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
			err := ctx.Shield(func() error { return cmp.Or(ctx.Sleep("", time.Hour), errSoldOut) })
			return "", errors.Join(mark(ctx, "second card"), err)
		})
		ok(t, run.Cancel(t.Context(), ""))
		is(t, errorOf(run.Result(t.Context())), fusee.ErrWorkflowFailed, errSoldOut, context.Canceled)
		equal(t, stepsOf(t, run), "")
	})
	t.Run("a cancellation on the way to the next run ends the chain", func(t *testing.T) {
		run := start(t, engine, func(ctx *fusee.Context, round int) (string, error) {
			if round > 0 {
				return "next", nil
			}
			defer ctx.Shield(func() error { return ctx.Sleep("", time.Hour) })
			return Script.ContinueAsNew(ctx, 1)
		})
		ok(t, run.Cancel(t.Context(), ""))
		is(t, errorOf(run.Result(t.Context())), fusee.ErrWorkflowCancelled)
	})
	t.Run("a run waits for the cleanup of a handler's task", func(t *testing.T) {
		run := start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
			var f *fusee.Future[none]
			Poke.Handle(ctx, func(ctx *fusee.Context, _ int) error {
				f = task(ctx, func() error {
					return errors.Join(ctx.Sleep("", 2*time.Hour), ctx.Sleep("", time.Hour), mark(ctx, "undo"))
				})
				return nil
			})
			defer func() { f.Cancel() }()
			return "", ctx.Sleep("", time.Hour)
		})
		ok(t, Poke.Send(t.Context(), run, 1))
		returns(t, run, "")
		equal(t, stepsOf(t, run), "undo")
	})
	t.Run("All waits for subtasks and reports a failed cleanup", func(t *testing.T) {
		run := start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
			defer mark(ctx, "after")
			return "", errorOf(fusee.All(ctx, task(ctx, func() error {
				task(ctx, func() error { return errors.Join(ctx.Sleep("", time.Hour), mark(ctx, "a"), mark(ctx, "b")) })
				return errors.Join(ctx.Sleep("", time.Hour), errSoldOut)
			})))
		})
		ok(t, run.Cancel(t.Context(), ""))
		is(t, errorOf(run.Result(t.Context())), fusee.ErrWorkflowFailed, errSoldOut)
		equal(t, stepsOf(t, run), "a b after")
	})
	t.Run("a signal passes through a pending wait to a handler that counts as running", func(t *testing.T) {
		run := start(t, engine, func(ctx *fusee.Context, got int) (string, error) {
			first, second := Poke.StartWait(ctx, fusee.Forever), Poke.StartWait(ctx, fusee.Forever)
			_ = ctx.Sleep("", time.Hour)
			first.Cancel()
			isReady := second.Ready()
			second.Cancel()
			Poke.Handle(ctx, func(ctx *fusee.Context, n int) error { got = must(fusee.Step(ctx, "a", echo, n)); return nil })
			err := ctx.Condition(ctx.HandlersDone, fusee.Forever)
			return fmt.Sprint(isReady, got), err
		})
		ok(t, Poke.Send(t.Context(), run, 7))
		returns(t, run, "true 7")
	})
	t.Run("a race of two buffered signals loses neither", func(t *testing.T) {
		run := start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
			_ = ctx.Sleep("", time.Hour)
			winner := must(fusee.Race(ctx, Poke.StartWait(ctx, fusee.Forever), Poke.StartWait(ctx, fusee.Forever)))
			next, err := Poke.Wait(ctx, 0)
			return fmt.Sprint(winner, next), err
		})
		ok(t, cmp.Or(Poke.Send(t.Context(), run, 1), Poke.Send(t.Context(), run, 2)))
		returns(t, run, "0 2")
	})
	t.Run("an empty signal is no timeout and a wrong one stays unread", func(t *testing.T) {
		run := start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
			empty := errorOf(fusee.Signal[none]("go").Wait(ctx, time.Hour))
			return fmt.Sprint(empty, must(Poke.Wait(ctx, 0)), errors.Is(errorOf(Poke.Wait(ctx, -1)), fusee.ErrTimeout)), nil
		})
		ok(t, fusee.Signal[string]("poke").Send(t.Context(), run, "seven"))
		ok(t, Poke.Send(t.Context(), run, 7))
		ok(t, fusee.Signal[none]("go").Send(t.Context(), run, none{}))
		returns(t, run, "<nil> 7 true")
	})
	t.Run("the next run gets the signals that its input lacks", func(t *testing.T) {
		const other = fusee.Signal[int]("other")
		run := start(t, engine, func(ctx *fusee.Context, sum int) (string, error) {
			Poke.Handle(ctx, func(_ *fusee.Context, n int) error { sum += n; return nil })
			wait := other.StartWait(ctx, 24*time.Hour)
			_ = ctx.Sleep("", time.Hour)
			if ctx.Info().Ordinal > 1 {
				return fmt.Sprint(sum, must(wait.Get())), nil
			}
			defer ctx.Sleep("cleanup", time.Hour)
			return Script.ContinueAsNew(ctx, sum)
		})
		ok(t, cmp.Or(Poke.Send(t.Context(), run, 1), other.Send(t.Context(), run, 5)))
		engine.Skip(90 * time.Minute)
		ok(t, Poke.Send(t.Context(), run, 10))
		returns(t, run, "11 5")
	})
	t.Run("the next run finds a child", func(t *testing.T) {
		scripts.Store("child", func(ctx *fusee.Context, _ int) (string, error) { return "done", ctx.Sleep("", time.Hour) })
		returns(t, start(t, engine, func(ctx *fusee.Context, round int) (string, error) {
			if round > 0 {
				return Script.GetChild(ctx, "child").Get()
			}
			must(0, Script.StartChild(ctx, "child", 0).Started())
			return Script.ContinueAsNew(ctx, 1)
		}), "done")
	})
}

type errorList []error

func (l errorList) Error() string          { return "several errors" }
func (l errorList) WrappedErrors() []error { return l }

// A hidingError shows its cause only through As.
type hidingError struct{ error }

func (e hidingError) As(target any) bool { return errors.As(e.error, target) }

func TestErrors(t *testing.T) {
	t.Parallel()
	engine := fuseetest.Open(t, newConfig())
	again := fusee.StartOptions{Reuse: fusee.ReuseAllowFailedOnly}

	t.Run("Is and As see through wrapping and retries", func(t *testing.T) {
		original := errors.Join(io.EOF, errorList{errSoldOut, &declined{1<<63 - 1}})
		for range 20 {
			original = fmt.Errorf("layer: %w", original)
		}
		_, err := start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
			return "", fmt.Errorf("checkout: %w", failWith(ctx, original, fusee.Attempts(2)))
		}).Result(t.Context())
		is(t, err, fusee.ErrWorkflow, fusee.ErrRetriesExhausted, io.EOF, errSoldOut, fusee.ErrorKind("Declined"))
		var found *declined
		equal(t, errors.As(err, &found) && !errors.Is(err, io.ErrClosedPipe), true)
		equal(t, found.Code, 1<<63-1)
		found, ok := errors.AsType[*declined](err)
		equal(t, ok && found.Code == 1<<63-1, true)
	})
	t.Run("a copy matches what its original does", func(t *testing.T) {
		original := errors.Join(&url.Error{Op: "Get", Err: syscall.ENOENT}, errors.New("sold out"))
		returns(t, start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
			err, found := failWith(ctx, original), &url.Error{}
			errors.As(err, &found)
			return fmt.Sprint(found.Op, errors.Is(found.Err, fs.ErrNotExist), errors.Is(err, errSoldOut), errors.Is(err, &url.Error{})), nil
		}), "Gettrue false false")
	})
	t.Run("a library's own As counts", func(t *testing.T) {
		returns(t, start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
			found := &declined{}
			errors.As(failWith(ctx, hidingError{&declined{51}}), &found)
			return fmt.Sprint(found.Code), nil
		}), "51")
	})
	t.Run("a restored error has its own causes and none of its siblings", func(t *testing.T) {
		for want, cause := range map[string]error{"true false false": nil, "false true false": fmt.Errorf("read: %w", io.EOF)} {
			describe := func(err error) string {
				found := &url.Error{Err: errSoldOut}
				errors.As(err, &found)
				return fmt.Sprint(found.Err == nil, errors.Is(found.Err, io.EOF), errors.Is(found.Err, errSoldOut))
			}
			_, err := start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
				err := failWith(ctx, errors.Join(&url.Error{Err: cause}, errSoldOut))
				return "", fmt.Errorf("%s: %w", describe(err), err)
			}, again).Result(t.Context())
			is(t, err, errSoldOut)
			contains(t, err, want)
			equal(t, describe(err), want)
		}
	})
	t.Run("workflow code gets the fields of an error with the masks of its message", func(t *testing.T) {
		const link = "https://pay.example/confirm?token=abc123"
		returns(t, start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
			found := &url.Error{}
			errors.As(failWith(ctx, &url.Error{URL: link, Err: io.EOF}), &found)
			return found.URL, nil
		}), "https://pay.example/confirm?token=***")
	})
	t.Run("a panic is retried and verdicts steer the retries", func(t *testing.T) {
		returns(t, start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
			began := ctx.Now()
			_, err := fusee.Step(ctx, "flaky", func(ctx context.Context, _ none) (int, error) {
				switch fusee.AttemptOf(ctx).Number {
				case 1:
					panic("oops")
				case 2:
					return 0, fusee.RetryAfter(io.EOF, 5*time.Hour)
				}
				return 0, fmt.Errorf("%w: %w", fusee.RetryAfter(io.EOF, 0), fusee.NonRetryable(errSoldOut))
			}, none{}, fusee.StepOptions{Retry: &fusee.Retry{Initial: time.Hour}}, fusee.Attempts(fusee.Unlimited), fusee.StepOptions{Timeout: fusee.Forever})
			return fmt.Sprint(err, ctx.Now().Sub(began).Round(time.Hour)), nil
		}), "EOF: sold out 6h0m0s")
	})
	t.Run("the error within RetryAfter is kept", func(t *testing.T) {
		is(t, errorOf(start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
			return "", failWith(ctx, fusee.RetryAfter(errSoldOut, time.Second), fusee.Attempts(2))
		}).Result(t.Context())), errSoldOut)
	})
	t.Run("later options add to earlier ones", func(t *testing.T) {
		slow := func(ctx context.Context, _ none) (string, error) {
			if _, hasDeadline := ctx.Deadline(); !hasDeadline || !fusee.InStep(ctx) {
				return "", io.EOF
			}
			return "", fuseetest.Sleep(ctx, time.Hour)
		}
		is(t, errorOf(start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
			return fusee.Step(ctx, "slow", slow, none{}, fusee.StepOptions{Timeout: time.Minute}, fusee.Attempts(2))
		}).Result(t.Context())), fusee.ErrRetriesExhausted, fusee.ErrStepTimeout)
	})
	t.Run("a result that cannot be stored is not retried", func(t *testing.T) {
		engine := fuseetest.Open(t, lenient(newConfig()))
		for i, result := range []any{map[string]int{"\xff": 1}, strings.Repeat("x", 5<<20)} {
			is(t, errorOf(start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
				code := func(context.Context, none) (any, error) { return result, nil }
				return "", errorOf(fusee.Step(ctx, "bad", code, none{}, fusee.Attempts(3)))
			}, again).Result(t.Context())), fusee.ErrPayload)
			equal(t, len(fuseetest.Calls[none](engine, "bad")), i+1)
		}
	})
}

func TestAnEvictionPerformsNoStepAndLogsNothing(t *testing.T) {
	t.Parallel()
	var log logBuffer
	config := newConfig()
	config.Logger = slog.New(slog.NewTextHandler(&log, nil))
	engine := fuseetest.Open(t, lenient(config))
	run := start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
		defer func() {
			_ = recover()
			ctx.Logger().Info("leaving")
			_ = mark(ctx, "undo")
		}()
		fusee.StartStep(ctx, "loose", func(context.Context, none) (int, error) {
			ctx.Logger().Info("stepping")
			return 0, errSoldOut
		}, none{})
		task(ctx, func() error { return ctx.Sleep("", fusee.Forever) })
		ctx.Logger().With("a", 1).Info("waiting")
		return "", ctx.Sleep("", time.Hour)
	})
	engine.Crash()
	engine.Skip(time.Minute)
	equal(t, len(fuseetest.Calls[none](engine, "undo")), 0)
	returns(t, run, "")
	equal(t, len(fuseetest.Calls[none](engine, "undo")), 1)
	for _, line := range []string{"waiting", "stepping", "leaving", "has not called its Get", "code=cancelled-tasks"} {
		if strings.Count(log.String(), line) != 1 {
			t.Errorf("%q is not there once:\n%s", line, &log)
		}
	}
}
