package main

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// runKey chooses tests as `go test -run` does. Every campaign has it.
const runKey = "run"

// directoryFlags are made absolute, because a test runs in the directory of its package.
var directoryFlags = []string{"damage.keep", "parity.logs", "release.dir"}

// commands returns the arguments of each `go` command of the campaign.
func (c campaign) commands(args []string) (commands [][]string, err error) {
	values, err := c.parse(args)
	if err != nil {
		return nil, err
	}
	for _, t := range c.tests {
		words, err := t.command(values)
		if err != nil {
			return nil, err
		}
		commands = append(commands, words)
	}
	return commands, nil
}

// parse reads arguments of the form key=value.
func (c campaign) parse(args []string) (map[string]string, error) {
	values := map[string]string{}
	for _, arg := range args {
		key, value, _ := strings.Cut(arg, "=")
		switch {
		case key == "" || value == "":
			return nil, fmt.Errorf("%q is not of the form key=value; %s takes %s", arg, c.name, c.usage())
		case !slices.ContainsFunc(c.settings(), func(s setting) bool { return s.key == key }):
			return nil, fmt.Errorf("%s has no key %q; it takes %s", c.name, key, c.usage())
		case values[key] != "":
			return nil, fmt.Errorf("the key %q is given twice", key)
		}
		values[key] = value
	}
	return values, nil
}

// settings returns one setting for each key of the campaign.
func (c campaign) settings() (all []setting) {
	for _, t := range c.tests {
		for _, s := range t.settings {
			if !slices.ContainsFunc(all, func(earlier setting) bool { return earlier.key == s.key }) {
				all = append(all, s)
			}
		}
	}
	return append(all, setting{key: runKey, value: c.tests[0].run})
}

func (c campaign) usage() string {
	var words []string
	for _, s := range c.settings() {
		words = append(words, s.key+"="+cmp.Or(s.value, "..."))
	}
	return strings.Join(words, " ")
}

// goTest returns the arguments of `go` that run the tests which match a pattern, or all for "".
func (t test) goTest(pattern string) []string {
	words := []string{"test", "-count=1", "-v", "-timeout=" + cmp.Or(t.timeout, "0")}
	if t.tags != "" {
		words = append(words, "-tags="+t.tags)
	}
	words = append(words, "./"+t.dir)
	if pattern != "" {
		words = append(words, "-run="+pattern)
	}
	return words
}

func (t test) command(values map[string]string) ([]string, error) {
	words := t.goTest(cmp.Or(values[runKey], t.run))
	for _, s := range t.settings {
		value := cmp.Or(values[s.key], s.value)
		if value == "" {
			continue
		}
		if slices.Contains(directoryFlags, s.flag) {
			absolute, err := filepath.Abs(value)
			if err != nil {
				return nil, err
			}
			value = absolute
		}
		words = append(words, "-"+s.flag+"="+value)
	}
	return words, nil
}
