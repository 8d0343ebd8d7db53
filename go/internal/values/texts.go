package values

// This file describes the loss of a string that is not UTF-8. encoding/json writes U+FFFD for each invalid byte.

import "unicode/utf8"

var (
	lossOfCutText = Loss{IsType: true, Text: "a string is cut within a UTF-8 character, so its stored copy has U+FFFD" +
		" for each byte of that part; cut it between characters, or use []byte to keep those bytes"}
	lossOfBytes = Loss{Text: "a string is not UTF-8, so its stored copy has U+FFFD for each invalid byte;" +
		" use []byte, or strings.ToValidUTF8"}
)

// lossOfText returns the loss of a string that is not UTF-8. A text that is cut, as by s[:100], keeps
// all its whole characters. It has at most the end of one character, and the beginning of another.
// Anything else may be binary data, which a mere warning would let a run corrupt.
func lossOfText(text string) Loss {
	var ends, beginnings int
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		if r == utf8.RuneError && size == 1 {
			size = len(text) - len(trimContinuation(text[1:]))
			switch {
			case !utf8.RuneStart(text[0]) && size < utf8.UTFMax:
				ends++
			case !utf8.FullRuneInString(text[:size]):
				beginnings++
			default:
				return lossOfBytes
			}
		}
		text = text[size:]
	}
	if ends > 1 || beginnings > 1 {
		return lossOfBytes
	}
	return lossOfCutText
}

// trimContinuation removes the leading bytes that cannot begin a character.
func trimContinuation(text string) string {
	for text != "" && !utf8.RuneStart(text[0]) {
		text = text[1:]
	}
	return text
}
