// Package kube shows the objects that Kubernetes stores as YAML, with the names and forms that kubectl prints.
//
// Kubernetes stores its built-in kinds as protobuf, which has numbers in place of field names. Its Go types would add
// 15 modules to the build, so the names come from a generated table. A field that the table lacks appears by its
// number. Custom resources are stored as JSON, and need no decoding.
package kube

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
)

const (
	objectPrefix    = "k8s\x00"
	encryptedPrefix = "k8s:enc:"

	// depthMax bounds the nesting of an object, and with it the stack. A Deployment has about 15 levels.
	depthMax = 100
	// yamlBytesMax bounds the output, which indentation can make a hundred times as large as the value.
	yamlBytesMax = 16 << 20
)

// The reasons why a value of Kubernetes cannot be decoded.
var (
	ErrEncrypted = errors.New("it is encrypted by Kubernetes")
	ErrDamaged   = errors.New("it is a damaged Kubernetes object")
	ErrTooLarge  = errors.New("it is too large or too deeply nested to decode")
)

var encryptionProvider = regexp.MustCompile(`^` + encryptedPrefix + `(\w{1,20}):v\d+:([\w.-]{1,100}):`)

// Decode returns an object as YAML, and any other value as it is, but inflated. With an error it returns the stored
// value.
func Decode(value []byte) ([]byte, error) {
	decoded, _, err := DecodeWithEscaped(value)
	return decoded, err
}

// Escaped is a string that a decoded value shows with escapes or in base64, from a byte offset on.
type Escaped struct {
	Offset int
	Text   string
}

// DecodeWithEscaped is Decode, and also returns the strings that the YAML does not show as they are, in its order.
func DecodeWithEscaped(value []byte) ([]byte, []Escaped, error) {
	if bytes.HasPrefix(value, []byte(encryptedPrefix)) {
		if match := encryptionProvider.FindSubmatch(value); match != nil {
			return value, nil, fmt.Errorf("%w (%s, %q)", ErrEncrypted, match[1], match[2])
		}
		return value, nil, ErrEncrypted
	}
	content, err := Inflate(value)
	if err != nil || !bytes.HasPrefix(content, []byte(objectPrefix)) {
		return content, nil, err
	}
	object, err := decodeObject(content)
	if errors.Is(err, ErrTooLarge) {
		return value, nil, ErrTooLarge
	} else if err != nil {
		return value, nil, fmt.Errorf("%w (%w)", ErrDamaged, err)
	}
	var out yamlWriter
	out.collection(object, 0)
	if out.full() {
		return value, nil, ErrTooLarge
	}
	return out.Bytes(), out.escaped, nil
}

// Describe returns an object's kind, "encrypted" or "damaged". It returns "compressed" for any other value in a frame,
// and "" for the rest. It decodes only the envelope.
func Describe(value []byte) string {
	if bytes.HasPrefix(value, []byte(encryptedPrefix)) {
		return "encrypted"
	}
	content, err := Inflate(value)
	switch isObject := bytes.HasPrefix(content, []byte(objectPrefix)); {
	case errors.Is(err, ErrDamaged):
		return "damaged"
	case !isObject && isFramed(value):
		return "compressed"
	case !isObject:
		return ""
	}
	e, err := openEnvelope(content)
	if err != nil {
		return "damaged"
	}
	return e.kind
}

var managedFields = regexp.MustCompile(
	`\AapiVersion: .*\nkind: .*\nmetadata:\n(?: .*\n|\n)*?(  managedFields:\n(?:  [- ] .*\n|\n)+)`)

// CutManagedFields splits the YAML of Decode around the lines of metadata.managedFields. Without any, all is before.
func CutManagedFields(yaml []byte) (before, managed, after []byte) {
	match := managedFields.FindSubmatchIndex(yaml)
	if match == nil {
		return yaml, nil, nil
	}
	return yaml[:match[2]], yaml[match[2]:match[3]], yaml[match[3]:]
}

// envelope is Kubernetes' runtime.Unknown, which follows objectPrefix.
type envelope struct {
	apiVersion, kind string
	object           []byte
}

var isKindName = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9-]{0,62}$`).MatchString

func openEnvelope(value []byte) (envelope, error) {
	outer, err := readTuple(value[len(objectPrefix):], delimited, delimited)
	if err != nil {
		return envelope{}, err
	}
	typeMeta, err := readTuple(outer[0].data, delimited, delimited)
	if err != nil {
		return envelope{}, err
	}
	e := envelope{apiVersion: string(typeMeta[0].data), kind: string(typeMeta[1].data), object: outer[1].data}
	if e.apiVersion == "" || !isKindName(e.kind) || len(e.object) == 0 {
		return envelope{}, errors.New("its version, kind or content is missing")
	}
	return e, nil
}

// unknownKind is what all kinds have in common by convention.
var unknownKind = message{1: {name: "metadata", typeName: "meta/v1.ObjectMeta"}}

func decodeObject(value []byte) (node, error) {
	e, err := openEnvelope(value)
	if err != nil {
		return node{}, err
	}
	fields := table()[e.apiVersion+"."+e.kind]
	known := fields[1] == unknownKind[1] // the table also has messages that are no kinds
	if !known {
		fields = unknownKind
	}
	object, err := decodeMessage(fields, e.object, 0)
	if err != nil && !known {
		object, err = decodeMessage(nil, e.object, 0)
	}
	if err != nil {
		return node{}, err
	}
	object.add("apiVersion", text(e.apiVersion))
	object.add("kind", text(e.kind))
	slices.SortStableFunc(object.children, func(a, b node) int { return cmp.Compare(leading[a.key], leading[b.key]) })
	return object, nil
}

// leading ranks the fields that come first, as in a manifest.
var leading = map[string]int{"apiVersion": -3, "kind": -2, "metadata": -1}
