package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// check builds the interpreter with a flag, and returns what the suite says of it.
func check(t *testing.T, flag string, args ...string) (verdict string, hasPassed bool) {
	t.Helper()
	interpreter := filepath.Join(t.TempDir(), "interpreter")
	if text, err := exec.Command("go", "build", flag, "-o", interpreter).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	args = append(append([]string{"-m", "conformance", "check"}, args...), "--", interpreter)
	runner := exec.Command(".venv/bin/python", args...)
	runner.Dir = "../../.."
	text, err := runner.CombinedOutput()
	if runner.ProcessState == nil {
		t.Fatalf("%v; `.ci/run go` installs the runner", err)
	}
	return string(text[max(0, len(text)-6000):]), err == nil
}

func TestScenariosGivePythonsJournals(t *testing.T) {
	if verdict, hasPassed := check(t, "-race=false"); !hasPassed {
		t.Fatal(verdict)
	}
}

func TestGeneratedProgramsGivePythonsJournals(t *testing.T) {
	if verdict, hasPassed := check(t, "-race=false", "--seeds", "0:20"); !hasPassed {
		t.Fatal(verdict)
	}
}

func TestTheSuiteCatchesPlantedBugs(t *testing.T) {
	for _, bug := range []struct{ name, file, right, wrong, scenario string }{
		{"the newest task runs first", "tasks.go", "append(x.ready, t)", "append([]*task{t}, x.ready...)", "all of chains"},
		{"a cancellation enters a shield", "context.go", "newScope(nil)", "newScope(outer)", "a shield finishes its steps"},
		{"a replay draws anew", "context.go", "value, *recorded =", "_, *recorded =", "drawn values are the same on replay"},
	} {
		t.Run(bug.name, func(t *testing.T) {
			original, dir := must(filepath.Abs("../../"+bug.file)), t.TempDir()
			source := string(must(os.ReadFile(original)))
			if strings.Count(source, bug.right) != 1 {
				t.Fatalf("%s does not have %q once", bug.file, bug.right)
			}
			must(0, os.WriteFile(dir+"/bug.go", []byte(strings.Replace(source, bug.right, bug.wrong, 1)), 0o600))
			overlay := jsonOf(map[string]any{"Replace": map[string]string{original: dir + "/bug.go"}})
			must(0, os.WriteFile(dir+"/overlay.json", overlay, 0o600))

			verdict, hasPassed := check(t, "-overlay="+dir+"/overlay.json", "--mode", "standalone", "--only", bug.scenario)

			if hasPassed || !strings.Contains(verdict, "differs") {
				t.Fatal(verdict)
			}
		})
	}
}
