//go:build long

package damage

import (
	"context"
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
	_, err = s.readBackup(path, "a snapshot of "+m.Name)
	return s.report(wrongSnapshot, m, err)
}

// takeBase has the member copy its database into the archive. If it reports success, the archive must be right.
func (s *site) takeBase(ctx context.Context, m *clustertest.Member) error {
	err := request(ctx, m, http.MethodPost, "/backup/base")
	if err != nil {
		return err
	}
	_, err = s.restoreBackup()
	return s.report(wrongBackup, m, err)
}

// restoreBackup restores the archive's latest moment, reads it, and returns its revision.
func (s *site) restoreBackup() (int64, error) {
	path := filepath.Join(s.dir, "restored.db")
	must(s.t, os.RemoveAll(path))
	out := s.troupectl("backup", "restore", "--url", s.backupURL(), "--snapshot-file", path)
	if out.Code != 0 {
		return 0, fmt.Errorf("the restore failed: %s", out.Stderr)
	}
	return s.readBackup(path, "the archive")
}

// awaitBackup waits until the archive restores every acknowledged write.
func (s *site) awaitBackup() {
	want := s.calls.Revision()
	s.await("the archive is complete", func() error {
		got, err := s.restoreBackup()
		if err == nil && got < want {
			return fmt.Errorf("it reaches revision %d of %d", got, want)
		}
		if err != nil && strings.Contains(err.Error(), "has no usable base") {
			return err // a chain that begins after a gap gets its base later
		}
		return s.report(wrongBackup, s.victim, err)
	})
}

func (s *site) troupectl(args ...string) harness.Output {
	return harness.Run(s.t, harness.Command{Program: harness.TroupeCtlPath(s.t), Args: args})
}

// readBackup puts every version in a snapshot file into the history, and returns its revision. It uses none of troupe's
// code. The name stands for the file in the checker's messages.
func (s *site) readBackup(path, name string) (revision int64, err error) {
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
		file, err := readVersions(tx.Bucket([]byte("key")))
		if err != nil {
			return err
		}
		revision = file.revision()
		err = file.readThrough(s.t.Context(), s.calls.Conn("reader", name, file), s.compacted.Load())
		return errors.Join(err, s.checkFixedRecords(tx))
	})
	return revision, err
}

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
