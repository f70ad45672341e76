package start

import (
	"errors"
	"io/fs"
	"strings"
	"syscall"
	"testing"
	"time"

	"troupe/cmd/internal/fatal"
	"troupe/cmd/node/member"
	"troupe/storeactor"
)

// failOpens makes each open of the database fail.
func (r *rig) failOpens(op string, errno syscall.Errno) {
	r.opener.Seams.OpenFile = func(path string) (storeactor.File, error) {
		return nil, &fs.PathError{Op: op, Path: path, Err: errno}
	}
}

func TestAttempt_EndsTheStartOnlyOnAFailureThatCannotPass(t *testing.T) {
	for _, c := range []struct {
		op    string
		errno syscall.Errno
		// waits is the number of looks, lastingAfter apart, that lead to another. remedy is "" if all do.
		waits  int
		remedy string
	}{
		{"mmap", syscall.ENODEV, 0, "shared memory mappings"},
		{"open", syscall.ESTALE, 1, "mount the file system again"},
		{"read", syscall.ESTALE, 1, "mount the file system again"},
		{"open", syscall.EMFILE, 1, "ulimit -n"},
		{"read", syscall.ENODEV, 9, ""},
		{"open", syscall.ENXIO, 9, ""},
		{"open", syscall.ENFILE, 9, ""},
		{"read", syscall.EIO, 9, ""},
		{"mmap", syscall.EIO, 9, ""},
	} {
		t.Run(c.op+" "+c.errno.Error(), func(t *testing.T) {
			r := newRig(t)
			r.failOpens(c.op, c.errno)
			for range c.waits {
				r.want(member.ActionWait, member.Learnt{})
				r.now = r.now.Add(lastingAfter)
			}
			if c.remedy != "" {
				reason := r.want(member.ActionRefuse, member.Learnt{}).Reason
				text := reason.Error()
				if !errors.Is(reason, c.errno) || !strings.Contains(text, c.op+" ") || !strings.Contains(text, c.remedy) ||
					fatal.Is(reason) {
					t.Errorf("refused with %v", reason)
				}
			}
			r.opener.Seams.OpenFile = nil
			r.want(member.ActionServe, member.Learnt{})
		})
	}
}

func TestAttempt_AFailureLastsOnlyIfEveryAttemptMeetsIt(t *testing.T) {
	r := newRig(t)
	for _, errno := range []syscall.Errno{syscall.EMFILE, syscall.EIO, syscall.EMFILE, syscall.ESTALE} {
		r.failOpens("open", errno)
		r.want(member.ActionWait, member.Learnt{})
		r.now = r.now.Add(lastingAfter - time.Second)
		reason := r.want(member.ActionWait, member.Learnt{}).Reason
		if strings.Contains(reason.Error(), "check the disk") != (errno == syscall.EIO) {
			t.Errorf("it waits with %v", reason)
		}
		r.now = r.now.Add(time.Second)
	}
	r.want(member.ActionRefuse, member.Learnt{})
}
