package hangup

import (
	"os"
	"sync"
)

// LogFile appends to a log file that another program, such as logrotate, rotates. It is safe for concurrent use.
type LogFile struct {
	path string
	mu   sync.Mutex
	file *os.File
}

// NewLogFile returns a LogFile that takes ownership of an open file.
func NewLogFile(file *os.File) *LogFile { return &LogFile{path: file.Name(), file: file} }

// Write implements io.Writer.
func (l *LogFile) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.file.Write(line)
}

// Reopen opens the path again, and sends further writes to the file that is there. After an error, the previous file
// stays in use.
func (l *LogFile) Reopen() error {
	if info, err := os.Stat(l.path); err == nil && info.Mode()&os.ModeNamedPipe != 0 {
		return nil // nobody rotates a pipe, and opening it could block
	}
	next, err := os.OpenFile(l.path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	_ = l.file.Close() // Write has already reported any error of writing
	l.file = next
	return nil
}
