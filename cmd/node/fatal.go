package node

import (
	"fmt"
	"os"
	"strings"
	"syscall"

	"github.com/rs/zerolog"
)

// exitBrokenInvariant is the exit code after a broken invariant or a failed fsync; it is that of a Go panic.
const exitBrokenInvariant = 2

// exitWithStack ends the process the way a panic does, with the stack in
// the log's last line, so that every line stays JSON, and lets that line reach its reader. Nothing is
// recovered: after a broken invariant the memory is suspect, after a failed fsync the file is. The log and the file on
// disk are what the next start goes by.
func exitWithStack(log zerolog.Logger, beforeExit func()) func(string, any, []byte) {
	return func(actor string, reason any, stack []byte) {
		text := fmt.Sprint(reason)
		log.WithLevel(exitLevel(text)).Str("actor", actor).Str("reason", text).Bytes("stack", stack).
			Msg("the process ends: a disk has failed or is full, or an invariant is broken; what was " +
				"acknowledged is in the log; start it again when the reason is gone")
		beforeExit()
		os.Exit(exitBrokenInvariant)
	}
}

// exitLevel is fatal for a failed disk, as in etcd. Scripts delete the data directory at that level, which is no remedy
// for a full disk or a bug. The reason is text, because actors.Must keeps no error.
func exitLevel(reason string) zerolog.Level {
	if strings.Contains(reason, syscall.EIO.Error()) || strings.Contains(reason, syscall.EROFS.Error()) {
		return zerolog.FatalLevel
	}
	return zerolog.ErrorLevel
}
