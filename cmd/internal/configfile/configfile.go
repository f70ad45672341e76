// Package configfile parses the daemon's --config-file by etcd's rules. It does not interpret the keys. The daemon does
// that, and a restore reads the keys that describe the member.
package configfile

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	goyaml "go.yaml.in/yaml/v2"
	"sigs.k8s.io/yaml"
)

// File is a configuration file in YAML or JSON.
type File struct {
	Path string
	Text []byte
	// Written has the top-level keys, spelled as in the file.
	Written map[string]json.RawMessage
	// Folded is the whole file as a JSON object whose keys are in lower case.
	Folded json.RawMessage
	// Warnings describe the parts of the file that are ignored.
	Warnings []string
}

// laterDocument matches a file with a second YAML document: a document marker that has content or another marker before
// it, and content after it.
var laterDocument = regexp.MustCompile(`(?ms)^[ \t]*[\w"'{-].*^(---|\.\.\.)\s.*^[ \t]*[\w"'{]`)

// Read reads and parses a configuration file. If a key occurs twice, its last value is used, as in etcd, and a warning
// is added.
func Read(path string) (*File, error) {
	text, err := readBounded(path)
	if err != nil {
		return nil, fmt.Errorf("--config-file: %w", err) // err already names the path
	}
	return Parse(path, text)
}

// Parse is Read for a file's content.
func Parse(path string, text []byte) (*File, error) {
	f := &File{Path: path, Text: text}
	if f.HasLaterDocument() {
		f.warn("only the first YAML document is read; remove the separator line")
	}
	body, err := yaml.YAMLToJSONStrict(text)
	if err != nil {
		doubled := err
		if body, err = yaml.YAMLToJSON(text); err != nil {
			return nil, fmt.Errorf("--config-file: %s: %w%s", path, err, syntaxHint(text))
		}
		f.warn("a key is given twice, the last one counts: " + strings.Join(strings.Fields(doubled.Error()), " "))
	}
	if json.Unmarshal(body, &f.Written) != nil {
		return nil, fmt.Errorf("--config-file: %s is not a list of \"flag: value\"%s", path, syntaxHint(text))
	}
	f.Folded = f.foldKeys(body, foldedLevels)
	return f, nil
}

// HasLaterDocument reports whether the file has settings after its first YAML document. Such settings are ignored.
func (f *File) HasLaterDocument() bool {
	return laterDocument.Match(bytes.TrimPrefix(f.Text, []byte("\ufeff")))
}

// bytesMax limits the size of a configuration file, so that a database that is passed by mistake cannot exhaust the
// memory. It is hundreds of times the size of a file that sets every key.
const bytesMax = 4 << 20

// foldedLevels is the nesting depth down to which foldKeys lowers the case of keys. No setting is nested that deeply.
// The depth is limited because each level parses everything below it again.
const foldedLevels = 8

func readBounded(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(file, bytesMax+1))
	if len(text) > bytesMax {
		return nil, fmt.Errorf("%s is larger than %d MiB, so it is no configuration file", path, bytesMax>>20)
	}
	return text, err
}

// Value returns the string under a top-level key, or "" if the key is missing or empty.
func (f *File) Value(key string) (value string, err error) {
	var values map[string]json.RawMessage
	_ = json.Unmarshal(f.Folded, &values) // Parse has checked that Folded is valid
	if raw := values[key]; raw != nil && json.Unmarshal(raw, &value) != nil {
		return "", fmt.Errorf("--config-file %s: %s=%s: want a string", f.Path, key, raw)
	}
	return value, nil
}

// Entry is a string value in the file. Section is the path of the keys above Key, joined by dots.
type Entry struct{ Section, Key, Value string }

// Strings returns every non-blank string value in the file. That includes values that are otherwise ignored: those in
// later YAML documents, and those that a repeated key overrides.
func (f *File) Strings() (entries []Entry) {
	decoder := goyaml.NewDecoder(bytes.NewReader(f.Text))
	for {
		var document goyaml.MapSlice // unlike a map, a MapSlice keeps repeated keys
		if decoder.Decode(&document) != nil {
			return entries
		}
		entries = append(entries, stringsOf("", document)...)
	}
}

func stringsOf(section string, items goyaml.MapSlice) (entries []Entry) {
	for _, item := range items {
		key := fmt.Sprint(item.Key)
		switch value := item.Value.(type) {
		case nil, bool, int:
		case goyaml.MapSlice:
			entries = append(entries, stringsOf(strings.TrimPrefix(section+"."+key, "."), value)...)
		default: // the items of a list make one string
			if text := strings.Trim(fmt.Sprint(value), "[] \n"); text != "" {
				entries = append(entries, Entry{section, key, text})
			}
		}
	}
	return entries
}

func (f *File) warn(text string) { f.Warnings = append(f.Warnings, "--config-file "+f.Path+": "+text) }

// foldKeys converts the keys of a JSON object to lower case, down to a nesting depth of levels, because etcd matches
// keys regardless of case.
//
// If a key occurs in two spellings, foldKeys follows etcd. The spelling that is last in byte order wins, unless its
// value is null. If both values are objects, they are merged.
func (f *File) foldKeys(body json.RawMessage, levels int) json.RawMessage {
	var object map[string]json.RawMessage
	if levels == 0 || json.Unmarshal(body, &object) != nil || object == nil {
		return body
	}
	folded := map[string]json.RawMessage{}
	for _, key := range slices.Sorted(maps.Keys(object)) {
		lower := strings.ToLower(key)
		value := f.foldKeys(object[key], levels-1)
		if earlier, twice := folded[lower]; twice {
			f.warn("the key " + lower + " is given in two spellings")
			value = overlay(earlier, value)
		}
		folded[lower] = value
	}
	body, _ = json.Marshal(folded) // cannot fail: the values are valid JSON
	return body
}

// overlay returns the value of a key that is set first to earlier and then to later. A later null changes nothing, two
// objects are merged, and otherwise later wins.
func overlay(earlier, later json.RawMessage) json.RawMessage {
	var merged, entries map[string]json.RawMessage
	switch {
	case string(later) == "null":
		return earlier
	case json.Unmarshal(earlier, &merged) != nil || merged == nil || json.Unmarshal(later, &entries) != nil:
		return later
	}
	for key, value := range entries {
		merged[key] = overlay(merged[key], value)
	}
	later, _ = json.Marshal(merged)
	return later
}

// assignment matches a line of an environment file, such as NAME=value. flagAssignment matches a line of a command line
// or an INI file, such as --name=value.
var (
	assignment     = regexp.MustCompile(`^(export )?[A-Z][A-Z0-9_]*=`)
	flagAssignment = regexp.MustCompile(`^-*[a-z][a-z0-9_-]* ?=`)
)

// syntaxHint returns a hint for the error about a file that does not parse, or "". The hint names the first line with a
// typical copy-and-paste mistake, such as a tab or a Markdown fence.
func syntaxHint(text []byte) string {
	for i, line := range strings.Split(string(text), "\n") {
		switch line = strings.TrimLeft(line, " "); {
		case strings.HasPrefix(line, "\t"):
			return fmt.Sprintf(" (line %d is indented with a tab; YAML needs spaces)", i+1)
		case strings.HasPrefix(line, "```"), strings.HasPrefix(line, "//"):
			return fmt.Sprintf(" (line %d is a Markdown fence or a // comment; remove it)", i+1)
		case assignment.MatchString(line):
			return fmt.Sprintf(" (line %d sets an environment variable; load such a file into the environment instead, "+
				"with EnvironmentFile= in systemd or --env-file in Docker)", i+1)
		case flagAssignment.MatchString(line):
			return fmt.Sprintf(" (line %d has an equals sign; YAML needs a colon and a space)", i+1)
		case strings.Contains(line, "\u00a0"):
			return fmt.Sprintf(" (line %d has a no-break space; use a plain one)", i+1)
		}
	}
	return ""
}
