package main

import (
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// tool is the path of the built command.
var tool string

func TestMain(m *testing.M) {
	dir := must(os.MkdirTemp("", "fuseevet"))
	defer os.RemoveAll(dir)
	tool = filepath.Join(dir, "fuseevet")
	must(exec.Command("go", "build", "-o", tool).Output())
	m.Run()
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func vet(dir, target string) (string, error) {
	output, err := exec.Command("go", "-C", dir, "vet", "-vettool="+tool, target).CombinedOutput()
	return string(output), err
}

func TestItReportsExactlyTheMarkedLines(t *testing.T) {
	source := strings.Split(string(must(os.ReadFile("testdata/workflows.go"))), "\n")
	for _, target := range []string{"./...", "workflows.go"} {
		output, err := vet("testdata", target)
		wanted := 0
		for i, line := range source {
			if _, text, isMarked := strings.Cut(line, "// want "); isMarked {
				wanted++
				if !must(regexp.MatchString(fmt.Sprintf(`workflows.go:%d:\d+: .*%s`, i+1, text), output)) {
					t.Errorf("%s: line %d has no finding with %q", target, i+1, text)
				}
			}
		}
		if err == nil || strings.Count(output, ": workflow code ") != wanted {
			t.Errorf("%s: want a failure with %d findings, got %v:\n%s", target, wanted, err, output)
		}
	}
}

func TestTheExamplesPass(t *testing.T) {
	for _, folder := range []string{"go_shop", "manual/go"} {
		if output, err := vet("../../examples/"+folder, "./..."); err != nil {
			t.Error(output)
		}
	}
}

// The first block of the guide is a program, and the others are declarations that add to it.
func TestTheGuidesCodePasses(t *testing.T) {
	blocks := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllSubmatch(must(os.ReadFile("../../docs/languages/go.md")), -1)
	rest := "import \"fusee.invalid/fusee\"\n"
	for _, block := range blocks[1:] {
		rest += string(block[1])
	}
	for library := range strings.FieldsSeq("context errors fmt log/slog maps net/http os os/signal slices" +
		" strings syscall testing time fusee.invalid/fusee/fuseetest") {
		if must(regexp.MatchString(`\b`+path.Base(library)+`\.[A-Z]`, rest)) {
			rest = fmt.Sprintf("import %q\n%s", library, rest)
		}
	}
	dir := t.TempDir()
	for name, text := range map[string]string{
		"go.mod":       strings.Replace(string(must(os.ReadFile("testdata/go.mod"))), "../../", fmt.Sprintf("%q", must(filepath.Abs(".."))), 1),
		"main.go":      string(blocks[0][1]),
		"main_test.go": "package main\n" + rest,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if output, err := vet(dir, "./..."); err != nil {
		t.Fatal(output)
	}
}
