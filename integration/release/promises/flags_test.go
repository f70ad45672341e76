//go:build slow

package promises

import (
	"regexp"
	"strings"
	"testing"

	"troupe/integration/harness"
)

var featureGate = regexp.MustCompile(`^ +(\w+) \(\w+, default (\w+)\)$`)

func TestFlags_KeepNamesAndDefaults(t *testing.T) {
	t.Parallel()
	must(t, compare(t, "flags.txt", flagsInHelp(t, "--help")))
}

func TestDevFlags_KeepNamesAndDefaults(t *testing.T) {
	t.Parallel()
	must(t, compare(t, "dev-flags.txt", flagsInHelp(t, "dev", "--help")))
}

func flagsInHelp(t *testing.T, args ...string) []string {
	harness.TroupeOnly(t, "the baselines are troupe's")
	help := harness.Program(t, harness.Troupe, nil, args...)
	help.Stdout = strings.ReplaceAll(help.Stdout, "\n        ", " ") // a long default continues on the next line
	var found []string
	for section := range strings.SplitSeq(help.Stdout+help.Stderr, "\n\n") {
		if strings.HasPrefix(section, "Not provided") {
			continue
		}
		for line := range strings.SplitSeq(section, "\n") {
			if gate := featureGate.FindStringSubmatch(line); gate != nil {
				found = append(found, "--feature-gates "+gate[1]+"="+gate[2])
			} else if flags, ok := strings.CutPrefix(line, "  --"); ok {
				for one := range strings.SplitSeq(flags, " --") { // ignored flags share lines
					if name, value, _ := strings.Cut(one, "="); value == "true" || value == "false" {
						one = name + " " + value
					}
					found = append(found, "--"+one)
				}
			}
		}
	}
	return found
}
