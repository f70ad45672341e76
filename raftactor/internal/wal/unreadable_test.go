package wal

import (
	"errors"
	"io/fs"
	"path"
	"testing"

	"troupe/proto"
	"troupe/raftactor/disk"
	"troupe/raftactor/disktest"
	"troupe/raftactor/internal/faildisk"
)

// eachFailedRead calls try with a disk that fails its first read, then its second, and so on. Each result must be that
// failure, without a write. It returns the result of the first try that meets none.
func eachFailedRead(t *testing.T, d *disktest.Disk, try func(disk.Disk) error) error {
	t.Helper()
	for nth := 1; ; nth++ {
		reads, writes := 0, d.Operations()
		err := try(faildisk.Disk{Disk: d, Fails: func() bool {
			reads++
			if reads == nth {
				writes = d.Operations()
			}
			return reads == nth
		}})
		if reads < nth {
			return err
		}
		_, named := errors.AsType[*fs.PathError](err)
		if !proto.IsIOFailure(err) || !named || errors.Is(err, ErrDamaged) {
			t.Fatalf("read %d has failed, and the result is %v", nth, err)
		}
		if d.Operations() != writes {
			t.Fatalf("read %d has failed, and writes have followed", nth)
		}
	}
}

func TestOpen_TakesNoFailedReadForAResponse(t *testing.T) {
	for _, kind := range []string{"sound", "foreign bytes", "obsolete segment", "next segment", "lost records"} {
		t.Run(kind, func(t *testing.T) {
			h, d, names := syncedLog(t, true)
			last := names[len(names)-1]
			switch kind {
			case "foreign bytes":
				change(t, d, last, func(b []byte) []byte { return append(b[:h.log.offset], foreign...) })
			case "obsolete segment":
				must(t, d.WriteFile(names[segmentFor(h.log.segments, 30)-1], nil))
			case "next segment":
				next := segment{number: uint64(len(names)), first: 99}
				must(t, d.WriteFile(path.Join(readDir, next.name()), nil))
			case "lost records":
				must(t, d.Remove(last))
				must(t, d.Remove(names[len(names)-2]))
			}
			err := eachFailedRead(t, d, func(d disk.Disk) error {
				log, r, err := Open(d, readDir, Options{Applied: 30})
				if err == nil && r.Last() != 45 {
					t.Errorf("the log ends at %d", r.Last())
				}
				if err == nil {
					must(t, log.Close())
				}
				return err
			})
			if lost := kind == "lost records"; lost != errors.Is(err, ErrDamaged) || !lost && err != nil {
				t.Errorf("on a sound disk: %v", err)
			}
		})
	}
}

func TestLookups_TakeNoFailedReadForAResponse(t *testing.T) {
	d := smallSegments(1)
	h := newHistory(t, d, readDir, 1)
	h.commit = 2
	must(t, errors.Join(h.log.RecordSyncs(), h.append(2)))
	for _, lookUp := range []func(disk.Disk, string) (LogMeta, error){ReadMeta, LastWriter} {
		must(t, eachFailedRead(t, d, func(d disk.Disk) error {
			meta, err := lookUp(d, readDir)
			if err == nil && meta != readMeta {
				t.Errorf("the log is that of %+v", meta)
			}
			return err
		}))
	}
	must(t, eachFailedRead(t, d, func(d disk.Disk) error {
		r := NewReader(h.log)
		r.disk = d
		_, err := r.Read(1, 2, 1<<20)
		return err
	}))
}
