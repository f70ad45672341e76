package pages

import "testing"

func TestCommandOf_KeepsAClientsKeyText(t *testing.T) {
	for word, want := range map[string]string{
		"/app/":     "troupectl get /app/",
		"":          "troupectl get ''",
		"a b;$(id)": "troupectl get 'a b;$(id)'",
		"it's":      `troupectl get 'it'"'"'s'`,
		"--prefix":  "troupectl get -- --prefix",
		"a\nb":      "",
		"\x1b[2J":   "",
		"\xff":      "",
	} {
		if got, typable := commandOf("get", word), isTypable(word); typable != (want != "") || typable && got != want {
			t.Errorf("%q: got %q, %t", word, got, typable)
		}
	}
}
