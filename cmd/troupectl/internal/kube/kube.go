// Package kube decodes the objects that Kubernetes stores in etcd into YAML, with the field names and formats that
// kubectl prints.
//
// Kubernetes stores its built-in kinds as protobuf, which has numbers in place of field names. Importing Kubernetes' Go
// types would add 15 modules to the build, so the names come from a generated table instead. A field that the table
// lacks is shown with its number. Custom resources are stored as JSON, and need no decoding.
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

	// depthMax limits how deeply an object may be nested, and so how deep the decoder recurses. A Deployment has about 15
	// levels.
	depthMax = 100
	// yamlBytesMax limits the size of the YAML, which indentation can make a hundred times as large as the stored value.
	yamlBytesMax = 16 << 20
)

// These errors are the reasons why a value that Kubernetes has stored cannot be decoded.
var (
	ErrEncrypted = errors.New("it is encrypted by Kubernetes")
	ErrDamaged   = errors.New("it is a damaged Kubernetes object")
	ErrTooLarge  = errors.New("it is too large or too deeply nested to decode")
)

var encryptionProvider = regexp.MustCompile(`^` + encryptedPrefix + `(\w{1,20}):v\d+:([\w.-]{1,100}):`)

// Decode returns a Kubernetes object as YAML. Any other value is returned unchanged, except that it is decompressed if
// Kubernetes has compressed it. If Decode fails, it returns the stored value together with the error.
func Decode(value []byte) ([]byte, error) {
	decoded, _, err := DecodeWithEscaped(value)
	return decoded, err
}

// Escaped describes a string that the YAML shows with escapes or in base64. Offset is the byte offset in the YAML at
// which the string begins, and Text is the original string.
type Escaped struct {
	Offset int
	Text   string
}

// DecodeWithEscaped is like Decode, but also returns the strings that do not appear literally in the YAML, in the order
// of their offsets.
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

// Describe returns a short label for a stored value, and decodes only an object's envelope for that. The label is:
//   - the kind of a Kubernetes object, such as "Pod";
//   - "encrypted" or "damaged" for a value that cannot be decoded for that reason;
//   - "compressed" for any other value in Kubernetes' compression frame;
//   - "" for all other values.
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

// CutManagedFields splits the YAML from Decode into the lines of metadata.managedFields, and the text before and after
// them. If the object has no managedFields, the first result is the whole YAML.
func CutManagedFields(yaml []byte) (before, managed, after []byte) {
	match := managedFields.FindSubmatchIndex(yaml)
	if match == nil {
		return yaml, nil, nil
	}
	return yaml[:match[2]], yaml[match[2]:match[3]], yaml[match[3]:]
}

// envelope is Kubernetes' message runtime.Unknown, which follows objectPrefix in a stored value and wraps the object.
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

// unknownKind has the fields for decoding a kind that the table lacks. By convention, field 1 of every kind is its
// metadata.
var unknownKind = message{1: {name: "metadata", typeName: "meta/v1.ObjectMeta"}}

func decodeObject(value []byte) (node, error) {
	e, err := openEnvelope(value)
	if err != nil {
		return node{}, err
	}
	fields := table()[e.apiVersion+"."+e.kind]
	known := fields[1] == unknownKind[1] // the table also has messages that are not kinds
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

// leading gives the sort order of the top-level fields that come first in the YAML, as they do in a manifest.
var leading = map[string]int{"apiVersion": -3, "kind": -2, "metadata": -1}
