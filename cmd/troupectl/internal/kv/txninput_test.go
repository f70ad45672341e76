//go:build unix

package kv

import (
	"io"
	"os"
	"strings"
	"testing"

	"troupe/cmd/troupectl/internal/cli"
)

func TestTxn_RefusesAFurtherOperationWithoutWaitingForIt(t *testing.T) {
	const whole = "\nput a 1\n\n\n"
	for input, refused := range map[string]bool{
		whole:               false,
		whole + "\n \t\r\n": false,
		whole + whole:       true,
		whole + strings.Repeat("\n", 5000) + "del x":   true,
		whole + "# put a 2\nEOF\nthat's all":           false,
		whole + "# next\n  put a \"2":                  true,
		"mod(\"a\") = \"0\"\n\n\nput a 1\n\nget a\n\n": true,
	} {
		in, out, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		defer in.Close()
		defer out.Close()
		if _, err := out.WriteString(input); err != nil {
			t.Fatal(err)
		}
		_, err = readTransaction(t.Context(), &cli.Env{In: in}, io.Discard)
		if (err != nil) != refused || refused && !strings.Contains(err.Error(), "more text follows") {
			t.Errorf("%.50q: %v", input, err)
		}
	}
}
