package main

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"
	"time"

	"fusee.invalid/fusee"
)

// A value stays JSON, because the suite compares the order of keys.
type value = json.RawMessage

// fields is an instruction or a request. Which fields it has depends on its kind.
type fields map[string]value

type program = []fields

func must[T any](result T, err error) T {
	if err != nil {
		panic(err)
	}
	return result
}

func jsonOf(given any) value { return must(json.Marshal(given)) }

func get[T any](f fields, name string) (result T) {
	if f.has(name) {
		must(0, json.Unmarshal(f[name], &result))
	}
	return result
}

func (f fields) has(name string) bool    { return f[name] != nil }
func (f fields) text(name string) string { return get[string](f, name) }
func (f fields) is(name string) bool     { return string(f[name]) == "true" }

func (f fields) time(name string) time.Time { return time.UnixMilli(get[int64](f, name)) }

func (f fields) duration(name string) time.Duration {
	if days, ok := strings.CutSuffix(f.text(name), "d"); ok {
		return time.Duration(must(strconv.Atoi(days))) * 24 * time.Hour
	}
	if !f.has(name) {
		return fusee.Forever
	}
	return must(time.ParseDuration(f.text(name)))
}

// optionsOf reads options that have the names and the forms of the host protocol.
func optionsOf[T any](given fields) (options T) {
	decoder := json.NewDecoder(bytes.NewReader(jsonOf(translated(given))))
	decoder.DisallowUnknownFields()
	must(0, decoder.Decode(&options))
	return options
}

func translated(given fields) map[string]any {
	const durations = " timeout heartbeat initial max within delay timeout_grace queue_timeout debounce debounce_max" +
		" per every offset catchup jitter "
	result := map[string]any{}
	for name, raw := range given {
		key := strings.ReplaceAll(name, "_", "")
		result[key] = raw
		switch {
		case name == "pool":
			delete(result, key)
		case name == "retry":
			result[key] = translated(get[fields](given, name))
		case name == "jitter" && string(raw) == "0":
			result[key] = fusee.NoJitter
		case name == "attempts" && string(raw) == "null":
			result[key] = fusee.Unlimited
		case name == "queue_key":
			result[key] = strings.Trim(string(raw), `"`)
		case raw[0] == '"' && strings.Contains(durations, " "+name+" "):
			result[key] = given.duration(name)
		}
	}
	return result
}
