package audit

import (
	"os"

	"github.com/rs/zerolog"
)

// oldSuffix differs from logrotate's ".1", so that a rotation replaces no file of another program.
const oldSuffix = ".old"

// rotatingFile renames its file once that has maxBytes. The pathFile then begins a new one with the next write.
type rotatingFile struct {
	*pathFile
	// maxBytes is 0 if the file is never renamed.
	maxBytes int64
	logger   zerolog.Logger
	failing  bool
}

// Write goes on in the same file if that cannot be renamed, because a large log is better than lost records.
func (f *rotatingFile) Write(p []byte) (int, error) {
	n, err := f.pathFile.Write(p)
	if err != nil || f.maxBytes == 0 || f.info.Size()+int64(n) < f.maxBytes {
		return n, err
	}
	if info, err := os.Lstat(f.path); err != nil || !info.Mode().IsRegular() { // such as the link /dev/stdout
		return n, nil
	}
	failure := os.Rename(f.path, f.path+oldSuffix)
	if failure != nil && !f.failing {
		f.logger.Error().Err(failure).Msg("cannot rotate the audit log; it keeps growing")
	}
	f.failing = failure != nil
	return n, nil
}
