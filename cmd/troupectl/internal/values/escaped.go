package values

import (
	"bytes"
	"context"
	"encoding/json"

	"troupe/cmd/troupectl/internal/kube"
)

// DecodeForSearch is Decode, and also returns the strings that the readable form does not show as they are. Somebody
// who looks for host="db-1" does not know that JSON and YAML may write it as host=\"db-1\", or in base64.
func (d Decoder) DecodeForSearch(ctx context.Context, value []byte) (decoded []byte, _ []kube.Escaped, err error) {
	var escaped []kube.Escaped
	if d == "" {
		decoded, escaped, err = kube.DecodeWithEscaped(value)
	} else {
		decoded, err = d.Decode(ctx, value)
	}
	return decoded, append(escaped, escapedInJSON(decoded)...), err
}

// escapedInJSON returns the strings of a JSON document that have a backslash.
func escapedInJSON(document []byte) (escaped []kube.Escaped) {
	if bytes.IndexByte(document, '\\') < 0 || !json.Valid(document) {
		return nil
	}
	for start := 0; start < len(document); start++ {
		if document[start] != '"' {
			continue
		}
		end := closingQuote(document, start)
		literal := document[start : end+1]
		var text string
		if bytes.IndexByte(literal, '\\') >= 0 && json.Unmarshal(literal, &text) == nil {
			escaped = append(escaped, kube.Escaped{Offset: start, Text: text})
		}
		start = end
	}
	return escaped
}

// closingQuote needs a valid document.
func closingQuote(document []byte, opening int) int {
	i := opening + 1
	for document[i] != '"' {
		if document[i] == '\\' {
			i++
		}
		i++
	}
	return i
}
