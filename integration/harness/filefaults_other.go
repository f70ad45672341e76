//go:build !linux || !(amd64 || arm64)

package harness

import (
	"errors"
	"os/exec"
	"testing"
)

// RequireFileFaults skips a test where SetFileFaults does not work.
func RequireFileFaults(t testing.TB) { t.Skip("harness: file faults need Linux on amd64 or arm64") }

// Start fails on this system.
func (FileFaults) Start(*exec.Cmd, <-chan struct{}) error { return errors.ErrUnsupported }
