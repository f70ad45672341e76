package kube

import (
	_ "embed"
	"strconv"
	"strings"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"
)

// tableText has a line for each message: its name, and then NUMBER:NAME:TYPE for each field. A kind's message is named
// APIVERSION.KIND. TYPE is a shape, followed by the name of a message or of a type that decodeValue knows.
//
//go:embed table.txt
var tableText string

// shape says how a field holds its values. It is empty for a single value.
type shape string

const (
	// omitZero is a single value that Kubernetes stores even if it is not set. In other fields a zero has a meaning,
	// as in "replicas: 0".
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

// table is parsed at its first use, since most commands never meet an object.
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
