package manual

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"fusee.invalid/fusee"
)

const (
	Overdue = fusee.Workflow[Invoice, Invoice]("overdue")
	Export  = fusee.Workflow[string, string]("export")
)

// begin values/types
type Invoice struct {
	Items []string  `json:"items"`
	Cents int       `json:"cents"`
	Due   time.Time `json:"due"`
}

func extend(_ context.Context, invoice Invoice) (Invoice, error) {
	invoice.Cents += 250
	invoice.Due = invoice.Due.AddDate(0, 0, 7)
	return invoice, nil
}

func overdue(ctx *fusee.Context, invoice Invoice) (Invoice, error) {
	return fusee.Step(ctx, "extend", extend, invoice)
}

// end values/types

// begin values/converter
type Fraction struct{ numerator, denominator int }

func (f Fraction) MarshalText() ([]byte, error) {
	return fmt.Appendf(nil, "%d/%d", f.numerator, f.denominator), nil
}

func (f *Fraction) UnmarshalText(text []byte) error {
	_, err := fmt.Sscanf(string(text), "%d/%d", &f.numerator, &f.denominator)
	return err
}

// end values/converter

// begin values/field
type Customer struct {
	Name  string `json:"name"`
	Phone string `json:"phone,omitempty"` // Older runs have stored no phone.
}

// end values/field

// begin values/large
func render(_ context.Context, folder string) (string, error) {
	path := filepath.Join(folder, "export.csv")
	return path, os.WriteFile(path, []byte(strings.Repeat("tea,990\n", 1_000_000)), 0o644)
}

func export(ctx *fusee.Context, folder string) (string, error) {
	return fusee.Step(ctx, "render", render, folder)
}

// end values/large
