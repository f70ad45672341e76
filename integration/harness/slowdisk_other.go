//go:build !linux

package harness

import "os/exec"

func (d *slowDisk) start(*exec.Cmd, <-chan struct{}) error { return ErrNoSlowDisk }
