// Package etcdsettings turns the flags, variables or configuration file of a running etcd into the keys of troupe.yaml.
// It does no I/O.
package etcdsettings

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"troupe/cmd/internal/configfile"
)

// Kind tells whether a flag of etcd is a boolean or takes a value. It has to be found out from the installed etcd
// program, because each release has different flags, and etcd's help omits some of them.
type Kind string

// The kinds of flags. A name that is not a flag of the etcd program has the empty Kind.
const (
	Boolean Kind = "boolean"
	Valued  Kind = "valued"
)

// Process describes how an etcd process was started.
type Process struct {
	// Arguments are the command-line arguments, without the program's name. Environment has entries of the form
	// NAME=VALUE.
	Arguments, Environment []string
}

// Values maps flag names to their values in JSON. The keys in a configuration file's TLS sections also appear under the
// names of their flags.
type Values map[string]json.RawMessage

var (
	flagName = regexp.MustCompile(`^[a-z][a-z0-9-]*$`)
	number   = regexp.MustCompile(`^(0|-?[1-9]\d{0,17})$`)
)

// variables returns the values of the process's ETCD_* environment variables. Each is keyed by the name of the flag
// that the variable would set.
func (p Process) variables() map[string]string {
	values := map[string]string{}
	for _, entry := range p.Environment {
		key, value, _ := strings.Cut(entry, "=")
		name, isEtcds := strings.CutPrefix(key, "ETCD_")
		if isEtcds && name == strings.ToUpper(name) && !strings.Contains(name, "-") && value != "" {
			values[strings.ReplaceAll(strings.ToLower(name), "_", "-")] = value
		}
	}
	return values
}

// Names returns all names in the process's arguments and environment that may be flags of etcd.
func (p Process) Names() []string {
	names := slices.Collect(maps.Keys(p.variables()))
	for _, argument := range p.Arguments {
		if name, _, _ := strings.Cut(argument, "="); strings.HasPrefix(name, "-") {
			names = append(names, strings.TrimLeft(name, "-"))
		}
	}
	return validNames(names)
}

func validNames(names []string) []string {
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return !flagName.MatchString(name) })
}

// Values returns the settings that etcd takes from its flags and environment variables. It omits the variables that
// etcd does not read, because troupe might give them a meaning. An example is a backup script's ETCD_BACKUP_INTERVAL.
func (p Process) Values(kinds map[string]Kind) (Values, error) {
	texts := p.variables()
	maps.DeleteFunc(texts, func(name, _ string) bool { return kinds[name] == "" })
	given := map[string]bool{}
	for rest := p.Arguments; len(rest) > 0 && rest[0] != "--"; rest = rest[1:] {
		name, value, joined := strings.Cut(strings.TrimLeft(rest[0], "-"), "=")
		switch {
		case !strings.HasPrefix(rest[0], "-") || kinds[name] == "":
			return nil, fmt.Errorf("etcd runs with the argument %q, which is none of its flags", name)
		case joined:
		case kinds[name] == Boolean:
			value = "true"
		case len(rest) > 1:
			rest = rest[1:]
			value = rest[0]
		}
		if name == "feature-gates" && given[name] { // etcd merges the values of this flag
			value = texts[name] + "," + value
		}
		texts[name], given[name] = value, true
	}
	values := Values{}
	for name, text := range texts {
		switch on, err := strconv.ParseBool(text); {
		case text == "":
		case kinds[name] == Boolean && err == nil:
			values[name] = json.RawMessage(strconv.FormatBool(on))
		case number.MatchString(text) && !textFlag.MatchString(name):
			values[name] = json.RawMessage(text)
		default:
			values[name] = quote(text)
		}
	}
	return values, nil
}

// textFlag matches the flags whose value is free text. Their value must stay a JSON string even if it consists only of
// digits.
var textFlag = regexp.MustCompile(`(^|-)(name|dir|file|cn|hostname|id)$`)

func quote(text string) json.RawMessage {
	var quoted strings.Builder
	encoder := json.NewEncoder(&quoted)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(text) // a string always encodes
	return json.RawMessage(strings.TrimSpace(quoted.String()))
}

// Text returns the named setting as text. A string is returned without quotes, and a list of strings is joined with
// commas. Any other value is returned as its JSON.
func (v Values) Text(name string) string {
	var text string
	var list []string
	if json.Unmarshal(v[name], &text) == nil {
		return text
	} else if json.Unmarshal(v[name], &list) == nil {
		return strings.Join(list, ",")
	}
	return string(v[name])
}

// File is etcd's --config-file. If etcd has such a file, it ignores all other flags and environment variables.
type File struct {
	path string
	keys Values
}

// ParseFile parses the text of a configuration file in the same way as etcd does.
func ParseFile(path string, text []byte) (File, error) {
	parsed, err := configfile.Parse(path, text)
	if err != nil {
		return File{}, errors.New(strings.TrimPrefix(err.Error(), "--config-file: "))
	}
	f := File{path: path}
	err = json.Unmarshal(parsed.Folded, &f.keys)
	return f, err
}

// Names returns the file's keys that may be the name of a flag.
func (f File) Names() []string { return validNames(slices.Collect(maps.Keys(f.keys))) }

// fileOnly are the keys that etcd reads from its configuration file, although it has no flag of that name.
var fileOnly = []string{"socket-options", "experimental-snapshot-catch-up-entries"}

// crlFlags maps the keys under which etcd reads a revocation list from its file to the flag for that list. The keys are
// the names of Go fields, as in "ClientTLSInfo: {CRLFile: PATH}".
var crlFlags = map[string]string{"clienttlsinfo": "client-crl-file", "peertlsinfo": "peer-crl-file"}

// Values returns the settings that etcd takes from the file. It omits the keys that etcd ignores, because troupe would
// apply some of them. It returns a warning for each omitted key that would otherwise have been carried over.
func (f File) Values(kinds map[string]Kind) (_ Values, warnings []string, _ error) {
	values := Values{}
	ignore := func(key string, value json.RawMessage) {
		if !isEmpty(value) && string(value) != "false" && !unneeded.MatchString(key) {
			warnings = append(warnings, fmt.Sprintf("etcd ignores %s in %s, so it is not carried over", key, f.path))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(f.keys)) {
		value := f.keys[key]
		var section Values
		switch _, _, isTLS := placeOf(key); {
		case isEmpty(value):
		case key == ClientSection || key == PeerSection:
			if err := json.Unmarshal(value, &section); err != nil {
				return nil, nil, fmt.Errorf("%s in %s is no map", key, f.path)
			}
		case crlFlags[key] != "":
			var info struct{ CRLFile json.RawMessage }
			if json.Unmarshal(value, &info) == nil && !isEmpty(info.CRLFile) {
				values[crlFlags[key]] = info.CRLFile
			}
		case isTLS, kinds[key] == "" && !slices.Contains(fileOnly, key):
			ignore(key, value)
		default:
			values[key] = value
		}
		for _, inner := range slices.Sorted(maps.Keys(section)) {
			i := slices.IndexFunc(tlsFlags, func(t tlsFlag) bool { return t.section == key && t.key == inner })
			if i < 0 || strings.HasSuffix(inner, "crl-file") {
				ignore(key+"."+inner, section[inner])
			} else if !isEmpty(section[inner]) {
				values[tlsFlags[i].flag] = section[inner]
			}
		}
	}
	return values, warnings, nil
}

func isEmpty(value json.RawMessage) bool {
	return slices.Contains([]string{"null", `""`, "[]", "{}"}, cmp.Or(string(value), "null"))
}
