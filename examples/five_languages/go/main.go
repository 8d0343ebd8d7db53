// Worker runs the step of the pool "go". Its argument is the URL of the engine's HTTP API.
package main

import (
	"context"
	"fmt"
	"log"
	"math/big"
	"os"
	"slices"
	"time"

	"fusee.invalid/fusee"
)

type Parcel struct {
	Serial int64     `json:"serial"`
	Value  string    `json:"value"` // Go has no decimal type, and the JSON of a big.Rat is a fraction.
	Due    time.Time `json:"due"`
	Seal   []byte    `json:"seal"`
}

var Stamp = fusee.RemoteStep[Parcel, Parcel]{Pool: "go", Name: "stamp"}

func stamp(_ context.Context, parcel Parcel) (Parcel, error) {
	value, ok := new(big.Rat).SetString(parcel.Value)
	if !ok {
		return Parcel{}, fmt.Errorf("%q is not a decimal", parcel.Value)
	}
	slices.Reverse(parcel.Seal)
	return Parcel{
		Serial: parcel.Serial * 3,
		Value:  value.Add(value, big.NewRat(1, 10)).FloatString(2),
		Due:    parcel.Due.Add(24*time.Hour + time.Millisecond),
		Seal:   append(parcel.Seal, 'G'),
	}, nil
}

func main() {
	config := fusee.WorkerConfig{URLs: os.Args[1:], Steps: []fusee.StepDefinition{Stamp.Define(stamp)}}
	log.Fatal(fusee.Work(context.Background(), config))
}
