//go:build slow

package backup

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"testing"

	"golang.org/x/sys/unix"

	"troupe/integration/harness"
)

func TestProgressBarOnATerminal(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	file, s := savedBackup(t)
	terminal, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	must(t, err)
	defer terminal.Close()
	must(t, unix.IoctlSetPointerInt(int(terminal.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetInt(int(terminal.Fd()), unix.TIOCGPTN)
	must(t, err)
	out := shell(t, fmt.Sprint(`troupectl snapshot save -wjson "$@" 2>/dev/pts/`, number), file, "--endpoints", s.URL)
	equal(t, "revision", decode(t, succeeds(t, out)).Revision, 2)
	screen, _ := io.ReadAll(terminal) // ends with EIO, as the other side is closed
	if !regexp.MustCompile(`\rSaving +\[=+\] 100%.*\rVerifying .*\r\x1b\[K$`).Match(screen) {
		t.Errorf("screen: %q", screen)
	}
}
