package kube

import (
	_ "embed"
	"strconv"
	"strings"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"
)

// tableText describes Kubernetes' protobuf messages, one on each line. A line has the message's name, followed by
// NUMBER:NAME:TYPE for each field. The message of a kind is named APIVERSION.KIND. TYPE is an optional prefix, such as
// "[]" for a list (see the type shape), followed by the name of a message or of a type that decodeValue handles.
//
//go:embed table.txt
var tableText string

// shape tells how a field holds its values, such as in a list or a map. It is empty for a plain single value.
type shape string

const (
	// omitZero marks a single value that Kubernetes stores even if it is not set, so a zero value is left out of the YAML.
	// In other fields a zero has a meaning, as in "replicas: 0".
	omitZero shape = "?"
	listOf   shape = "[]"
	mapOf    shape = "{}"
)

type field struct {
	// name is empty for an embedded message, whose fields appear among those of its parent.
	name     string
	shape    shape
	typeName string
}

type message map[protowire.Number]field

// table returns the messages of tableText by their name. It parses the text on first use, because most commands never
// decode an object.
var table = sync.OnceValue(func() map[string]message {
	messages := map[string]message{}
	for line := range strings.Lines(tableText) {
		if words := strings.Fields(line); words[0] != "#" {
			messages[words[0]] = parseMessage(words[1:])
		}
	}
	return messages
})

func parseMessage(words []string) message {
	fields := message{}
	for _, word := range words {
		parts := strings.Split(word, ":")
		number, err := strconv.ParseInt(parts[0], 10, 32)
		if err != nil || len(parts) != 3 {
			panic("kube: table.txt has a malformed field: " + word)
		}
		typeName := strings.TrimLeft(parts[2], string(omitZero+listOf+mapOf))
		fields[protowire.Number(number)] = field{
			name: parts[1], shape: shape(strings.TrimSuffix(parts[2], typeName)), typeName: typeName,
		}
	}
	return fields
}
