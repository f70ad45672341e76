package platforms

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// needs is a set of things to prepare before machines start.
type needs uint

const (
	needDeb needs = 1 << iota
	needImage
	// needNewer is a build of the working tree.
	needNewer
	// needKubernetes is its programs, and the images of a control plane.
	needKubernetes
	// needMoveImages is etcd, and images of it and of the newer build.
	needMoveImages
	// needOtherDebs is packages of the last release, and of a higher version.
	needOtherDebs
	// needEtcds is the programs of etcd 3.5, 3.6 and 3.7.
	needEtcds
)

func (n needs) has(some needs) bool { return n&some != 0 }

// parts are the tests that start machines.
var parts = map[string]needs{
	"TestDebian":       needDeb | needNewer,
	"TestFirstDay":     needDeb,
	"TestTeams":        needDeb,
	"TestApply":        needDeb | needOtherDebs | needEtcds,
	"TestFromEtcd":     needDeb | needOtherDebs | needEtcds,
	"TestImage":        needImage,
	"TestKubeadm":      needImage | needKubernetes,
	"TestKubeadmFlood": needImage | needKubernetes,
	"TestKubeadmMove":  needImage | needKubernetes | needNewer | needMoveImages,
	"TestChart":        needImage | needKubernetes,
}

// needsOf returns what the parts need that a pattern of -run chooses.
func needsOf(pattern string) (all needs, err error) {
	chosen, err := regexp.Compile(topLevel(pattern))
	if err != nil {
		return 0, fmt.Errorf("run=%s: %w", pattern, err)
	}
	for name, n := range parts {
		if chosen.MatchString(name) {
			all |= n
		}
	}
	if all == 0 {
		return 0, fmt.Errorf("run=%s matches none of %s", pattern, strings.Join(slices.Sorted(maps.Keys(parts)), ", "))
	}
	return all, nil
}

// topLevel removes the subtests from each alternative of a pattern: "A/x|(B|C)/y" becomes "A|(B|C)".
func topLevel(pattern string) string {
	var kept strings.Builder
	depth := 0
	inSubtest := false
	for _, r := range pattern {
		switch {
		case r == '(' || r == '[':
			depth++
		case r == ')' || r == ']':
			depth--
		case depth == 0 && r == '/':
			inSubtest = true
		case depth == 0 && r == '|':
			inSubtest = false
		}
		if !inSubtest {
			kept.WriteRune(r)
		}
	}
	return kept.String()
}

// releaseParts returns the value of RELEASE_PARTS for cmd/packaging/release.
func (n needs) releaseParts() string {
	var names []string
	if n.has(needDeb) {
		names = append(names, "deb")
	}
	if n.has(needImage) {
		names = append(names, "image")
	}
	return strings.Join(names, " ")
}

func TestNeeds_FollowTheChosenParts(t *testing.T) {
	const cluster = needImage | needKubernetes
	const move = cluster | needNewer | needMoveImages
	for pattern, want := range map[string]needs{
		"":                       move | needDeb | needOtherDebs | needEtcds,
		"/Move":                  move | needDeb | needOtherDebs | needEtcds,
		"Apply/Killed":           needDeb | needOtherDebs | needEtcds,
		"Debian":                 needDeb | needNewer,
		"Debian/Cluster":         needDeb | needNewer,
		"Debian/(Service|Image)": needDeb | needNewer,
		"Image":                  needImage,
		"(Debian|Image)/Service": needDeb | needNewer | needImage,
		"Chart/Guide|Debian":     cluster | needDeb | needNewer,
		"Kubeadm$":               cluster,
		"Kubeadm":                move,
		"Fedora":                 0,
		"Debian(":                0,
	} {
		if got, err := needsOf(pattern); got != want || (err != nil) != (want == 0) {
			t.Errorf("run=%s: got %05b and %v, want %05b", pattern, got, err, want)
		}
	}
}

func TestNeeds_AreListedForEveryPart(t *testing.T) {
	files, err := filepath.Glob("*_test.go")
	if err != nil {
		t.Fatal(err)
	}
	var declared []string
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range regexp.MustCompile(`(?m)^func (Test\w+)\(t `).FindAllStringSubmatch(string(text), -1) {
			if !strings.HasPrefix(match[1], "TestNeeds_") {
				declared = append(declared, match[1])
			}
		}
	}
	slices.Sort(declared)
	if listed := slices.Sorted(maps.Keys(parts)); !slices.Equal(declared, listed) {
		t.Errorf("the tests are %v, but parts has %v", declared, listed)
	}
}
