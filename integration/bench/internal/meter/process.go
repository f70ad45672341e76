package meter

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	// SampleInterval is how often Repeat samples.
	SampleInterval = 20 * time.Millisecond
	// Megabyte is decimal, as in the tables.
	Megabyte = 1e6
	// Gigabyte is decimal too.
	Gigabyte = 1e9
)

// clockTick is the unit of utime and stime in /proc/PID/stat; Linux gives user space 100 per second everywhere.
const clockTick = 10 * time.Millisecond

// CPUTime gives the user and system time of a process so far.
func CPUTime(pid int) (time.Duration, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, err
	}
	// The second field is the name in parentheses and may hold spaces; utime and stime are fields 14 and 15.
	fields := strings.Fields(string(text[bytes.LastIndexByte(text, ')')+1:]))
	if len(fields) < 13 {
		return 0, fmt.Errorf("unreadable /proc/%d/stat", pid)
	}
	user, errUser := strconv.ParseInt(fields[11], 10, 64)
	system, errSystem := strconv.ParseInt(fields[12], 10, 64)
	return time.Duration(user+system) * clockTick, errors.Join(errUser, errSystem)
}

// ReadsAndWrites counts the system calls with which a process has read or written so far, on files and sockets. Linux
// counts no others without a tracer, which would slow the process and so change its batches.
func ReadsAndWrites(pid int) (int64, error) {
	path := fmt.Sprintf("/proc/%d/io", pid)
	text, err := os.ReadFile(path)
	if err != nil {
		return 0, err
	}
	var reads, writes int64
	_, counts, _ := strings.Cut(string(text), "syscr:")
	if _, err := fmt.Sscanf(counts, "%d\nsyscw: %d", &reads, &writes); err != nil {
		return 0, fmt.Errorf("%s: %w", path, err)
	}
	return reads + writes, nil
}

// AnonymousMemory gives the part of the resident set that is not a mapped file, in MiB: what the kernel cannot drop.
func AnonymousMemory(pid int) (float64, error) { return memoryLine(pid, "RssAnon:") }

// MappedMemory gives the resident pages of mapped files in MiB. They are page cache, which the kernel can drop.
func MappedMemory(pid int) (float64, error) { return memoryLine(pid, "RssFile:") }

func memoryLine(pid int, name string) (float64, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	for line := range strings.SplitSeq(string(text), "\n") {
		if rest, ok := strings.CutPrefix(line, name); ok {
			kilobytes, err := strconv.ParseFloat(strings.TrimSuffix(strings.TrimSpace(rest), " kB"), 64)
			return kilobytes / 1024, err
		}
	}
	return 0, fmt.Errorf("no %s in /proc/%d/status", name, pid)
}

// Repeat calls sample in the background every SampleInterval, and once more when it is stopped.
func Repeat(sample func()) (stop func()) {
	done := make(chan struct{})
	var group sync.WaitGroup
	group.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(SampleInterval):
				sample()
			}
		}
	})
	return func() {
		close(done)
		group.Wait()
		sample()
	}
}
