package wal

import (
	"bytes"
	"errors"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/raftactor/disk"
	"troupe/raftactor/disktest"
)

func appendSynced(log *Log) error {
	entry := logEntry(1, uint64(log.Last())+1, bytes.Repeat([]byte{1}, 1000))
	return errors.Join(log.Append(nil, []*raftpb.Entry{entry}), log.Sync())
}

// afterFailedSync returns a disk on which entry 1 is durable, and the sync of entry 2 has failed.
func afterFailedSync(t *testing.T, noted bool) *disktest.Disk {
	d := disktest.New(1)
	log, err := Create(d, readDir, readMeta)
	must(t, err)
	if noted {
		must(t, log.RecordSyncs())
	}
	must(t, appendSynced(log))
	d.FailSync(disk.Append, d.Syncs(disk.Append)+1)
	if appendSynced(log) == nil {
		t.Fatal("the sync has not failed")
	}
	d.Kill()
	return d
}

func TestOpen_WritesAgainWhatAFailedSyncHasLeftReadable(t *testing.T) {
	for _, noted := range []bool{true, false} { // etcd leaves no note
		d := afterFailedSync(t, noted)
		log, _, err := Open(d, readDir, Options{})
		must(t, err)
		must(t, appendSynced(log))
		d.Crash(1)
		if _, r, err := Open(d, readDir, Options{}); err != nil || r.Last() != 3 {
			t.Errorf("noted %t: after a power cut %+v, %v", noted, r, err)
		}
	}
}

func TestOpen_FailsIfTheUnwrittenRecordsVanishAfterTheyWereRead(t *testing.T) {
	d := afterFailedSync(t, true)
	_, _, err := Open(d, readDir, Options{Accept: func(*Recovered) error {
		f, err := d.Open(readDir + "/" + (&segment{}).name())
		must(t, err)
		_, err = f.WriteAt(make([]byte, 1024), 1536) // as the disk has it
		return err
	}})
	if !errors.Is(err, errTailChanged) {
		t.Fatal(err)
	}
	if _, r, err := Open(d, readDir, Options{}); err != nil || r.Last() != 1 {
		t.Errorf("the next start reads %+v, %v", r, err)
	}
}
