package values

// This file decides which types the direct reader takes, and how it reads each of their parts.

import (
	"encoding/json"
	"reflect"
	"regexp"
	"strings"
	"sync"
)

// A plan says how the direct reader reads a type.
type plan struct {
	read   func(*reader, *plan, reflect.Value) bool
	item   *plan // Of a pointer, a slice or a map.
	fields []plannedField
}

type plannedField struct {
	prefix string // The quoted key and its colon.
	index  []int
	plan   *plan
}

var (
	plans sync.Map // By reflect.Type: a *plan, which is nil if only the general path reads the type.
	// encoding/json accepts such a key in a tag, and writes it without an escape.
	plainKey = regexp.MustCompile(`^[\w$@.-]+$`)
)

// planOf returns nil if the direct reader does not take a part of the type, or would gain nothing.
func planOf(t reflect.Type) *plan {
	known, ok := plans.Load(t)
	if !ok {
		var p *plan
		if !shapeOf(t).readsItself && !isUntyped(t) {
			p = planner{}.plan(t)
		}
		known, _ = plans.LoadOrStore(t, p)
	}
	return known.(*plan)
}

// A planner has the plans that it has begun, because a type may refer to itself.
type planner map[reflect.Type]*plan

func (begun planner) plan(t reflect.Type) *plan {
	if p, ok := begun[t]; ok {
		return p
	}
	p, s := &plan{}, shapeOf(t)
	begun[t] = p
	switch kind := t.Kind(); {
	case s.readsItself && t.Name() == "": // encoding/json finds an inherited method only behind a pointer.
		return nil
	case s.readsItself, t == reflect.TypeFor[json.Number]():
		p.read = (*reader).delegated
	case t == reflect.TypeFor[[]byte]():
		p.read = (*reader).base64
	case s.isOneWay || s.inexact != nil:
		return nil
	case isUntyped(t):
		p.read = (*reader).untyped
	case kind == reflect.Bool:
		p.read = (*reader).boolean
	case kind <= reflect.Float64:
		p.read = (*reader).number
	case kind == reflect.String:
		p.read = (*reader).text
	case kind == reflect.Struct:
		return begun.withFields(p, t)
	case kind == reflect.Pointer && t.Name() == "": // A named pointer hides its item's methods.
		p.read = (*reader).pointer
		return begun.withItem(p, t)
	case kind == reflect.Slice && t.Elem().Kind() != reflect.Uint8:
		p.read = (*reader).list
		return begun.withItem(p, t)
	case kind == reflect.Map && t.Key().Kind() == reflect.String && !shapeOf(t.Key()).readsItself:
		p.read = (*reader).entries
		return begun.withItem(p, t)
	default:
		return nil
	}
	return p
}

func (begun planner) withItem(p *plan, t reflect.Type) *plan {
	if p.item = begun.plan(t.Elem()); p.item == nil {
		return nil
	}
	return p
}

func (begun planner) withFields(p *plan, t reflect.Type) *plan {
	p.read = (*reader).object
	zero := reflect.Zero(t)
	for _, f := range shapeOf(t).fields {
		_, behindPointer := zero.FieldByIndexErr(f.Index)
		isQuoted := strings.Contains(f.Tag.Get("json"), ",string")
		part := begun.plan(f.Type)
		if part == nil || behindPointer != nil || isQuoted || !plainKey.MatchString(f.key) {
			return nil
		}
		p.fields = append(p.fields, plannedField{`"` + f.key + `":`, f.Index, part})
	}
	return p
}

// isUntyped reports whether a type takes any items, so that checkFit can find nothing in them.
func isUntyped(t reflect.Type) bool {
	return t == reflect.TypeFor[any]() || t == reflect.TypeFor[[]any]() || t == reflect.TypeFor[map[string]any]()
}
