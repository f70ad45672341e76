package values

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"unicode/utf8"

	"troupe/cmd/troupectl/internal/kube"
)

// JSONWarning returns what to show with the diff of a write that replaces a JSON object or array by something that is
// not JSON. It is empty for any other write. It gives the place but quotes nothing, since the value may be a secret.
func JSONWarning(before, after []byte) string {
	before, _ = kube.Inflate(before) // what cannot be inflated is no JSON
	after, _ = kube.Inflate(after)
	if _, wasJSON := Indent(before); !wasJSON {
		return ""
	}
	syntax, broken := errors.AsType[*json.SyntaxError](json.Unmarshal(after, new(json.RawMessage)))
	if !broken {
		return ""
	}
	valid := after[:max(syntax.Offset-1, 0)]
	line := 1 + bytes.Count(valid, []byte("\n"))
	column := 1 + utf8.RuneCount(valid[bytes.LastIndexByte(valid, '\n')+1:])
	return fmt.Sprintf("The value is no longer JSON (line %d, column %d). Programs that read it may fail.", line, column)
}
