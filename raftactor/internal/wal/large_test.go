package wal

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"
)

func TestLog_LargeEntriesMakeItWantTheSpareEarlier(t *testing.T) {
	_, log := spareLog(t, 4096)
	if log.PrepareEarlier(1024); !log.WantsSpare() {
		t.Error("no spare is wanted")
	}
}

func TestLog_HasSpaceLeftAfterGrowingForAnEntry(t *testing.T) {
	_, log := spareLog(t, 4096)
	if err := log.Append(nil, []*raftpb.Entry{logEntry(1, 1, make([]byte, 5000))}); err != nil {
		t.Fatal(err)
	}
	if err := log.Sync(); err != nil {
		t.Fatal(err)
	}
	if s := log.Space(); s.Free <= s.Reserve {
		t.Errorf("%+v", s)
	}
}
