package jsonapi

import (
	"bytes"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	protobuf "google.golang.org/protobuf/proto"
)

// marshaler is protobuf's JSON mapping without spaces.
type marshaler struct{ runtime.JSONPb }

// format is the marshaler of all requests and responses. It uses the field names of the .proto files, omits unset
// fields, and ignores unknown fields.
var format = &marshaler{runtime.JSONPb{UseProtoNames: true,
	DiscardUnknown: true}}

// Marshal implements runtime.Marshaler for protobuf messages.
func (f *marshaler) Marshal(v any) ([]byte, error) {
	text, err := f.MarshalOptions.Marshal(v.(protobuf.Message))
	return withoutSpaces(text), err
}

// line returns one line of a stream: an object with m as its only field.
func (f *marshaler) line(field string, m protobuf.Message) ([]byte, error) {
	text, err := f.MarshalAppend(append(make([]byte, 0, 512), `{"`+field+`":`...), m)
	return append(withoutSpaces(text), '}', '\n'), err
}

// withoutSpaces removes the spaces outside strings, in place. protojson adds them at random, depending on the build,
// but some clients compare bytes, and etcd's streams have none.
func withoutSpaces(text []byte) []byte {
	kept := text[:0]
	for len(text) > 0 {
		at := bytes.IndexAny(text, `" `)
		if at < 0 {
			at = len(text)
		}
		kept = append(kept, text[:at]...)
		text = text[at:]
		if len(text) > 0 && text[0] == ' ' {
			text = text[1:]
			continue
		}
		n := stringLen(text)
		kept = append(kept, text[:n]...)
		text = text[n:]
	}
	return kept
}

// stringLen returns the length of the JSON string at the start of text, including its quotes. It returns 0 if text is
// empty.
func stringLen(text []byte) int {
	for i := 1; i < len(text); i++ {
		at := bytes.IndexByte(text[i:], '"')
		if at < 0 {
			break
		}
		i += at
		backslashes := i - len(bytes.TrimRight(text[:i], `\`))
		if backslashes%2 == 0 { // an odd number of backslashes escapes the quote
			return i + 1
		}
	}
	return len(text)
}
