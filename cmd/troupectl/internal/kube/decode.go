package kube

import (
	"bytes"
	"fmt"
	"strconv"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

func decodeMessage(fields message, data []byte, depth int) (node, error) {
	if depth > depthMax {
		return node{}, ErrTooLarge
	}
	records, err := readRecords(data)
	if err != nil {
		return node{}, err
	}
	object := node{kind: mapNode}
	for len(records) > 0 {
		var own []record
		own, records = cutField(records)
		f, known := fields[own[0].number]
		if !known {
			object.add(strconv.Itoa(int(own[0].number)), guessField(own, depth+1))
			continue
		}
		value, err := decodeField(f, own, depth+1)
		switch {
		case err != nil && f.name == "":
			return node{}, err
		case err != nil:
			return node{}, fmt.Errorf("%s: %w", f.name, err)
		case f.name == "":
			addEmbedded(&object, own[0].number, value)
		case value.kind != nullNode:
			object.add(f.name, value)
		}
	}
	object.sortKeys()
	return object, nil
}

// addEmbedded adds the fields of an embedded message to its parent. An unknown field is named by its number, and the
// numbers of the two messages would collide. So the unknown field 31 of the message that is embedded as field 2 gets
// the name "2.31".
func addEmbedded(parent *node, number protowire.Number, embedded node) {
	for _, child := range embedded.children {
		if child.key[0] >= '0' && child.key[0] <= '9' {
			child.key = fmt.Sprintf("%d.%s", number, child.key)
		}
		parent.add(child.key, child)
	}
}

// decodeField decodes the records of one field. It returns a null node if the field is not set.
func decodeField(f field, records []record, depth int) (node, error) {
	switch {
	case f.shape == listOf:
		return decodeList(f.typeName, records, depth)
	case f.shape == mapOf:
		return decodeMap(f.typeName, records, depth)
	case len(records) > 1: // Kubernetes never repeats a single field, and showing one value would hide the other
		return node{}, errRepeated
	}
	value, err := decodeValue(f.typeName, records[0], depth)
	if f.shape == omitZero && records[0].integer == 0 && len(records[0].data) == 0 {
		return node{}, err
	}
	return value, err
}

func decodeList(typeName string, records []record, depth int) (node, error) {
	list := node{kind: listNode, children: make([]node, 0, len(records))}
	for _, r := range records {
		item, err := decodeValue(typeName, r, depth)
		if err != nil {
			return node{}, err
		}
		list.add("", item)
	}
	return list, nil
}

func decodeMap(typeName string, records []record, depth int) (node, error) {
	object := node{kind: mapNode}
	for _, r := range records {
		if r.wireType != delimited {
			return node{}, errWireType
		}
		entry, err := readTuple(r.data, delimited, wireTypeOf(typeName))
		if err != nil {
			return node{}, err
		}
		value, err := decodeValue(typeName, entry[1], depth)
		if err != nil {
			return node{}, err
		}
		object.add(string(entry[0].data), value)
	}
	object.sortKeys()
	return object, nil
}

func wireTypeOf(typeName string) protowire.Type {
	if typeName == "int" || typeName == "bool" {
		return varint
	}
	return delimited
}

func decodeValue(typeName string, r record, depth int) (node, error) {
	if r.wireType != wireTypeOf(typeName) {
		return node{}, errWireType
	}
	switch typeName {
	case "int":
		return integer(r), nil
	case "bool":
		return literal(strconv.FormatBool(r.integer != 0)), nil
	case "string":
		return text(string(r.data)), nil
	case "bytes":
		return node{kind: bytesNode, text: string(r.data)}, nil
	case "time":
		return decodeTime(r.data, time.RFC3339)
	case "microtime":
		return decodeTime(r.data, "2006-01-02T15:04:05.000000Z07:00")
	case "quantity":
		return decodeQuantity(r.data)
	case "intorstring":
		return decodeIntOrString(r.data)
	case "strings":
		return decodeStrings(r.data, depth)
	case "json":
		return decodeJSON(r.data, depth)
	}
	return decodeMessage(table()[typeName], r.data, depth)
}

func integer(r record) node { return literal(strconv.FormatInt(int64(r.integer), 10)) }

func decodeTime(data []byte, layout string) (node, error) {
	tuple, err := readTuple(data, varint, varint)
	if err != nil || len(data) == 0 {
		return node{}, err
	}
	return text(time.Unix(int64(tuple[0].integer), int64(tuple[1].integer)).UTC().Format(layout)), nil
}

func decodeQuantity(data []byte) (node, error) {
	tuple, err := readTuple(data, delimited)
	if err != nil {
		return node{}, err
	}
	return text(string(tuple[0].data)), nil
}

func decodeIntOrString(data []byte) (node, error) {
	tuple, err := readTuple(data, varint, varint, delimited)
	if err != nil {
		return node{}, err
	}
	if isString := tuple[0].integer != 0; isString {
		return text(string(tuple[2].data)), nil
	}
	return integer(tuple[1]), nil
}

// decodeStrings decodes a list of strings that is wrapped in a message. Kubernetes uses that for the values of a map,
// which protobuf does not allow to be repeated fields.
func decodeStrings(data []byte, depth int) (node, error) {
	records, err := readRecords(data)
	if err != nil {
		return node{}, err
	}
	return decodeList("string", records, depth)
}

// guessField decodes a field that the table lacks, by guessing its type.
func guessField(records []record, depth int) node {
	if len(records) == 1 {
		return guessValue(records[0], depth)
	}
	list := node{kind: listNode, children: make([]node, 0, len(records))}
	for _, r := range records {
		list.add("", guessValue(r, depth))
	}
	return list
}

// guessValue decodes a record of an unknown field. The wire format does not distinguish a string from a nested message,
// and many ordinary words are also valid messages. So guessValue treats printable data as a string.
//
// It tries to decode a message only if the data has unprintable bytes or begins with a line feed. A line feed is also
// the tag of a length-delimited field 1, with which a message often begins.
func guessValue(r record, depth int) node {
	if r.wireType != delimited {
		return integer(r)
	}
	if bytes.HasPrefix(r.data, []byte("\n")) || bytes.ContainsFunc(r.data, needsEscape) {
		if nested, err := decodeMessage(nil, r.data, depth); err == nil {
			return nested
		}
	}
	return text(string(r.data))
}
