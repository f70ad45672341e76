package runner

import (
	"fmt"
	"os/exec"
	"regexp"

	"troupe/integration/bench/internal/report"
	"troupe/integration/harness"
)

var versionLine = regexp.MustCompile(`(?m)^troupe Version: (\S+)`)

// Publish replaces a section of the -out file, and stamps it with the version that the measured binary reports.
func (o Options) Publish(at report.Section, table string) error {
	binary, err := harness.BinaryPath(harness.Troupe)
	if err != nil {
		return err
	}
	out, err := exec.Command(binary, "--version").Output()
	if err != nil {
		return fmt.Errorf("%s --version: %w", binary, err)
	}
	version := versionLine.FindSubmatch(out)
	if version == nil {
		return fmt.Errorf("%s --version names no version of troupe", binary)
	}
	return report.WriteTable(o.Out, at, fmt.Sprintf("troupe %s; %s", version[1], table))
}
