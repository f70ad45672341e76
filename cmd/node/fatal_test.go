package node

import (
	"fmt"
	"syscall"
	"testing"

	"github.com/rs/zerolog"
)

func TestExitLevel_IsFatalOnlyForAFailedDisk(t *testing.T) {
	for errno, want := range map[syscall.Errno]zerolog.Level{
		syscall.EIO: zerolog.FatalLevel, syscall.EROFS: zerolog.FatalLevel,
		syscall.ENOSPC: zerolog.ErrorLevel, syscall.EMFILE: zerolog.ErrorLevel,
	} {
		if got := exitLevel(fmt.Sprint("database file: commit: ", errno)); got != want {
			t.Errorf("%v: level %v", errno, got)
		}
	}
}
