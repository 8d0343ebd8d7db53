package values

import (
	"errors"
	"testing"
)

func TestOnlyACutTextIsTheLesserLoss(t *testing.T) {
	const text = "å€😀 and 😀€å"
	var cuts []string
	for start := range len(text) {
		for end := start; end <= len(text); end++ {
			cuts = append(cuts, text[start:end], "…"+text[start:end]+"…")
		}
	}
	for _, cut := range cuts {
		if lossOfText(cut) != lossOfCutText {
			t.Errorf("%q is taken for binary data", cut)
		}
	}
	for _, other := range []string{"\xff", "Bl\xe5b\xe6r", "\x80a\x80", "\x80\x80\x80\x80", "\xed\xa0\x80", "\xc0\x80"} {
		if lossOfText(other) != lossOfBytes {
			t.Errorf("%q is taken for a cut text", other)
		}
	}
}

func TestACutTextIsStillRefusedInTheCodeOfAnOldRunAndAsAKey(t *testing.T) {
	accept := func(Loss) error { return nil }
	if _, err := Encode(nil, "\xc3", accept); !errors.Is(err, errText) {
		t.Errorf("an old run got %v", err)
	}
	if _, err := Encode(Faithful{}, map[string]int{"\xc3": 1}, accept); !errors.Is(err, errText) {
		t.Errorf("a key got %v", err)
	}
	if _, err := EncodeResult(nil, "\xc3", accept); err != nil {
		t.Errorf("a step's result got %v", err)
	}
}
