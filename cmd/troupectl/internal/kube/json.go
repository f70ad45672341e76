package kube

import (
	"bytes"
	"encoding/json"
	"strconv"
)

// decodeJSON decodes a protobuf message that wraps a JSON document, such as a ControllerRevision's data or a set of
// managed fields. Kubernetes also allows other formats there, so a document that is not JSON is shown as a string and
// is not an error.
func decodeJSON(data []byte, depth int) (node, error) {
	tuple, err := readTuple(data, delimited)
	if err != nil || len(tuple[0].data) == 0 {
		return node{}, err
	}
	document := tuple[0].data
	if !json.Valid(document) {
		return text(string(document)), nil
	}
	tokens := json.NewDecoder(bytes.NewReader(document))
	tokens.UseNumber()
	return readJSON(tokens, depth)
}

func readJSON(tokens *json.Decoder, depth int) (node, error) {
	if depth > depthMax {
		return node{}, ErrTooLarge
	}
	token, err := tokens.Token()
	switch token := token.(type) {
	case string:
		return text(token), nil
	case json.Number:
		return literal(token.String()), nil
	case bool:
		return literal(strconv.FormatBool(token)), nil
	case json.Delim:
		if token == '{' {
			return readJSONCollection(tokens, mapNode, depth)
		}
		return readJSONCollection(tokens, listNode, depth)
	}
	return node{}, err
}

func readJSONCollection(tokens *json.Decoder, kind nodeKind, depth int) (node, error) {
	collection := node{kind: kind}
	for tokens.More() {
		var key node
		if kind == mapNode {
			var err error
			if key, err = readJSON(tokens, depth); err != nil {
				return node{}, err
			}
		}
		value, err := readJSON(tokens, depth+1)
		if err != nil {
			return node{}, err
		}
		collection.add(key.text, value)
	}
	_, err := tokens.Token() // the closing bracket
	return collection, err
}
