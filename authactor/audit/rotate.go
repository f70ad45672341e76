package audit

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/rs/zerolog"
)

// oldSuffix differs from logrotate's ".1", so that a rotation replaces no file of another program.
const oldSuffix = ".old"

// linksMax is how many symbolic links fileBehind follows, so that a loop of links cannot make it run forever.
const linksMax = 40

// rotatingFile renames the log file once the file has reached maxBytes. The embedded pathFile then creates a new file
// at the next write.
type rotatingFile struct {
	*pathFile
	// maxBytes is 0 if the file is never renamed.
	maxBytes int64
	logger   zerolog.Logger
	failing  bool
}

// Write appends p, and rotates the file if it has reached maxBytes. If the rename fails, writing continues in the same
// file, because a large log is better than lost records.
func (f *rotatingFile) Write(p []byte) (int, error) {
	n, err := f.pathFile.Write(p)
	if err != nil || f.maxBytes == 0 || f.info.Size()+int64(n) < f.maxBytes {
		return n, err
	}
	target, rotatable := fileBehind(f.path)
	if !rotatable {
		return n, nil
	}
	failure := os.Rename(target, target+oldSuffix)
	if failure != nil && !f.failing {
		f.logger.Error().Err(failure).Msg("cannot rotate the audit log; it keeps growing")
	}
	f.failing = failure != nil
	return n, nil
}

// fileBehind follows the symbolic links at path, and returns the file that a rotation must rename. The links are left
// in place, so they lead to the new file after the rotation.
//
// rotatable is false for a device or a pipe. It is also false for a file descriptor such as /dev/stdout, whose file
// belongs to the program that opened it.
func fileBehind(path string) (_ string, rotatable bool) {
	for range linksMax {
		dir, name := filepath.Split(path)
		dir, err := filepath.EvalSymlinks(dir + ".")
		if err != nil || strings.HasPrefix(dir, "/proc/") || dir == "/dev/fd" {
			return "", false
		}
		path = filepath.Join(dir, name)
		target, err := os.Readlink(path)
		if err != nil {
			info, err := os.Lstat(path)
			return path, err == nil && info.Mode().IsRegular()
		}
		path = target
		if !filepath.IsAbs(target) {
			path = dir + "/" + target // filepath.Join would drop a ".." that follows a link
		}
	}
	return "", false
}
