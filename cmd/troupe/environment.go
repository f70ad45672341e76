package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"troupe/cmd/internal/realpath"

	"troupe/cmd/internal/fatal"
)

// settingsOf converts environment variables to settings. given are the names of the flags on the command line.
//
// As in etcd, it is an error to give both a variable and its flag, because either could be the one that was meant. The
// exception is an ETCD_* variable that etcd itself would ignore: the flag then wins, with a warning.
//
// An ETCD_* variable for a flag that only troupe has, or for an obsolete flag, normally becomes an optional setting,
// which is dropped if it would stop the start. If the flag is read only from TROUPE_* (see addedFlag.troupeOnly), the
// variable is ignored with a warning. Neither applies to the backup's encryption key if a flag or a TROUPE_* variable
// sets backup-url.
func settingsOf(variables []variable, given []string, o *options) (settings []setting) {
	for _, v := range variables {
		rules, added := addedFlags[v.flag]
		optional := strings.HasPrefix(v.key, "ETCD_") && (added || isOld(v.flag))
		if v.flag == "backup-encrypt-to" && backingUp(variables, given) {
			optional = false // ignoring this variable would leave the backup unencrypted
		}
		if optional && rules.troupeOnly {
			o.warn("environment variable %s is ignored: --%s is read only from TROUPE_%s", v.key, v.flag,
				strings.TrimPrefix(v.standardKey(), "ETCD_"))
			if v.flag == flagRetention {
				o.mentions = append(o.mentions, mention{flag: v.flag, origin: v.key, kind: misspelled})
			}
			continue
		}
		shadowed := slices.Contains(given, v.flag)
		if shadowed && (optional || v.misspelled() && strings.HasPrefix(v.key, "ETCD_")) {
			o.warn("environment variable %s is ignored, because --%s is given", v.key, v.flag)
			continue
		}
		v.warnOfLeftovers(o)
		if v.misspelled() {
			o.warn("environment variable %s is used, although etcd reads only %s", v.key, v.standardKey())
		}
		s := setting{origin: v.key, flag: v.flag, optional: optional, apply: v.apply}
		if shadowed {
			s.apply = v.conflict
		}
		settings = append(settings, s)
	}
	return settings
}

func (v variable) standardKey() string { return strings.ToUpper(strings.ReplaceAll(v.key, "-", "_")) }

// misspelled reports whether the name has a form that etcd does not read, such as ETCD_data_dir.
func (v variable) misspelled() bool { return v.key != v.standardKey() }

func (v variable) apply(fs *flag.FlagSet, o *options) error {
	o.misspelledVariable = o.misspelledVariable || v.misspelled()
	if err := fs.Set(v.flag, v.value); err != nil {
		return fmt.Errorf("invalid value %q for %s: %w: --%s takes %s", v.value, v.key, err, v.flag,
			kindOf(fs.Lookup(v.flag)))
	}
	o.set[v.flag] = true
	o.notes = append(o.notes, note{"recognized and used environment variable",
		[]fact{{"variable-name", v.key}, {"variable-value", redact(v.key, v.value)}}})
	return nil
}

func (v variable) conflict(*flag.FlagSet, *options) error {
	err := fmt.Errorf("conflicting environment variable is shadowed by corresponding command-line flag (either "+
		"unset environment variable or disable flag): %s=%s and --%s", v.key, redact(v.key, v.value), v.flag)
	if strings.HasPrefix(v.key, "ETCD_") {
		return fatal.Mark(err)
	}
	return err
}

// warnOfLeftovers warns of quotes around the variable's value, and of a carriage return at its end. These stay in the
// value when an environment file is read without a shell. Like etcd, troupe uses the value unchanged, because a data
// directory with such a name may already exist.
//
// There is one exception. If etcd does not have the flag, and its value is not a path, addedValue.Set trims white space
// from the value. That removes the carriage return, so warnOfLeftovers warns only of quotes for such a flag.
func (v variable) warnOfLeftovers(o *options) {
	value, carriageReturn := strings.CutSuffix(v.value, "\r")
	rules, added := addedFlags[v.flag]
	if carriageReturn && (!added || rules.path) {
		o.warn("environment variable %s ends with a carriage return, which is part of the value: its file has Windows "+
			"line endings", v.key)
	}
	if last := len(value) - 1; last > 0 && value[0] == value[last] && strings.ContainsAny(value[:1], `"'`) {
		o.warn("environment variable %s is enclosed in quotes, which are part of the value: only a shell or systemd "+
			"removes them", v.key)
	}
}

// checkWritable returns an error if the file at path can be neither appended to nor created. A new file directly in
// dataDir always passes, because that directory may not exist yet.
func checkWritable(path, dataDir string) error {
	info, err := os.Stat(path)
	switch {
	case err == nil && info.IsDir():
		return fmt.Errorf("%s is a directory", path)
	case errors.Is(err, os.ErrNotExist) && realpath.Of(filepath.Dir(path)) == realpath.Of(dataDir):
		return nil
	case errors.Is(err, os.ErrNotExist):
		path = filepath.Dir(path)
	}
	if err := unix.Access(path, unix.W_OK); err != nil {
		return fmt.Errorf("cannot write to %s: %w", path, err)
	}
	return nil
}
