//go:build !slow

package harness

const slowTag = false
