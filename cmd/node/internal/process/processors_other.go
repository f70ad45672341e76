//go:build !linux

package process

import "runtime"

// allowedCPUs returns the number of CPUs at the start of the process. Only Linux has containers that change the number
// later.
func allowedCPUs() int { return runtime.NumCPU() }
