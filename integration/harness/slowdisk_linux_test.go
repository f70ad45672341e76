//go:build slow

package harness

import (
	"os/exec"
	"testing"
)

func TestSlowDisk_KillsNoOtherProcess(t *testing.T) {
	RequireSlowDisk(t)
	var ends []func() error
	for range 20 {
		cmd := exec.Command("cat")
		cmd.SysProcAttr = childAttributes()
		input, err := cmd.StdinPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		ends = append(ends, input.Close, cmd.Wait)
		RequireSlowDisk(t) // likely to take over the thread that has started cat
	}
	for _, end := range ends {
		if err := end(); err != nil {
			t.Errorf("cat did not live to the end of its input: %v", err)
		}
	}
}
