// Package condatest installs programs that tests need from conda-forge.
package condatest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
)

// Install returns the path of a package's program. micromamba installs it into that folder of the user's cache
// directory, unless it is there. Any number of tests and processes may call it at once.
func Install(ctx context.Context, folder, pkg, program string) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(cache, 0o755); err != nil {
		return "", err
	}
	dir := filepath.Join(cache, folder)
	lock, err := os.Create(dir + ".lock")
	if err != nil {
		return "", err
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return "", err
	}
	path := filepath.Join(dir, "bin", program)
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	out, err := exec.CommandContext(ctx, "micromamba", "create", "-q", "-y", "-p", dir,
		"--override-channels", "-c", "conda-forge", pkg).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("installing %s: %w\n%s", pkg, err, out)
	}
	return path, nil
}
