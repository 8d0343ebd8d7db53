// Command checker asks Porcupine whether the history of each key is linearizable.
//
//	checker HISTORY
//
// It prints a JSON object with the verdict for each key: Ok, Illegal, or Unknown if the search took
// too long. For an illegal key, it draws the operations in HISTORY.KEY.html.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"math"
	"os"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

const searchTimeout = time.Minute

// read returns the operations of each key. Keys are independent, so each is checked alone.
func read(lines io.Reader) (map[string][]porcupine.Operation, error) {
	keys := map[string][]porcupine.Operation{}
	rowEnds := map[string][]int64{}
	decoder := json.NewDecoder(lines)
	decoder.DisallowUnknownFields()
	for line := 1; ; line++ {
		var op operation
		if err := decoder.Decode(&op); errors.Is(err, io.EOF) && line > 1 {
			return keys, nil
		} else if err != nil {
			return nil, fmt.Errorf("line %d is no operation: %w", line, err)
		}
		if effects[op.Kind] == nil {
			return nil, fmt.Errorf("line %d has the unknown kind %q", line, op.Kind)
		}
		// An operation without an answer may take effect at any later time, even after all others.
		end := int64(math.MaxInt64)
		if op.EndedNs != nil {
			end = *op.EndedNs
		}
		// The drawing needs operations that overlap to be in different rows.
		row := slices.IndexFunc(rowEnds[op.Key], func(ended int64) bool { return ended < op.BeganNs })
		if row < 0 {
			row, rowEnds[op.Key] = len(rowEnds[op.Key]), append(rowEnds[op.Key], 0)
		}
		rowEnds[op.Key][row] = end
		keys[op.Key] = append(keys[op.Key], porcupine.Operation{ClientId: row, Input: op, Call: op.BeganNs, Return: end})
	}
}

func check(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	keys, err := read(file)
	if err != nil {
		return err
	}
	verdicts := map[string]porcupine.CheckResult{}
	for key, operations := range keys {
		verdict, orders := porcupine.CheckOperationsVerbose(model, operations, searchTimeout)
		verdicts[key] = verdict
		if verdict == porcupine.Illegal {
			if err := porcupine.VisualizePath(model, orders, path+"."+key+".html"); err != nil {
				return err
			}
		}
	}
	return json.NewEncoder(os.Stdout).Encode(verdicts)
}

func main() {
	log.SetFlags(0)
	if len(os.Args) != 2 {
		log.Fatal("usage: checker HISTORY")
	}
	if err := check(os.Args[1]); err != nil {
		log.Fatalf("%s: %v", os.Args[1], err)
	}
}
