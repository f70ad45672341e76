package recoverycmd

import (
	"fmt"
	"strings"
	"testing"
)

func TestImportInput(t *testing.T) {
	const a, header = `{"key":"YQ==","value":"MQ=="}`, `{"header":{"cluster_id":14841639068965178418,"revision":7}`
	for input, want := range map[string]string{
		a + a: "[a=1]",
		header + `,"kvs":[{"key":"Yg==","lease":7587890000000000001},` + a + `],"count":2}`: "[a=1 b=]",
		`{"header":{"cluster_id":"cdf818194e3a8c32"},"kvs":[` + a + `]}` + header + "}":     "[a=1]",

		" \n":                                   "the input is empty",
		header + "}":                            "the input has no keys",
		header + `,"count":3}`:                  "--count-only",
		header + `,"kvs":[{"key":"YQ=="}]}`:     "--keys-only",
		header + `,"kvs":[{"value":"YQ=="}]}`:   "it has an empty key",
		header + `,"kvs":[` + a:                 "unexpected EOF",
		a + `{"key":"YQ=="}`:                    "record 2 is not from",
		a + `{"key":"YQ==","value":"Mg=="}`:     `the key "a" twice`,
		a + `{"key":"not base64","value":"Mg"}`: "record 2 is not from",
		"/a\n1\n":                               "record 1 is not from",
		"null":                                  "it lacks a key",
	} {
		var in importInput
		err := in.read(strings.NewReader(input))
		var pairs []string
		for _, k := range in.keys {
			pairs = append(pairs, fmt.Sprintf("%s=%s", k.Key, k.Value))
		}
		got := fmt.Sprint(pairs)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", input, got, want)
		}
	}
}
