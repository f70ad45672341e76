package values

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"unicode/utf8"

	"troupe/cmd/troupectl/internal/kube"
)

// JSONWarning returns a warning if a write replaces a JSON object or array with something that is not valid JSON, and
// "" for any other write. The warning is shown with the diff. It gives the position of the syntax error, but quotes
// nothing, because the value may be a secret.
func JSONWarning(before, after []byte) string {
	before, _ = kube.Inflate(before) // a value that cannot be decompressed does not count as JSON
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
