package main

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func render(t *testing.T, typeComment, fieldComment string) (string, error) {
	t.Chdir(t.TempDir())
	for name, code := range map[string]string{
		"shop.go":      "// " + typeComment + "\ntype Cart[T any] struct {\nItems []T // " + fieldComment + "\n}\nfunc (*Cart[T]) Pay() {}",
		"shop_test.go": "func ExampleCart_Pay() {\nprint(1 < 2)\n// Output: true\n}",
	} {
		if err := os.WriteFile(name, []byte("package shop\n\n"+code), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := write("site", ""); err != nil {
		return "", err
	}
	html, err := os.ReadFile("site/index.html")
	return string(html), err
}

func TestAPageHasItsLinksAndExamples(t *testing.T) {
	html, err := render(t, "See [Cart.Pay] and [shop.Cart.Items].", "In order.")
	for _, part := range []string{
		`href="index.html#Cart.Pay"`, `id="Cart.Pay"`, `href="index.html#Cart"`, `id="Cart"`,
		"Items []T // In order.", "<pre>print(1 &lt; 2)\n// Output: true</pre>",
	} {
		if !strings.Contains(html, part) {
			t.Errorf("the page lacks %q: %v\n%s", part, err, html)
		}
	}
}

func TestABrokenLinkIsAnError(t *testing.T) {
	for _, comments := range [][2]string{{"See [Gone].", ""}, {"See [shop.Gone].", ""}, {"", "See [Cart.Gone]."}} {
		if _, err := render(t, comments[0], comments[1]); !strings.Contains(fmt.Sprint(err), "Gone] has no target") {
			t.Errorf("%q: got %v", comments, err)
		}
	}
}
