package main

import (
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
)

// setting is a value from the environment or the configuration file.
type setting struct {
	// origin is the name of the variable or key. flag is the name of the flag that it sets.
	origin, flag string
	apply        func(*flag.FlagSet, *options) error
	// optional marks a setting that etcd would ignore. Such a setting may be a leftover, or belong to another program. So
	// if it would make the start fail, it is dropped with a warning.
	optional bool
}

// group returns the name of the setting's group. The optional settings of one group depend on each other, so they are
// applied or dropped together.
func (s setting) group() string {
	if section := tlsSectionOf(s.flag); section != "" {
		return section
	}
	if isOld(s.flag) {
		return "--" + strings.TrimSuffix(s.flag, "-persist") // the -persist flag needs experimental-enable-lease-checkpoint
	}
	word, _, _ := strings.Cut(s.flag, "-")
	return word
}

// builder makes options from settings. It returns the options even with an error, so that their warnings can be shown.
type builder func([]setting) (*options, error)

// resolve builds the options from settings. If that fails, it drops the optional settings, those that etcd would
// ignore, that cause the failure. Settings that depend on each other are dropped as a group, with one warning. It
// returns an error if dropping does not help.
func resolve(settings []setting, build builder) (*options, error) {
	all, allErr := build(settings)
	if allErr == nil || errors.Is(allErr, errWouldBootstrap) { // without the setting, it would bootstrap all the same
		return all, allErr
	}
	var groups []string
	for _, s := range settings {
		if s.optional && !slices.Contains(groups, s.group()) {
			groups = append(groups, s.group())
		}
	}
	with := func(kept []string) (*options, error) {
		return build(slices.DeleteFunc(slices.Clone(settings), func(s setting) bool {
			return s.optional && !slices.Contains(kept, s.group())
		}))
	}
	var kept, dropped []string
	o, err := with(nil)
	if err != nil {
		// A flag may depend on an optional setting, as --backup-keep does on ETCD_BACKUP_DIR.
		i := slices.IndexFunc(groups, func(group string) bool { _, err := with([]string{group}); return err == nil })
		if i < 0 {
			return o, err
		}
		groups[0], groups[i] = groups[i], groups[0]
	}
	for _, group := range groups {
		next, err := with(append(slices.Clone(kept), group))
		if err == nil {
			o, kept = next, append(kept, group)
			continue
		}
		var origins []string
		for _, s := range settings {
			if s.optional && s.group() == group {
				origins = append(origins, s.origin)
			}
		}
		dropped = append(dropped, fmt.Sprintf("ignoring %s, as etcd does, because the start would fail: %v",
			strings.Join(origins, " and "), err))
	}
	o.warnings = append(o.warnings, dropped...)
	return o, nil
}

// applyAll applies the settings in order, and returns all their errors.
func applyAll(fs *flag.FlagSet, o *options, settings []setting) (err error) {
	for _, s := range settings {
		err = errors.Join(err, s.apply(fs, o))
	}
	return err
}
