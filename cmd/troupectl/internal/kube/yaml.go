package kube

import (
	"bytes"
	"encoding/base64"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// This file writes the YAML itself, because diffs and searches work line by line. If any line of a file in a ConfigMap
// ends in a blank, the YAML libraries write that whole file as one quoted string. The fuzz tests check the output by
// reading it back with a library.

type nodeKind uint8

const (
	nullNode    nodeKind = iota
	literalNode          // a number or a boolean
	textNode
	bytesNode // shown in base64
	listNode
	mapNode
)

// node is a decoded value. It has a key if its parent is a map.
type node struct {
	kind      nodeKind
	key, text string
	children  []node
}

func text(s string) node    { return node{kind: textNode, text: s} }
func literal(s string) node { return node{kind: literalNode, text: s} }

func (n *node) add(key string, child node) {
	child.key = key
	n.children = append(n.children, child)
}

func (n *node) sortKeys() {
	slices.SortStableFunc(n.children, func(a, b node) int { return strings.Compare(a.key, b.key) })
}

// yamlWriter writes nodes as YAML. It stops writing once the output exceeds yamlBytesMax.
type yamlWriter struct {
	bytes.Buffer
	escaped []Escaped
}

func (w *yamlWriter) full() bool { return w.Len() > yamlBytesMax }

func (w *yamlWriter) indent(level int) { w.WriteString(strings.Repeat("  ", level)) }

// collection writes a map or a list that is not empty. The caller has indented its first line.
func (w *yamlWriter) collection(n node, level int) {
	for i, child := range n.children {
		if w.full() {
			return
		}
		if i > 0 {
			w.indent(level)
		}
		if n.kind == mapNode {
			w.entry(child, level)
		} else {
			w.WriteString("- ")
			w.value(child, level+1)
		}
	}
}

func (w *yamlWriter) entry(n node, level int) {
	const implicitKeyMax = 1000 // a parser looks only 1,024 characters ahead for the colon
	key := quote(n.key)
	if len(key) > implicitKeyMax {
		w.WriteString("? " + key + "\n")
		w.indent(level)
	} else {
		w.WriteString(key)
	}
	if len(n.children) == 0 {
		w.WriteString(": ")
		w.value(n, level+1)
		return
	}
	if n.kind == mapNode { // a list is not indented below its key, as in kubectl's output
		level++
	}
	w.WriteString(":\n")
	w.indent(level)
	w.collection(n, level)
}

// value writes n, beginning on the current line. It indents any further lines to level.
func (w *yamlWriter) value(n node, level int) {
	switch {
	case len(n.children) > 0:
		w.collection(n, level)
	case n.kind == mapNode:
		w.WriteString("{}\n")
	case n.kind == listNode:
		w.WriteString("[]\n")
	case n.kind == nullNode:
		w.WriteString("null\n")
	case n.kind == literalNode:
		w.WriteString(n.text + "\n")
	case n.kind == bytesNode:
		w.escaped = append(w.escaped, Escaped{w.Len(), n.text})
		w.WriteString(quote(base64.StdEncoding.EncodeToString([]byte(n.text))) + "\n")
	case strings.Contains(n.text, "\n") && strings.TrimSpace(n.text) != "" && !strings.ContainsFunc(n.text, needsEscape):
		w.block(n.text, level)
	default:
		start := w.Len()
		w.escapedLines(n.text, level)
		if !bytes.Contains(w.Bytes()[start:], []byte(n.text)) {
			w.escaped = append(w.escaped, Escaped{start, n.text})
		}
	}
}

// block writes s as a literal block. The block's header states the indentation if a parser could not infer it from the
// first line. The header also states whether s ends in no line feed, or in several.
func (w *yamlWriter) block(s string, level int) {
	w.WriteString("|")
	if strings.ContainsAny(s[:1], " \t\n") {
		w.WriteString("2")
	}
	if !strings.HasSuffix(s, "\n") {
		w.WriteString("-")
		s += "\n"
	} else if strings.HasSuffix(s, "\n\n") {
		w.WriteString("+")
	}
	w.WriteString("\n")
	for line := range strings.Lines(s) {
		if w.full() {
			return
		}
		if line != "\n" {
			w.indent(level)
		}
		w.WriteString(line)
	}
}

// escapedLines writes a string that cannot be written as a literal block. If the string has several lines, as a file
// with carriage returns does, each of them gets its own line in the YAML. That is possible because a backslash
// continues a line inside double quotes.
func (w *yamlWriter) escapedLines(s string, level int) {
	if !strings.Contains(s, "\n") || !utf8.ValidString(s) {
		w.WriteString(quote(s) + "\n")
		return
	}
	w.WriteString(`"`)
	for line := range strings.Lines(s) {
		if w.full() {
			return
		}
		w.WriteString("\\\n")
		w.indent(level)
		if line[0] == ' ' { // an unescaped leading space would count as indentation
			w.WriteString(`\`)
		}
		quoted := strconv.Quote(line)
		w.WriteString(quoted[1 : len(quoted)-1])
	}
	w.WriteString("\"\n")
}

func needsEscape(r rune) bool {
	return r == utf8.RuneError || !unicode.IsGraphic(r) && r != '\n' && r != '\t'
}

// quote returns s as a YAML scalar on one line. It uses as few escapes as possible, so that a search of the YAML finds
// the original text.
func quote(s string) string {
	switch {
	case !utf8.ValidString(s):
		return "!!binary " + base64.StdEncoding.EncodeToString([]byte(s))
	case strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) }):
		return strconv.Quote(s)
	case !resemblesOtherType(s) && !resemblesSyntax(s):
		return s
	case strings.ContainsAny(s, `"\`):
		return "'" + strings.ReplaceAll(s, "'", "''") + "'"
	}
	return `"` + s + `"`
}

var numberOrDate = regexp.MustCompile(
	`^[-+]?(0[box][-+0-9a-f]+|[0-9:]*\.?[0-9]*(e[-+]?[0-9]+)?|\.inf|\.nan)$|^[0-9]{4}-[0-9]{1,2}-`)

// resemblesOtherType reports whether YAML 1.1 or 1.2 might read s as something else than a string.
func resemblesOtherType(s string) bool {
	s = strings.ToLower(s)
	switch s {
	case "", "~", "null", "true", "false", "y", "n", "yes", "no", "on", "off", "<<", "=":
		return true
	}
	return strings.ContainsAny(s[:1], "+-.0123456789") && numberOrDate.MatchString(strings.ReplaceAll(s, "_", ""))
}

func resemblesSyntax(s string) bool {
	return strings.ContainsAny(s[:1], " ?:,[]{}#&*!|>'\"%@`") || strings.ContainsAny(s[len(s)-1:], " :") ||
		strings.HasPrefix(s, "- ") || strings.Contains(s, ": ") || strings.Contains(s, " #")
}
