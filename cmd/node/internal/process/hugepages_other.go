//go:build !linux

package process

import "io/fs"

func avoidHugePages(fs.FS) {}
