package main

import (
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
	"time"

	"fusee.invalid/fusee"
)

// converters has the instructions `decode` and `encode` for each type that crosses languages.
var converters = map[string]func(*fusee.Context, fields) (string, error){
	"int64":   converter(integer, show),
	"float":   converter(func(text string) float64 { return must(strconv.ParseFloat(text, 64)) }, show),
	"decimal": converter(show[string], show),
	"bytes":   converter(func(text string) []byte { return must(hex.DecodeString(text)) }, hex.EncodeToString),
	"time": converter(
		func(text string) time.Time { return time.UnixMilli(integer(text)).UTC() },
		func(at time.Time) string { return show(at.UnixMilli()) }),
	"duration": converter(
		func(text string) fusee.Duration { return fusee.Duration(must(time.ParseDuration(text + "ms"))) },
		func(d fusee.Duration) string { return show(time.Duration(d).Milliseconds()) }),
	"list": converter(
		func(text string) []string { return strings.Fields(text) },
		func(words []string) string { return strings.Join(words, " ") }),
}

func integer(text string) int64 { return must(strconv.ParseInt(text, 10, 64)) }

func show[T any](given T) string { return fmt.Sprint(given) }

func converter[T any](parse func(string) T, show func(T) string) func(*fusee.Context, fields) (string, error) {
	return func(ctx *fusee.Context, it fields) (string, error) {
		kind, text := it.text("type"), it.text("text")
		if it.text("do") == "encode" {
			return fusee.RemoteStep[T, string]{Pool: "python", Name: "show " + kind}.Call(ctx, parse(text))
		}
		made, err := fusee.RemoteStep[string, T]{Pool: "python", Name: "make " + kind}.Call(ctx, text)
		return show(made), err
	}
}
