package main

import (
	"errors"
	"flag"
)

// legacyOptions are flags for features that etcd has removed. Manifests still set them, so they are read and checked.
type legacyOptions struct {
	discoveryFallback string
	v2Deprecation     string
}

func defaultLegacy() legacyOptions {
	return legacyOptions{discoveryFallback: "exit", v2Deprecation: "write-only"}
}

func legacyFlags(fs *flag.FlagSet, o *options) {
	l := &o.legacy
	fs.Var(choiceValue{&l.discoveryFallback, []string{"exit", "proxy"}}, "discovery-fallback",
		"What to do when discovery fails: exit.")
	fs.Var(choiceValue{&l.v2Deprecation, v2Deprecations}, "v2-deprecation", "Ignored, as by etcd: there is no v2 store.")
}

// v2Deprecations are the words that etcd 3.7 takes for --v2-deprecation.
var v2Deprecations = []string{"write-only", "write-only-skip-check", "write-only-drop-data", "gone"}

func (l *legacyOptions) validate() error {
	if l.discoveryFallback == "proxy" {
		return errors.New(`v2 proxy is deprecated, and --discovery-fallback can't be configured as "proxy": use "exit"`)
	}
	return nil
}
