//go:build long

package operatorerrors

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"troupe/integration/harness"
)

const databasePath = "member/snap/db"

// loss is how a volume has come to lack what its member had acknowledged.
type loss int

const (
	nothingLost loss = iota
	wiped
	putBack
	restored
)

// volume is what the operator has done to a data directory.
type volume struct {
	loss loss
	// completeUntil is the time of the history up to which a volume with a loss has every write.
	completeUntil time.Duration
	// source is the file and the flags of the restore that has just made it.
	source string
	// misplaced says that it is another member's.
	misplaced bool
	// renamed says that a slip's restore has made it, and may have given it other IDs.
	renamed bool
	// alone says that it holds a cluster of the founder alone, or will after a start.
	alone bool
	// restoredAlone says that this cluster comes from a restore.
	restoredAlone bool
	// forced says that --force-new-cluster has been used on it, and refused that a member has exited on it.
	forced, refused bool
}

func (r *round) run(words ...string) {
	r.t.Helper()
	if out := harness.Run(r.t, harness.Command{Program: words[0], Args: words[1:]}); out.Code != 0 {
		r.t.Fatalf("%q: %+v", words, out)
	}
}

func (r *round) discard(dir string) { must(r.t, os.RemoveAll(dir)) }

func (r *round) copy(from, to string) {
	must(r.t, os.MkdirAll(filepath.Dir(to), 0o700))
	r.run("cp", "-a", "--sparse=always", from, to)
}

func (r *round) exchange(a, b string) {
	must(r.t, errors.Join(os.MkdirAll(a, 0o700), os.MkdirAll(b, 0o700)))
	must(r.t, unix.Renameat2(unix.AT_FDCWD, a, unix.AT_FDCWD, b, unix.RENAME_EXCHANGE))
}

// copyVolume copies the directory of a running member as a volume snapshot would.
func (r *round) copyVolume(m *member, suffix string) {
	m.Freeze(r.t)
	defer m.Thaw()
	r.copy(m.Dir, m.Dir+suffix)
}

func (r *round) save(m *member, f file) {
	r.run(append(r.router.prefix(), r.ctl, "--endpoints", m.URL, "snapshot", "save", filepath.Join(r.dir, string(f)))...)
}

func (r *round) restore(m *member, cluster []*member, f file, b bump, dir string) {
	r.run(slices.Concat([]string{
		r.ctl, "snapshot", "restore", filepath.Join(r.dir, string(f)), "--name", m.name, "--data-dir", dir,
		"--initial-advertise-peer-urls", m.PeerURL, "--initial-cluster", initialCluster(cluster),
	}, strings.Fields(string(b)))...)
}

func (m *member) hasDatabase() bool {
	info, err := os.Stat(filepath.Join(m.Dir, databasePath))
	return !errors.Is(err, fs.ErrNotExist) && (err != nil || info.Size() > 0)
}

// storedKeys returns the keys under prefix in the database of a member that does not run.
func storedKeys(m *member) (map[string]bool, error) {
	keys := map[string]bool{}
	if !m.hasDatabase() {
		return keys, nil
	}
	db, err := bbolt.Open(filepath.Join(m.Dir, databasePath), 0o600, &bbolt.Options{ReadOnly: true, Timeout: waitTimeout})
	if err != nil {
		return nil, err
	}
	defer func() { _ = db.Close() }()
	return keys, db.View(func(tx *bbolt.Tx) error {
		bucket := tx.Bucket([]byte("key"))
		if bucket == nil {
			return nil
		}
		return bucket.ForEach(func(_, record []byte) error {
			var kv mvccpb.KeyValue
			err := proto.Unmarshal(record, &kv)
			if strings.HasPrefix(string(kv.Key), prefix) {
				keys[string(kv.Key)] = true
			}
			return err
		})
	})
}
