//go:build long

package damage

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"

	"go.etcd.io/bbolt"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// download saves a snapshot as etcdctl does, without looking into it. One that arrives completely must be right.
func (s *site) download(ctx context.Context, m *clustertest.Member) error {
	stream, err := m.API.Snapshot(ctx, &pb.SnapshotRequest{})
	var data []byte
	for err == nil {
		var r *pb.SnapshotResponse
		r, err = stream.Recv()
		data = append(data, r.GetBlob()...)
	}
	if !errors.Is(err, io.EOF) {
		return err
	}
	path := filepath.Join(s.dir, "downloaded.db")
	must(s.t, os.WriteFile(path, data, 0o600))
	_, err = s.checkBackup(path)
	return s.report(wrongSnapshot, m, err)
}

// takeBase has the member copy its database into the archive. If it reports success, the archive must be right.
func (s *site) takeBase(ctx context.Context, m *clustertest.Member) error {
	err := request(ctx, m, http.MethodPost, "/backup/base")
	if err != nil {
		return err
	}
	_, err = s.restoreArchive()
	return s.report(wrongArchive, m, err)
}

// restoreArchive restores the archive's latest moment, checks it, and returns its revision.
func (s *site) restoreArchive() (int64, error) {
	path := filepath.Join(s.dir, "restored.db")
	must(s.t, os.RemoveAll(path))
	out := s.troupectl("backup", "restore", "--url", s.archiveURL(), "--snapshot-file", path)
	if out.Code != 0 {
		return 0, fmt.Errorf("the restore failed: %s", out.Stderr)
	}
	return s.checkBackup(path)
}

// awaitArchive waits until the archive restores every acknowledged write.
func (s *site) awaitArchive() {
	want := s.acknowledged.Load()
	s.await("the archive is complete", func() error {
		got, err := s.restoreArchive()
		if err == nil && got < want {
			return fmt.Errorf("it reaches revision %d of %d", got, want)
		}
		return s.report(wrongArchive, s.victim, err)
	})
}

func (s *site) troupectl(args ...string) harness.Output {
	return harness.Run(s.t, harness.Command{Program: harness.TroupeCtlPath(s.t), Args: args})
}

// checkBackup compares a snapshot file with the model, and returns its revision. It uses none of troupe's code.
func (s *site) checkBackup(path string) (revision int64, err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		reason := recover()
		if reason != nil {
			err = fmt.Errorf("bbolt cannot read it: %v", reason)
		}
	}()
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true})
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	err = db.View(func(tx *bbolt.Tx) error {
		revision, err = s.checkVersions(tx.Bucket([]byte("key")))
		return errors.Join(err, s.checkFixedRecords(tx))
	})
	return revision, err
}

// checkVersions requires that each record is a version of the model, and that only compacted ones are missing.
func (s *site) checkVersions(bucket *bbolt.Bucket) (revision int64, err error) {
	found := map[*mvccpb.KeyValue]bool{}
	err = bucket.ForEach(func(key, value []byte) error {
		revision = int64(binary.BigEndian.Uint64(key))
		sub := binary.BigEndian.Uint64(key[9:])
		events := s.model.eventsAt(revision)
		if sub >= uint64(len(events)) || key[8] != '_' || (string(key[17:]) == "t") != isDeletion(events[sub]) {
			return fmt.Errorf("nobody has written the record %x", key)
		}
		got := &mvccpb.KeyValue{}
		err := proto.Unmarshal(value, got)
		if isDeletion(events[sub]) {
			got.ModRevision = revision // a tombstone holds only the key
		}
		found[events[sub].Kv] = true
		return errors.Join(err, difference([]*mvccpb.KeyValue{got}, []*mvccpb.KeyValue{events[sub].Kv}))
	})
	if err != nil {
		return 0, err
	}
	oldest := max(min(s.compacted.Load(), revision), 2)
	needed := s.model.list(oldest)
	for r := oldest + 1; r <= revision; r++ {
		for _, event := range s.model.eventsAt(r) {
			needed = append(needed, event.Kv)
		}
	}
	for _, kv := range needed {
		if !found[kv] {
			return 0, fmt.Errorf("it lacks revision %d of %s", kv.ModRevision, kv.Key)
		}
	}
	return revision, nil
}

func isDeletion(event *mvccpb.Event) bool { return event.Type == mvccpb.Event_DELETE }

// checkFixedRecords compares the buckets that the load does not change with those of the first backup, which precedes
// all faults.
func (s *site) checkFixedRecords(tx *bbolt.Tx) error {
	var records strings.Builder
	for _, name := range []string{"lease", "auth", "authUsers", "authRoles", "alarm"} {
		cursor := tx.Bucket([]byte(name)).Cursor()
		for key, value := cursor.First(); key != nil; key, value = cursor.Next() {
			fmt.Fprintf(&records, "%s %q %q\n", name, key, value)
		}
	}
	if s.fixedRecords == "" {
		s.fixedRecords = records.String()
	}
	if records.String() != s.fixedRecords {
		return fmt.Errorf("it has the records\n%swant\n%s", &records, s.fixedRecords)
	}
	return nil
}
