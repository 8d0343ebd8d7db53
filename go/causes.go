package fusee

// A tree of errors is recorded as one chain, in which the siblings of an error follow its causes.
// If a registered error has a field for its cause, its data says where those causes end.

import (
	"encoding/json"
	"reflect"
	"slices"

	"fusee.invalid/fusee/internal/values"
	"fusee.invalid/fusee/internal/wire"
)

const (
	// causesKey has the number of an error's own causes. Without it, the rest of the chain is its own.
	causesKey = "$causes"
	// causesDropped is that number if the chain has no room for any of the causes.
	causesDropped = -1
)

// countCauses marks the links of a shortened chain that others than their causes follow. The tree
// has all links before the shortening, and depths has the depth of each.
func countCauses(chain, tree []*wire.Error, depths []int) {
	for i, link := range chain {
		fields, earlier := splitCauses(ErrorKind(link.Type), link.Data)
		if fields == nil {
			continue
		}
		first, had, count := slices.Index(tree, link), 0, 0
		for j := first + 1; j < len(tree) && depths[j] > depths[first] && had < earlier; j++ {
			had++
			if slices.Contains(chain, tree[j]) {
				count++
			}
		}
		if count == 0 && (had > 0 || earlier == causesDropped) {
			count = causesDropped
		}
		if count != len(chain)-i-1 || earlier != treeMax {
			fields[causesKey], _ = json.Marshal(count)
			link.Data, _ = wire.Marshal(fields)
		}
	}
}

// splitCauses returns the fields of an error and the most causes that it can have. The fields are
// nil unless its registered type has a field for its cause.
func splitCauses(kind ErrorKind, data json.RawMessage) (fields map[string]json.RawMessage, count int) {
	count = treeMax
	known, _ := registry.byName.Load(kind)
	if t, ok := known.(reflect.Type); ok && values.HasCause(t) && json.Unmarshal(data, &fields) == nil {
		_ = json.Unmarshal(fields[causesKey], &count) // The key is usually absent.
		delete(fields, causesKey)
	}
	return fields, count
}

// restore returns the error as its registered type.
func (e *Error) restore(t reflect.Type) (reflect.Value, error) {
	fields, count := splitCauses(e.Kind, e.Data)
	if fields == nil {
		return values.DecodeError(t, e.Data, e.Cause)
	}
	cause := e.Cause
	if count == causesDropped { // The type's methods may not expect nil.
		cause = errorf(kindPlain, "the cause was not recorded")
	} else if count != treeMax {
		cause = firstLinks(cause, count)
	}
	var answers netAnswers
	if e.run == nil || e.run.keepsNetAnswers {
		_ = json.Unmarshal(fields[netAnswersKey], &answers) // The key is usually absent.
	}
	delete(fields, netAnswersKey)
	data, _ := wire.Marshal(fields)
	return values.DecodeError(t, data, answers.around(cause))
}

// firstLinks returns a copy of the beginning of a chain.
func firstLinks(chain error, count int) error {
	first, ok := chain.(*Error)
	if !ok || count <= 0 {
		return nil
	}
	link := *first
	link.Cause = firstLinks(link.Cause, count-1)
	return &link
}
