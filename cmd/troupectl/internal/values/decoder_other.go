//go:build !unix

package values

import "os/exec"

func killChildrenOnCancel(*exec.Cmd) {}
