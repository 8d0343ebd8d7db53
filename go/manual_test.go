package fusee_test

import (
	"fmt"
	"go/format"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The first block of the guide is a program, and the others are declarations that add to it.
func TestTheGuidesCodeWorksInANewModule(t *testing.T) {
	t.Parallel()
	page, dir := string(must(os.ReadFile("../docs/languages/go.md"))), t.TempDir()
	var blocks []string
	for _, match := range regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(page, -1) {
		equal(t, match[1], string(must(format.Source([]byte(match[1])))))
		blocks = append(blocks, match[1])
	}
	rest := "import \"fusee.invalid/fusee\"\n" + strings.Join(blocks[1:], "\n")
	for library := range strings.FieldsSeq("context errors fmt os os/signal syscall testing time fusee.invalid/fusee/fuseetest") {
		if strings.Contains(rest, path.Base(library)+".") {
			rest = fmt.Sprintf("import %q\n%s", library, rest)
		}
	}
	ok(t, os.WriteFile(filepath.Join(dir, "main.go"), []byte(blocks[0]), 0o600))
	ok(t, os.WriteFile(filepath.Join(dir, "main_test.go"), []byte("package main\n"+rest), 0o600))
	run := func(args ...string) string {
		return output(t, exec.Command("go", append([]string{"-C", dir}, args...)...))
	}
	run("mod", "init", "shop")
	run("mod", "edit", "-require", "fusee.invalid/fusee@v0.0.0", "-replace", "fusee.invalid/fusee="+must(os.Getwd()))

	printed := run("run", ".")
	contains(t, page, "    $ go run .\n    "+strings.ReplaceAll(strings.TrimSpace(printed), "\n", "\n    ")+"\n\n")
	equal(t, "charging 990\n"+run("run", "."), printed)
	run("test")
}
