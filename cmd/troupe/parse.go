package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// errHelp asks for the help text.
var errHelp = errors.New("help asked for")

// usageError is a command line that cannot be read, as opposed to one that asks for something wrong.
type usageError struct{ error }

func (e usageError) Unwrap() error { return e.error }

// prefixes of the environment variables that set flags. TROUPE_ wins over ETCD_, since it is the more deliberate one.
var environmentPrefixes = []string{"TROUPE_", "ETCD_"}

// flagConfigFile is the flag that makes all others count for nothing.
const flagConfigFile = "config-file"

// parse reads the command line, the environment and, if one is named, the configuration file. The options' warnings and
// notes are to be logged once there is a log. The error has a line for each mistake.
func parse(args, environ []string) (*options, error) {
	o, fs := newOptions(nil)
	given, argumentsErr := parseArguments(fs, args)
	if errors.Is(argumentsErr, errHelp) || o.version {
		return o, argumentsErr
	}
	o, err := parseSources(args, environ, given, fs, o)
	if err == nil && argumentsErr == nil { // after another mistake, the options are incomplete
		o.mentions = append(o.mentions, mentionsBeside(fs, environ)...)
		o.emptyPlace = emptyPlace(fs, environ)
		o.idlePassword = idlePassword(environ)
		err = o.checkLosses()
	}
	return o, errors.Join(argumentsErr, err)
}

// parseSources adds the environment or the file to a command line that has been read once, into fs and o.
func parseSources(args, environ, given []string, fs *flag.FlagSet, o *options) (*options, error) {
	o.warnings = nil // the command line is read again below, or replaced by the file
	variables := variablesOf(fs, environ, o)
	if path := configPath(o, variables); path != "" {
		return parseFile(path, given, variables, o.warnings)
	}
	settings := settingsOf(variables, given, o)
	return resolve(settings, func(settings []setting) (*options, error) {
		next, fs := newOptions(o.warnings)
		_, _ = parseArguments(fs, args) // parse reports the errors
		next.set = givenFlags(fs)
		err := applyAll(fs, next, settings)
		if slices.ContainsFunc(settings, func(s setting) bool { return s.optional && s.flag == "audit-log" }) {
			err = errors.Join(err, checkWritable(next.node.AuditLog, next.dataDir()))
		}
		next.mentions = o.mentions
		next.noteSettings(fs)
		return next, errors.Join(err, next.finish(fs))
	})
}

// newOptions returns the defaults, and the flags that change them.
func newOptions(warnings []string) (*options, *flag.FlagSet) {
	o := defaultOptions()
	o.warnings = slices.Clone(warnings)
	fs := newFlagSet(o)
	acceptExperimental(fs, o)
	for _, name := range ignoredFlags {
		fs.BoolFunc(name, "", func(string) error { return nil })
	}
	return o, fs
}

// noteSettings notes what was chosen, in one line that a person can read.
func (o *options) noteSettings(fs *flag.FlagSet) {
	chosen := note{text: "settings that differ from the defaults"}
	fs.VisitAll(func(f *flag.Flag) {
		if value := f.Value.String(); o.set[f.Name] && value != f.DefValue {
			chosen.facts = append(chosen.facts, fact{f.Name, redact(f.Name, value)})
		}
	})
	if len(chosen.facts) == 0 {
		chosen.text = "all settings have their defaults"
	}
	o.notes = append(o.notes, chosen)
}

// parseArguments reads the command line, also beyond a mistake, and returns the names of the flags given.
func parseArguments(fs *flag.FlagSet, args []string) ([]string, error) {
	var errs []error
	for len(args) > 0 {
		err := fs.Parse(args)
		switch {
		case errors.Is(err, flag.ErrHelp):
			return nil, errHelp
		case err != nil:
			errs = append(errs, usageError{explainParseError(fs, err)})
		case fs.NArg() > 0:
			errs = append(errs, fmt.Errorf("%q is not a valid flag: %s", fs.Arg(0), strayWordHint(fs, args)))
		}
		// Resume at the next flag. The words before it belong to the mistake, and may be a password.
		args = args[max(1, len(args)-fs.NArg()):]
		for len(args) > 0 && (args[0] == "-" || !strings.HasPrefix(args[0], "-")) {
			args = args[1:]
		}
	}
	return sortedKeys(givenFlags(fs)), errors.Join(errs...)
}

// givenFlags returns the flags that have been set under their own names.
func givenFlags(fs *flag.FlagSet) map[string]bool {
	given := map[string]bool{}
	fs.Visit(func(f *flag.Flag) { given[f.Name] = true })
	return given
}

// strayWordHint explains the word at which parsing has stopped.
func strayWordHint(fs *flag.FlagSet, args []string) string {
	if stop := len(args) - fs.NArg(); stop > 0 && strings.HasPrefix(args[stop-1], "-") {
		if f := fs.Lookup(strings.TrimLeft(args[stop-1], "-")); f != nil && kindOf(f) == kindBool {
			return fmt.Sprintf("write --%s=%s, with an equals sign", f.Name, fs.Arg(0))
		}
	}
	return "flags begin with --, and those that are true or false need the value behind an equals sign"
}

// explainParseError adds to the library's words the nearest known name of an unknown flag, and what a flag takes whose
// value cannot be read.
func explainParseError(fs *flag.FlagSet, err error) error {
	text := err.Error()
	if name, unknown := strings.CutPrefix(text, "flag provided but not defined: -"); unknown {
		return fmt.Errorf("flag provided but not defined: --%s is unknown%s (troupe --help lists all flags)", name,
			didYouMean(name, "--", flagNames(fs)))
	}
	for _, before := range []string{" for flag -", " for -"} {
		_, rest, found := strings.Cut(text, before)
		name, reason, _ := strings.Cut(rest, ":")
		if f := fs.Lookup(name); found && f != nil && strings.TrimSpace(reason) == "parse error" {
			return fmt.Errorf("%w: --%s takes %s (default %s)", err, name, kindOf(f), shown(f.DefValue))
		}
	}
	return err
}

// shown is a default value as a person would write it.
func shown(value string) string { return cmp.Or(value, "''") }

// variable is one that sets a flag.
type variable struct{ key, value, flag string }

// variablesOf finds the TROUPE_* and ETCD_* variables that name a flag. One that names none is only warned about, as
// etcd does, and so is an empty one, which sets nothing.
func variablesOf(fs *flag.FlagSet, environ []string, o *options) []variable {
	var found []variable
	for _, prefix := range environmentPrefixes {
		for _, entry := range environ {
			key, value, _ := strings.Cut(entry, "=")
			suffix, ours := strings.CutPrefix(key, prefix)
			if !ours || suffix == "VERSION" || suffix == "" || testVariable(suffix) {
				continue
			}
			name := strings.ToLower(strings.ReplaceAll(suffix, "_", "-"))
			earlier := slices.IndexFunc(found, func(v variable) bool { return v.flag == name })
			switch {
			case serviceLink(key, value):
				o.warn("unrecognized environment variable %s=%s", key, redact(key, value))
			case fs.Lookup(name) == nil:
				meant := o.noteUnknown(fs, key, name)
				o.warn("unrecognized environment variable %s=%s%s", key, redact(key, redact(meant, value)),
					didYouMean(name, "the variable of --", flagNames(fs)))
			case value == "":
				o.warn("environment variable %s is empty and sets nothing", key)
			case earlier >= 0 && found[earlier].key != key:
				o.warn("%s is ignored: %s sets the same flag", key, found[earlier].key)
			case earlier < 0:
				found = append(found, variable{key, value, name})
			}
		}
	}
	return found
}

// serviceLink reports whether Kubernetes has set a variable, as it does in every pod for each Service of the namespace.
// The ETCD_DATA_PORT of a Service named etcd-data resembles ETCD_DATA_DIR, but is no typo.
func serviceLink(key, value string) bool {
	return strings.HasSuffix(key, "_PORT") && strings.HasPrefix(value, "tcp://")
}

// testVariable names variables that steer the project's own tests, not the daemon.
func testVariable(suffix string) bool {
	return strings.HasPrefix(suffix, "TEST_") || suffix == "PEERS_DIR"
}

// configPath is the configuration file that the command line or else the environment names.
func configPath(o *options, variables []variable) string {
	for _, v := range variables {
		if v.flag == flagConfigFile && o.configFile == "" {
			v.warnOfLeftovers(o)
			return v.value
		}
	}
	return o.configFile
}

// valueKind says what sort of value a flag has.
type valueKind string

const (
	kindString   valueKind = "a string"
	kindNumber   valueKind = "a whole number"
	kindBool     valueKind = "true or false"
	kindDuration valueKind = "a duration such as 5s or 300ms"
)

// kindOf tells what a flag takes.
func kindOf(f *flag.Flag) valueKind {
	if known, ok := f.Value.(interface{ kind() valueKind }); ok {
		return known.kind()
	}
	getter, ok := f.Value.(flag.Getter)
	if !ok {
		return kindString
	}
	switch getter.Get().(type) {
	case bool:
		return kindBool
	case time.Duration:
		return kindDuration
	case int, int64, uint, uint64:
		return kindNumber
	}
	return kindString
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
