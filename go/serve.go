package fusee

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"fusee.invalid/fusee/internal/wire"
)

// ServeConfig has the options of [Engine.Serve].
type ServeConfig struct {
	Pools []string         // Each step is served in each of these, whatever pool its RemoteStep names.
	Steps []StepDefinition // The same definitions work for [Work].
	Slots int              // How many of their functions run at a time. The default is 1.
}

// Serve runs remote steps for pools until the engine closes. Any engine can serve: a standalone one,
// each replica of a group, a worker or a client. Serve returns at once, and ctx limits only that call.
func (e *Engine) Serve(ctx context.Context, config ServeConfig) error {
	s := e.session
	if config.Slots < 0 {
		return errorf(ErrConfig, "Slots is %d, but must not be negative", config.Slots)
	}
	added := &serving{pools: append([]string{}, config.Pools...), steps: map[string]servedStep{}}
	message := &wire.ServeMessage{Pools: added.pools, Steps: []string{}, Slots: cmp.Or(config.Slots, 1)}
	for _, d := range config.Steps {
		_, isListed := added.steps[d.fields.Name]
		code, err := d.codeFor(faithful(s.config.Codec), isListed)
		if err != nil {
			return err
		}
		added.steps[d.fields.Name] = servedStep{d.function, code}
		message.Steps = append(message.Steps, d.fields.Name)
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := s.served.add(added); err != nil { // An attempt may come before the reply.
		return err
	}
	answer, err := s.calls.ask(ctx, message)
	if err != nil && answer != nil { // Without an answer, the host may still send attempts.
		s.served.remove(added)
		if errors.Is(err, errInvalid) {
			return errorf(ErrConfig, "%v", err)
		}
	}
	return err
}

type servedStep struct {
	function *stepFunction // It tells one definition from another.
	code     stepCode
}

// A serving is what one call of Serve has asked for.
type serving struct {
	pools []string
	steps map[string]servedStep
}

// servedSteps has the steps that an engine runs for pools.
type servedSteps struct {
	mu       sync.Mutex
	servings []*serving
}

func (s *servedSteps) add(added *serving) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, pool := range added.pools {
		for name, step := range added.steps {
			if other := s.find(pool, name).function; other != nil && other != step.function {
				return errorf(ErrConfig, "the pool %q already has another definition of the step %q; rename one, or"+
					" serve it in another pool", pool, name)
			}
		}
	}
	s.servings = append(s.servings, added)
	return nil
}

func (s *servedSteps) remove(refused *serving) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.servings = slices.DeleteFunc(s.servings, func(one *serving) bool { return one == refused })
}

func (s *servedSteps) clear() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.servings = nil
}

// codeOf returns nil for a step that is not served.
func (s *servedSteps) codeOf(pool, name string) stepCode {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.find(pool, name).code
}

func (s *servedSteps) find(pool, name string) servedStep {
	for _, one := range s.servings {
		if step, ok := one.steps[name]; ok && slices.Contains(one.pools, pool) {
			return step
		}
	}
	return servedStep{}
}
