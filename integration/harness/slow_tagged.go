//go:build slow

package harness

const slowTag = true
