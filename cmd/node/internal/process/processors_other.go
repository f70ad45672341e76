//go:build !linux

package process

import "runtime"

// allowedCPUs returns the number of CPUs at the start. Only Linux has containers that change it.
func allowedCPUs() int { return runtime.NumCPU() }
