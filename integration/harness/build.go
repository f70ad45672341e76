package harness

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"troupe/integration/internal/injected"
)

// buildMode is one way of compiling the programs that the harness runs.
type buildMode struct {
	name       string
	flags, env []string
}

var (
	// releaseBuild is for what the benchmark measures.
	releaseBuild = buildMode{name: "release", env: []string{"CGO_ENABLED=0"}}
	// testBuild reuses what go test has compiled. Turning cgo off would compile every dependency again.
	testBuild = buildMode{name: "test", flags: []string{"-ldflags=-w"}}
	// raceBuild has the race detector, which needs cgo.
	raceBuild = buildMode{name: "race", flags: []string{"-race", "-ldflags=-w"}, env: []string{"CGO_ENABLED=1"}}
)

// buildCommand builds a program of this source tree's cmd folder, and returns its path.
func buildCommand(name string) (string, error) { return buildWithMistake(name, "") }

// BuildWithMistake builds the daemon with a mistake of package injected, or without for "", and returns its path.
func BuildWithMistake(mistake string) (string, error) { return buildWithMistake("troupe", mistake) }

// BuildWithRaceDetector builds "troupe" or "troupectl" with the race detector, and with a mistake unless that is "". It
// returns the path, and never that of a prebuilt program.
func BuildWithRaceDetector(name, mistake string) (string, error) {
	return buildIn(raceBuild, name, mistake)
}

func buildWithMistake(name, mistake string) (string, error) {
	if testing.Testing() {
		return buildIn(testBuild, name, mistake)
	}
	return buildIn(releaseBuild, name, mistake)
}

func buildIn(mode buildMode, name, mistake string) (string, error) {
	root, err := ModuleRoot()
	if err != nil {
		return "", err
	}
	cache, err := cacheDir()
	if err != nil {
		return "", err
	}
	stamp, err := buildStamp(root)
	if err != nil {
		return "", err
	}
	// One place per source tree; go build leaves the file alone when it is current.
	sum := sha256.Sum256([]byte(root))
	path := filepath.Join(cache, "troupe-"+hex.EncodeToString(sum[:8]), mode.name, mistake, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return "", err
	}
	build := func() error {
		if mistake != "" {
			overlay, err := injected.Overlay(root, filepath.Dir(path), mistake)
			if err != nil {
				return err
			}
			mode.flags = append(slices.Clone(mode.flags), "-overlay", overlay)
		}
		return mode.goBuild(root, path, "./cmd/"+name)
	}
	return path, withFileLock(path+".lock", func() error { return buildOnce(path, stamp, build) })
}

// goBuild builds one package of the module in dir.
func (m buildMode) goBuild(dir, output, pkg string) error {
	cmd := exec.Command("go", slices.Concat([]string{"build", "-o", output}, m.flags, []string{pkg})...)
	cmd.Dir = dir
	cmd.Env = slices.Concat(os.Environ(), m.env, []string{"GOWORK=off"})
	if os.Getenv("GOFLAGS") == "" {
		cmd.Env = append(cmd.Env, "GOFLAGS=-buildvcs=false")
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("go build %s: %w\n%s", pkg, err, out)
	}
	return nil
}
